"""Leader election.

A suffix on a test name cites the Raft paper (`_5_2` is section 5.2) or the dissertation (`_d_9_6` is section 9.6).
"""

import pytest

from tests.unit.raft.core.support import (
    ELECTION_TICKS,
    FIVE,
    HEARTBEAT_TICKS,
    Bench,
    configuration_entry,
    entries_of,
    leader,
)
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    PreVoteRequest,
    PreVoteResponse,
    RaftMessage,
    RequestVoteRequest,
    RequestVoteResponse,
)
from utils.raft.core.ready import HardState, RaftRole, RoleChanged


def test_a_pre_candidate_changes_neither_term_nor_vote_d_9_6() -> None:
    bench = Bench(term=3, voted_for="b", log=entries_of(1, 3))
    assert bench.tick(ELECTION_TICKS - 1) == []
    assert bench.tick() == [RaftMessage("a", voter, PreVoteRequest(4, 2, 3)) for voter in ("b", "c")]
    # This granted vote is stale, because it answers an earlier pre-vote request.
    bench.receive("b", PreVoteResponse(3, granted=True))
    bench.tick(4 * ELECTION_TICKS)
    assert bench.role() is RaftRole.PRE_CANDIDATE
    assert bench.hard_state == HardState(3, "b")


def test_a_candidate_persists_its_new_term_and_vote_before_requesting_votes_5_2() -> None:
    bench = Bench(term=3)
    bench.tick(ELECTION_TICKS)
    bench.core.step(RaftMessage("b", "a", PreVoteResponse(4, granted=True)))
    [ready] = bench.drain()
    assert bench.role() is RaftRole.CANDIDATE
    assert ready.hard_state == HardState(4, "a")
    assert ready.early_messages == ()
    assert ready.messages == tuple(RaftMessage("a", voter, RequestVoteRequest(4, 0, 0)) for voter in ("b", "c"))


def test_a_candidate_with_votes_of_a_majority_becomes_leader_5_2() -> None:
    bench = Bench(voters=FIVE)
    bench.campaign()
    bench.receive("b", RequestVoteResponse(1, granted=True))
    assert bench.role() is RaftRole.CANDIDATE
    bench.receive("c", RequestVoteResponse(1, granted=True))
    assert bench.role() is RaftRole.LEADER
    assert bench.core.leader_id == "a"


@pytest.mark.parametrize(
    "vote",
    [
        pytest.param(RaftMessage("b", "a", RequestVoteResponse(5, granted=True)), id="again"),
        pytest.param(RaftMessage("c", "a", RequestVoteResponse(5, granted=False)), id="no"),
        pytest.param(RaftMessage("c", "a", RequestVoteResponse(4, granted=True)), id="older"),
        pytest.param(RaftMessage("z", "a", RequestVoteResponse(5, granted=True)), id="stranger"),
        pytest.param(RaftMessage("c", "b", RequestVoteResponse(5, granted=True)), id="another's"),
        pytest.param(RaftMessage("a", "a", RequestVoteResponse(5, granted=True)), id="its own"),
    ],
)
def test_a_vote_that_does_not_count_elects_nobody_5_2(vote: RaftMessage) -> None:
    bench = Bench(voters=FIVE, term=4)
    bench.campaign()
    bench.receive("b", RequestVoteResponse(5, granted=True))
    bench.core.step(vote)
    assert bench.role() is RaftRole.CANDIDATE


def test_a_leader_sends_empty_append_entries_on_election_and_at_every_heartbeat_5_2() -> None:
    bench = Bench()
    bench.campaign()
    bench.receive("b", RequestVoteResponse(1, granted=True))
    first = AppendEntriesRequest(1, 0, 0, (), 0, probe_id=1)
    assert bench.sent == [RaftMessage("a", "b", first), RaftMessage("a", "c", first)]
    assert bench.tick(HEARTBEAT_TICKS - 1) == []
    second = AppendEntriesRequest(1, 0, 0, (), 0, probe_id=2)
    assert bench.tick() == [RaftMessage("a", "b", second), RaftMessage("a", "c", second)]


