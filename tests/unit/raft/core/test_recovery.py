"""A node that may have forgotten its promises counts in no majority until it has recovered (core/recovery.py)."""

import pytest

from tests.unit.raft.core.members import leader_with_learner
from tests.unit.raft.core.support import ELECTION_TICKS, FIVE, HEARTBEAT_TICKS, Bench, entries_of, leader
from utils.raft.core.configuration import Remove
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    Doubt,
    InstallSnapshotResponse,
    LogBase,
    PreVoteRequest,
    PreVoteResponse,
    RaftSnapshot,
    RequestVoteRequest,
    RequestVoteResponse,
    TimeoutNowRequest,
)
from utils.raft.core.ready import HardState, RaftRole
from utils.raft.core.replication import CoreLimits
from utils.raft.errors import TransferFailedError

NONE, UNCONFIRMED, EMPTY, DAMAGED = Doubt
ID = 77


def in_doubt(doubt: Doubt, **settings) -> Bench:
    bench = Bench(**settings)
    bench.hard_state = HardState(bench.hard_state.current_term, None, doubt)
    bench.start()
    return bench


def recovery_id(bench: Bench) -> int:
    return bench.core._state.recovery_id


def pre_vote(bench: Bench, **doubts: Doubt) -> None:
    """Lets the election timer expire, and has the named peers grant the pre-vote."""
    bench.tick(bench.timeout)
    term, own = bench.core.current_term + 1, recovery_id(bench)
    for peer, doubt in doubts.items():
        bench.receive(peer, PreVoteResponse(term, True, doubt, ID if doubt else 0, own))


def responds(bench: Bench, peer: str, doubt: Doubt = NONE, *, read_id: int | None = None, id_: int = ID) -> None:
    """Has `peer` acknowledge the whole log, by default in response to the leader's latest request."""
    read_id = bench.core._last_read_id if read_id is None else read_id
    fields = {"read_id": read_id, "doubt": doubt, "recovery_id": id_ if doubt else 0}
    bench.receive(peer, AppendEntriesResponse(bench.core.current_term, True, bench.core.last_index, **fields))


def confirmation(bench: Bench, peer: str) -> tuple[int, int]:
    bench.tick(HEARTBEAT_TICKS)
    request = bench.sent_to(peer, AppendEntriesRequest)[-1]
    return request.recovery_id, request.recovery_index


# Elections


@pytest.mark.parametrize(
    ("own", "others", "wins"),
    [
        (NONE, {"b": NONE}, True),
        (NONE, {"b": UNCONFIRMED}, False),
        (NONE, {"b": EMPTY}, False),
        (NONE, {"b": DAMAGED}, False),
        (NONE, {"b": DAMAGED, "c": NONE}, True),
        # A power failure can tear the last record of every node.
        (UNCONFIRMED, {"b": UNCONFIRMED, "c": UNCONFIRMED}, True),
        (NONE, {"b": UNCONFIRMED, "c": DAMAGED}, True),
        # The two others may have committed entries without this node.
        (NONE, {"b": EMPTY, "c": EMPTY}, False),
        (DAMAGED, {"b": DAMAGED, "c": NONE}, False),
    ],
)
def test_a_vote_in_doubt_counts_only_if_all_vote_and_a_majority_has_its_data(own, others, wins) -> None:
    bench = in_doubt(own, term=1, log=entries_of(1))
    pre_vote(bench, **others)
    assert (bench.role() is RaftRole.CANDIDATE) == wins
    # A voter can also lose its disk between the two rounds.
    bench = in_doubt(own, term=1, log=entries_of(1))
    pre_vote(bench, b=NONE, c=NONE)
    for peer, doubt in others.items():
        bench.receive(peer, RequestVoteResponse(2, True, doubt))
    assert (bench.role() is RaftRole.LEADER) == wins
    assert bench.hard_state.doubt is (NONE if wins else own)


