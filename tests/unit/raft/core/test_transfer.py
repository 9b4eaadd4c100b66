"""Leadership transfer (dissertation, section 3.10)."""

import pytest

from tests.unit.raft.core.members import leader_with_learner
from tests.unit.raft.core.support import ELECTION_TICKS, HEARTBEAT_TICKS, Bench, entries_of, leader
from utils.raft.core.messages import (
    AppendEntriesRequest,
    RaftMessage,
    RequestVoteRequest,
    RequestVoteResponse,
    TimeoutNowRequest,
)
from utils.raft.core.ready import HardState, RaftRole, TransferTimedOut
from utils.raft.errors import NotLeaderError, TransferFailedError


def test_the_default_target_is_the_most_caught_up_active_voter_3_10() -> None:
    bench = leader()
    bench.propose(b"x")
    bench.accept("c", 2)
    assert bench.core.transfer_leadership() == "c"
    for _ in range(3):
        bench.tick(ELECTION_TICKS)
        bench.accept("b", 1)
    assert bench.core.transfer_leadership() == "b"


def test_a_target_with_the_whole_log_gets_timeout_now_immediately_3_10() -> None:
    bench = leader()
    assert bench.core.transfer_leadership("c") == "c"
    bench.drain()
    assert bench.sent == [RaftMessage("a", "c", TimeoutNowRequest(1))]


def test_a_target_that_lags_is_brought_up_to_date_first_3_10() -> None:
    bench = leader()
    bench.core.propose([b"x"])
    bench.core.transfer_leadership("b")
    bench.drain()
    assert bench.sent_to("b", AppendEntriesRequest) != []
    assert bench.sent_to("b", TimeoutNowRequest) == []
    bench.accept("c", 2)
    assert bench.sent_to("b", TimeoutNowRequest) == []
    bench.accept("b", 2)
    assert bench.sent_to("b", TimeoutNowRequest) == [TimeoutNowRequest(1)]


def test_proposals_are_refused_during_a_transfer_3_10() -> None:
    bench = leader()
    bench.core.transfer_leadership("b")
    assert not bench.is_ready()
    with pytest.raises(NotLeaderError) as refused:
        bench.core.propose([b"x"])
    # The error names no leader, because the successor is not elected yet.
    assert refused.value.leader_id is None
    assert bench.core.last_index == 1
    # The leader still confirms reads during the transfer.
    bench.core.request_read()
    bench.drain()
    bench.accept("b", 1, read_id=1)
    assert bench.confirmed_reads == [1]


def test_timeout_now_is_repeated_with_each_heartbeat() -> None:
    bench = leader()
    bench.core.transfer_leadership("b")
    bench.tick(2 * HEARTBEAT_TICKS)
    assert len(bench.sent_to("b", TimeoutNowRequest)) == 3


def test_a_transfer_is_aborted_after_the_maximum_election_timeout_3_10() -> None:
    bench = leader()
    bench.core.transfer_leadership("b")
    bench.drain()
    for _ in range(2 * ELECTION_TICKS - 1):
        bench.tick()
        bench.accept("c", 1)
    assert not bench.is_ready()
    bench.core.tick()
    [ready] = bench.drain()
    assert ready.events == (TransferTimedOut("b"),)
    assert bench.is_ready()
    assert bench.core.propose([b"x"]) == range(2, 3)


def test_a_new_transfer_replaces_the_one_in_progress() -> None:
    bench = leader()
    bench.core.transfer_leadership("b")
    bench.core.transfer_leadership("c")
    bench.drain()
    assert [message.recipient for message in bench.sent] == ["c"]


@pytest.mark.parametrize("target", ["a", "stranger", "d"])
def test_only_another_voter_can_take_over(target: str) -> None:
    bench = leader_with_learner()
    with pytest.raises(TransferFailedError, match=f"{target} is not one of the other voters"):
        bench.core.transfer_leadership(target)
    assert bench.is_ready()


def test_a_node_with_a_leader_votes_only_during_a_transfer_3_10() -> None:
    follower = Bench(term=1)
    follower.follow("b")
    for bench in (leader(), follower):
        assert bench.receive("c", RequestVoteRequest(2, 1, 1)) == []
        request = RequestVoteRequest(2, 1, 1, leadership_transfer=True)
        assert bench.response_to("c", request, RequestVoteResponse) == RequestVoteResponse(2, granted=True)
        assert bench.role() is RaftRole.FOLLOWER


def test_a_cluster_of_one_cannot_transfer_leadership() -> None:
    bench = Bench(voters=("a",))
    bench.tick(ELECTION_TICKS)
    with pytest.raises(TransferFailedError, match="no other voter is responding"):
        bench.core.transfer_leadership()


def test_the_target_starts_an_election_immediately_without_a_pre_vote_3_10() -> None:
    bench = Bench(term=1, log=entries_of(1))
    bench.follow("b", term=2)
    sent = bench.receive("b", TimeoutNowRequest(2))
    assert (bench.role(), bench.hard_state) == (RaftRole.CANDIDATE, HardState(3, "a"))
    request = RequestVoteRequest(3, 1, 1, leadership_transfer=True)
    assert sent == [RaftMessage("a", voter, request) for voter in ("b", "c")]
    bench.receive("c", RequestVoteResponse(3, granted=True))
    assert bench.role() is RaftRole.LEADER


def test_a_transfer_wins_no_vote_for_a_shorter_log_5_4_1() -> None:
    bench = Bench(term=1, log=entries_of(1, 1))
    response = bench.response_to("c", RequestVoteRequest(2, 1, 1, leadership_transfer=True), RequestVoteResponse)
    assert not response.granted


@pytest.mark.parametrize(("sender", "term"), [("c", 2), ("b", 1)])
def test_timeout_now_is_accepted_only_from_the_current_leader(sender: str, term: int) -> None:
    bench = Bench(term=1)
    bench.follow("b", term=2)
    assert bench.receive(sender, TimeoutNowRequest(term)) == []
    assert (bench.role(), bench.core.current_term) == (RaftRole.FOLLOWER, 2)