def test_a_candidate_that_hears_the_leader_of_its_term_follows_it_5_2() -> None:
    bench = Bench()
    bench.campaign()
    bench.follow("c", term=1)
    assert bench.events[-1] == RoleChanged(RaftRole.FOLLOWER, 1, "c", "heard from the leader")
    assert (bench.role(), bench.core.leader_id) == (RaftRole.FOLLOWER, "c")


def test_a_candidate_waits_longer_after_each_failed_election() -> None:
    bench = Bench()
    timeouts = []
    for _ in range(5):
        bench.tick(bench.core.election_timer[1])
        bench.receive("b", PreVoteResponse(bench.core.current_term + 1, granted=True))
        timeouts.append(bench.core.election_timer[0])
    assert timeouts == [factor * ELECTION_TICKS for factor in (1, 2, 4, 8, 8)]


def test_each_election_draws_a_new_timeout_from_a_fixed_interval_5_2() -> None:
    bench = Bench()
    bench.timeouts_drawn.clear()
    bench.timeout = 13
    bench.tick(ELECTION_TICKS)
    assert bench.timeouts_drawn == [(ELECTION_TICKS, 2 * ELECTION_TICKS)]
    bench.sent = []
    bench.tick(12)
    assert bench.sent == []
    assert bench.tick() != []


@pytest.mark.parametrize("term", [4, 9])
def test_a_node_votes_only_for_the_first_candidate_of_a_term_5_2(term: int) -> None:
    bench = Bench(term=3)
    assert bench.response_to("b", RequestVoteRequest(term, 0, 0), RequestVoteResponse).granted
    assert bench.hard_state == HardState(term, "b")
    for node in (bench, Bench(term=term, voted_for="b")):  # The vote survives a restart.
        assert not node.response_to("c", RequestVoteRequest(term, 7, 3), RequestVoteResponse).granted
        assert node.response_to("b", RequestVoteRequest(term, 0, 0), RequestVoteResponse).granted


def test_a_failed_election_does_not_clear_the_vote_5_2() -> None:
    bench = Bench()
    bench.campaign()
    bench.tick(bench.timeout)
    assert (bench.role(), bench.core.current_term) == (RaftRole.PRE_CANDIDATE, 1)
    assert not bench.response_to("c", RequestVoteRequest(1, 0, 0), RequestVoteResponse).granted
    bench.receive("c", PreVoteResponse(2, granted=True))
    assert (bench.role(), bench.core.current_term) == (RaftRole.CANDIDATE, 2)


def test_a_request_of_an_older_term_is_refused_with_the_current_one_5_1() -> None:
    bench = Bench(term=5)
    assert bench.response_to("b", RequestVoteRequest(4, 9, 4), RequestVoteResponse) == RequestVoteResponse(
        5, granted=False
    )


def test_a_node_that_sees_a_higher_term_adopts_it_and_follows_5_1() -> None:
    pre_candidate = Bench(term=3)
    pre_candidate.tick(ELECTION_TICKS)
    for bench, response in (
        (leader(term=3), AppendEntriesResponse(9, success=False)),
        (pre_candidate, PreVoteResponse(9, granted=False)),
    ):
        bench.receive("b", response)
        assert bench.role() is RaftRole.FOLLOWER
        assert bench.hard_state == HardState(9, None)


@pytest.mark.parametrize(
    ("last_index", "last_term", "granted"),
    [(1, 3, True), (2, 2, True), (3, 2, True), (1, 2, False), (9, 1, False), (0, 0, False)],
)
def test_a_vote_goes_only_to_a_log_at_least_as_up_to_date_5_4_1(last_index: int, last_term: int, granted: bool) -> None:
    """The log whose last entry has the higher term is more up to date.

    If both last entries have the same term, the longer log is more up to date.
    """
    bench = Bench(term=3, log=entries_of(1, 2))
    request = RequestVoteRequest(4, last_index, last_term)
    assert bench.response_to("b", request, RequestVoteResponse).granted is granted
    bench = Bench(term=3, log=entries_of(1, 2))
    pre_vote = PreVoteRequest(4, last_index, last_term)
    assert bench.response_to("b", pre_vote, PreVoteResponse).granted is granted