def test_a_node_says_with_each_vote_that_it_is_in_doubt_and_a_new_term_does_not_end_that() -> None:
    bench = in_doubt(DAMAGED)
    response = bench.response_to("b", PreVoteRequest(3, 5, 2, recovery_id=ID), PreVoteResponse)
    assert response == PreVoteResponse(3, True, DAMAGED, recovery_id(bench), ID)
    vote = bench.response_to("b", RequestVoteRequest(3, 5, 2), RequestVoteResponse)
    assert vote == RequestVoteResponse(3, True, DAMAGED)
    assert bench.hard_state == HardState(3, "b", DAMAGED)


def test_a_candidate_in_doubt_needs_every_vote() -> None:
    bench = in_doubt(UNCONFIRMED, voters=FIVE, term=1, log=entries_of(1))
    pre_vote(bench, b=NONE, c=NONE, d=NONE)
    assert bench.role() is RaftRole.PRE_CANDIDATE
    pre_vote(bench, b=NONE, c=NONE, d=NONE, e=NONE)
    assert bench.role() is RaftRole.CANDIDATE


def test_a_candidate_in_doubt_ignores_pre_votes_from_before_its_restart() -> None:
    bench = in_doubt(DAMAGED, term=1, log=entries_of(1))
    bench.tick(bench.timeout)
    for peer in "bc":
        bench.receive(peer, PreVoteResponse(2, granted=True))
    assert bench.role() is RaftRole.PRE_CANDIDATE


@pytest.mark.parametrize(
    ("doubt", "is_listed", "wins"), [(DAMAGED, False, False), (DAMAGED, True, True), (UNCONFIRMED, False, True)]
)
def test_a_joining_node_campaigns_only_if_its_log_lists_it_or_it_has_recovered_before(doubt, is_listed, wins) -> None:
    bench = in_doubt(doubt, term=1)
    bench.snapshot = RaftSnapshot(5, 1, bench.core.configuration.encoded() if is_listed else b"", b"")
    bench.base = LogBase(5, 1)
    bench.start(may_be_new=True)
    pre_vote(bench, b=NONE, c=NONE)
    assert (bench.role() is RaftRole.CANDIDATE) == wins


@pytest.mark.parametrize(("doubt", "campaigns"), [(NONE, True), (UNCONFIRMED, True), (EMPTY, False), (DAMAGED, False)])
def test_a_joining_node_campaigns_if_a_peer_with_data_has_asked_for_its_pre_vote(doubt, campaigns) -> None:
    """A peer without data may be joining too, with the same wrong list of voters."""
    bench = in_doubt(DAMAGED, term=1, voters=FIVE)
    bench.snapshot = RaftSnapshot(5, 1, b"", b"")
    bench.base = LogBase(5, 1)
    bench.start(may_be_new=True)
    bench.receive("b", PreVoteRequest(2, 1, 1))
    pre_vote(bench, b=doubt, c=NONE, d=NONE, e=NONE)
    assert (bench.role() is RaftRole.CANDIDATE) == campaigns


def test_a_node_in_doubt_takes_over_no_leadership() -> None:
    bench = in_doubt(UNCONFIRMED, term=1)
    bench.follow("b")
    bench.receive("b", TimeoutNowRequest(1))
    assert (bench.role(), bench.core.current_term) == (RaftRole.FOLLOWER, 1)


# A first start, and a loss that the operator accepts


def test_a_new_cluster_needs_all_its_voters() -> None:
    bench = in_doubt(EMPTY)
    pre_vote(bench, b=EMPTY)
    assert bench.role() is RaftRole.PRE_CANDIDATE
    pre_vote(bench, b=EMPTY, c=EMPTY)
    assert bench.sent_to("b", RequestVoteRequest) == [RequestVoteRequest(1, 0, 0, excused_recovery_id=ID)]
    for peer in "bc":
        bench.receive(peer, RequestVoteResponse(1, True, UNCONFIRMED))
    assert (bench.role(), bench.hard_state.doubt) == (RaftRole.LEADER, NONE)


def test_empty_logs_found_no_cluster_if_one_of_them_was_damaged() -> None:
    bench = in_doubt(EMPTY)
    pre_vote(bench, b=EMPTY, c=DAMAGED)
    assert bench.role() is RaftRole.PRE_CANDIDATE


def test_an_empty_node_that_meets_a_leader_knows_that_it_has_lost_its_data() -> None:
    bench = in_doubt(EMPTY)
    assert bench.append("b", term=4, prev=(9, 4)).doubt is DAMAGED
    assert bench.hard_state.doubt is DAMAGED


@pytest.mark.parametrize(("is_for_this_process", "doubt"), [(True, UNCONFIRMED), (False, EMPTY)])
def test_only_the_process_that_granted_the_pre_vote_is_excused(is_for_this_process, doubt) -> None:
    bench = in_doubt(EMPTY)
    request = RequestVoteRequest(1, 0, 0, excused_recovery_id=recovery_id(bench) if is_for_this_process else ID)
    assert bench.response_to("b", request, RequestVoteResponse).doubt is doubt


def test_an_accepted_loss_still_needs_every_voter_so_that_the_best_log_wins() -> None:
    bench = Bench(term=1, log=entries_of(1))
    bench.core.accept_data_loss()
    pre_vote(bench, b=EMPTY)
    assert bench.role() is RaftRole.PRE_CANDIDATE
    pre_vote(bench, b=EMPTY, c=DAMAGED)
    assert bench.role() is RaftRole.CANDIDATE


def test_an_accepted_loss_does_not_cover_a_later_one() -> None:
    bench = Bench(term=1, log=entries_of(1))
    bench.core.accept_data_loss()
    bench.follow("b")
    pre_vote(bench, b=EMPTY, c=EMPTY)
    assert bench.role() is RaftRole.PRE_CANDIDATE


# The leader


def test_an_acknowledgement_in_doubt_commits_nothing_and_confirms_no_read() -> None:
    bench = leader()
    bench.propose(b"x")
    read_id = bench.core.request_read()
    responds(bench, "b", DAMAGED)
    assert (bench.core.commit_index, bench.confirmed_reads) == (1, [])
    responds(bench, "c")
    assert (bench.core.commit_index, bench.confirmed_reads) == (2, [read_id])


def test_a_follower_counts_again_after_a_response_that_is_newer_than_its_doubt() -> None:
    bench = leader()
    bench.propose(b"x")
    responds(bench, "b", DAMAGED)
    responds(bench, "b", read_id=0)
    assert bench.core.commit_index == 1
    responds(bench, "b")
    assert bench.core.commit_index == 2


def test_a_recovery_is_confirmed_once_every_voter_has_responded_to_a_later_request() -> None:
    bench = leader(voters=FIVE)
    bench.propose(b"x")
    responds(bench, "b", DAMAGED)
    bench.propose(b"y")
    responds(bench, "b", DAMAGED)
    responds(bench, "c")
    responds(bench, "d")
    responds(bench, "e", read_id=0)
    assert confirmation(bench, "b") == (0, 0)
    responds(bench, "e")
    # Entry 2 was not committed when the node restarted, but the node may have acknowledged it.
    assert confirmation(bench, "b") == (ID, 2)


def test_a_node_that_restarts_again_needs_a_new_confirmation() -> None:
    bench = leader()
    responds(bench, "b", DAMAGED)
    responds(bench, "b", DAMAGED)
    responds(bench, "c")
    assert confirmation(bench, "b") == (ID, 1)
    responds(bench, "b", DAMAGED, id_=ID + 1)
    assert confirmation(bench, "b") == (0, 0)


def test_a_leader_whose_majority_has_lost_its_data_repairs_nobody_and_steps_down() -> None:
    """The two may have elected a leader and committed entries while this one was paused."""
    bench = leader()
    for _ in range(2 * ELECTION_TICKS):
        responds(bench, "b", DAMAGED)
        responds(bench, "c", DAMAGED)
        assert not any(message.body.recovery_id for message in bench.tick())
    assert bench.role() is not RaftRole.LEADER