def test_a_granted_vote_restarts_the_election_timeout_and_a_refused_one_does_not_figure_2() -> None:
    bench = Bench(term=1, log=entries_of(1))
    bench.tick(ELECTION_TICKS - 1)
    bench.receive("b", RequestVoteRequest(1, 0, 0))
    assert bench.tick() != []
    bench = Bench(term=1)
    bench.tick(ELECTION_TICKS - 1)
    bench.receive("b", RequestVoteRequest(1, 0, 0))
    assert bench.tick(ELECTION_TICKS - 1) == []


def test_a_node_that_hears_a_leader_grants_no_pre_vote_d_9_6() -> None:
    bench = Bench(term=3)
    bench.follow("b")
    request = PreVoteRequest(4, 9, 3)
    assert bench.response_to("c", request, PreVoteResponse) == PreVoteResponse(3, granted=False)
    bench.timeout = 2 * ELECTION_TICKS
    bench.tick(ELECTION_TICKS)
    for candidate in ("b", "c"):  # A pre-vote is not binding, so the node grants a pre-vote to every candidate.
        assert bench.response_to(candidate, request, PreVoteResponse) == PreVoteResponse(4, granted=True)
    assert bench.hard_state == HardState(3, "b")


def test_a_node_that_hears_a_leader_ignores_candidates_and_their_terms_d_4_2_3() -> None:
    bench = Bench(term=3)
    bench.follow("b")
    assert bench.receive("c", RequestVoteRequest(7, 9, 6)) == []
    assert bench.core.current_term == 3
    assert bench.core.leader_id == "b"


def test_a_leader_steps_down_after_an_election_timeout_without_a_majority_d_6_2() -> None:
    bench = Bench(voters=FIVE)
    bench.lead()
    for _ in range(5):
        bench.accept("b", 0)
        bench.accept("e", 0)
        bench.tick(ELECTION_TICKS)
        assert bench.role() is RaftRole.LEADER
    bench.accept("b", 0)
    bench.tick(ELECTION_TICKS)
    assert bench.role() is RaftRole.FOLLOWER
    assert bench.core.leader_id is None
    assert bench.hard_state == HardState(1, "a")


def test_a_leader_with_an_extended_timeout_waits_that_much_longer_for_a_majority() -> None:
    bench = Bench()
    bench.lead()
    bench.core.extend_timeout(3 * ELECTION_TICKS)
    bench.accept("b", 0)
    bench.tick(8 * ELECTION_TICKS - 1)
    assert bench.role() is RaftRole.LEADER
    bench.tick(1)
    assert bench.role() is RaftRole.FOLLOWER


def test_suspecting_the_leader_allows_early_pre_votes_until_the_next_heartbeat() -> None:
    bench = Bench(term=3)
    bench.follow("b")
    bench.timeout = 2
    bench.core.suspect("b")
    assert bench.timeouts_drawn[-1] == (1, ELECTION_TICKS // 2)
    assert bench.response_to("c", PreVoteRequest(4, 0, 0), PreVoteResponse).granted
    bench.follow("b")
    assert not bench.response_to("c", PreVoteRequest(4, 0, 0), PreVoteResponse).granted
    assert bench.tick(ELECTION_TICKS - 1) == []
    bench.core.suspect("b")
    assert bench.tick() == []
    assert bench.tick() == [RaftMessage("a", voter, PreVoteRequest(4, 0, 0)) for voter in ("b", "c")]


def test_suspecting_a_node_other_than_the_leader_changes_nothing() -> None:
    follower = Bench(term=3)
    follower.follow("b")
    drawn = len(follower.timeouts_drawn)
    follower.core.suspect("c")
    assert len(follower.timeouts_drawn) == drawn
    leader = Bench()
    leader.lead_ready()
    leader.core.suspect("a")
    leader.core.suspect("b")
    assert leader.is_ready()


def test_a_lone_voter_sends_nothing_before_its_new_term_is_durable() -> None:
    bench = Bench(voters=("a",), term=3, log=[configuration_entry(1, 3, "a", learners="b")])
    bench.is_disk_slow = True
    assert bench.tick(ELECTION_TICKS + HEARTBEAT_TICKS) == []
    assert bench.role() is RaftRole.LEADER
    bench.core.persisted(2, 4)
    bench.drain()
    [request] = bench.sent_to("b", AppendEntriesRequest)
    assert request.term == 4