def test_no_recovery_is_confirmed_while_a_removal_is_uncommitted() -> None:
    """The removed node may be a candidate with the forgotten vote."""
    bench = leader(voters=FIVE)
    responds(bench, "b", DAMAGED)
    for peer in "cd":
        responds(bench, peer)
    responds(bench, "b", DAMAGED)
    bench.core.change_membership(Remove("e"))
    assert confirmation(bench, "b") == (0, 0)
    for peer in "cd":
        responds(bench, peer)
    assert confirmation(bench, "b") == (ID, 1)


def test_a_learner_recovers_while_a_voter_is_down_and_is_promoted_only_then() -> None:
    bench = leader_with_learner()
    responds(bench, "d", DAMAGED)
    responds(bench, "b")
    assert confirmation(bench, "d") == (ID, 2)
    assert not bench.core.replication.has_caught_up("d")
    responds(bench, "d")
    assert bench.core.replication.has_caught_up("d")


def test_a_learner_is_not_promoted_before_it_has_said_whether_it_is_in_doubt() -> None:
    """The leader would otherwise need the vote of a node that only a leader can help to recover."""
    bench = leader_with_learner()
    bench.receive("d", InstallSnapshotResponse(bench.core.current_term, bench.core.last_index, 0, done=True))
    assert not bench.core.replication.has_caught_up("d")
    responds(bench, "d")
    assert bench.core.replication.has_caught_up("d")


def test_leadership_is_not_transferred_to_a_node_in_doubt() -> None:
    bench = leader()
    bench.propose(b"x")
    responds(bench, "b", DAMAGED)
    with pytest.raises(TransferFailedError, match="b is still recovering"):
        bench.core.transfer_leadership("b")
    assert bench.core.transfer_leadership() == "c"


# The follower


@pytest.mark.parametrize(
    ("is_for_this_process", "entries", "doubt"), [(True, 3, NONE), (True, 2, DAMAGED), (False, 3, DAMAGED)]
)
def test_a_node_has_recovered_once_it_has_the_log_that_was_confirmed_to_it(is_for_this_process, entries, doubt) -> None:
    bench = in_doubt(DAMAGED)
    confirmed = {"recovery_id": recovery_id(bench) if is_for_this_process else ID, "recovery_index": 3}
    request = AppendEntriesRequest(2, 0, 0, entries_of(1, 2, 2)[:entries], 0, **confirmed)
    assert bench.response_to("b", request, AppendEntriesResponse).doubt is doubt
    assert bench.hard_state == HardState(2, "b", doubt)


def test_a_node_that_knows_no_voters_stays_in_doubt() -> None:
    """An initial voter with RAFT_JOIN may list only itself, and then no entry tells it that its vote is needed."""
    bench = in_doubt(DAMAGED, voters=())
    request = AppendEntriesRequest(2, 0, 0, entries_of(2), 0, recovery_id=recovery_id(bench), recovery_index=1)
    assert bench.response_to("b", request, AppendEntriesResponse).doubt is DAMAGED


# Defaults

_EMPTY_NODE = {
    "node_id": "a",
    "voters": dict.fromkeys("abc", ""),
    "hard_state": HardState(),
    "snapshot": RaftSnapshot(),
    "base": LogBase(),
    "entries": (),
    "random_ticks": max,
    "election_ticks": ELECTION_TICKS,
    "heartbeat_ticks": HEARTBEAT_TICKS,
    "limits": CoreLimits(),
}


def test_a_core_that_starts_with_nothing_is_in_doubt_although_its_owner_does_not_say_so() -> None:
    core = RaftCore(**_EMPTY_NODE, may_be_new=False, new_founding_id=ID)
    assert core.doubt is EMPTY


@pytest.mark.parametrize("given", [{"may_be_new": False}, {"new_founding_id": ID}])
def test_an_owner_cannot_switch_a_check_off_by_omitting_its_argument(given: dict[str, int]) -> None:
    with pytest.raises(TypeError, match="missing 1 required"):
        RaftCore(**_EMPTY_NODE, **given)
