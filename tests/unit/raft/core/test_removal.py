"""Tests removing servers, even the leader. Removed servers must not disrupt the cluster (dissertation, 4.2.2-4.2.3)."""

import pytest

from tests.unit.raft.core.members import change
from tests.unit.raft.core.support import ELECTION_TICKS, HEARTBEAT_TICKS, Bench, configuration_entry, leader
from utils.raft.core.configuration import AddLearner, Promote, Remove
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    LogEntryKind,
    PreVoteRequest,
    PreVoteResponse,
    RaftMessage,
    RequestVoteRequest,
    RequestVoteResponse,
    TimeoutNowRequest,
)
from utils.raft.core.ready import RaftRole
from utils.raft.errors import MembershipRefusedError, NotLeaderError

# Removing the current leader (dissertation, section 4.2.2)


def test_a_leader_steps_down_once_its_own_removal_is_committed_4_2_2() -> None:
    bench = leader()
    bench.core.change_membership(Remove("a"))
    bench.drain()
    bench.accept("b", 2)
    bench.accept("c", 2)
    assert bench.role() is RaftRole.FOLLOWER
    assert [entry.index for entry in bench.committed] == [1, 2]
    # The leader sends TimeoutNow, so the remaining voters need not wait for an election timeout.
    assert bench.sent in ([RaftMessage("a", "b", TimeoutNowRequest(1))], [RaftMessage("a", "c", TimeoutNowRequest(1))])
    assert bench.tick(10 * ELECTION_TICKS) == []


def test_a_leader_that_removes_itself_takes_no_more_proposals() -> None:
    bench = leader()
    bench.core.change_membership(Remove("a"))
    with pytest.raises(NotLeaderError):
        bench.core.propose([b"x"])
    assert not bench.is_ready()


def test_a_server_starts_no_election_once_its_log_says_that_it_was_removed_4_2_2() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd"),))
    assert bench.tick(10 * ELECTION_TICKS) == []


def test_a_removed_server_that_blocks_a_candidate_campaigns_once_and_without_its_own_vote_4_2_2() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd"),))
    bench.receive("b", PreVoteRequest(2, 0, 0))
    assert [message.recipient for message in bench.sent if message.body == PreVoteRequest(2, 1, 1)] == ["b", "c", "d"]
    assert bench.receive("b", PreVoteResponse(2, granted=True)) == []
    assert bench.tick(10 * ELECTION_TICKS) == []
    assert (bench.role(), bench.core.current_term) == (RaftRole.FOLLOWER, 1)


def test_a_removed_server_does_not_campaign_once_its_removal_is_committed_4_2_2() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd"),))
    bench.receive("b", AppendEntriesRequest(term=1, prev_log_index=1, prev_log_term=1, entries=(), leader_commit=1))
    bench.tick(2 * ELECTION_TICKS)
    assert bench.response_to("c", PreVoteRequest(2, 0, 0), PreVoteResponse) == PreVoteResponse(1, granted=False)


def test_a_removed_server_does_not_campaign_against_an_up_to_date_candidate_4_2_2() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd"),))
    assert bench.response_to("b", PreVoteRequest(2, 1, 1), PreVoteResponse) == PreVoteResponse(2, granted=True)


def test_a_removed_server_does_not_campaign_while_it_hears_a_leader_4_2_2() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd"),))
    bench.receive("b", AppendEntriesRequest(term=1, prev_log_index=1, prev_log_term=1, entries=(), leader_commit=0))
    assert bench.response_to("c", PreVoteRequest(2, 0, 0), PreVoteResponse) == PreVoteResponse(1, granted=False)


def test_a_removed_server_keeps_its_pre_votes_when_it_refuses_another_candidate_4_2_2() -> None:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd"),))
    bench.receive("b", PreVoteRequest(2, 0, 0))
    bench.receive("b", PreVoteResponse(2, granted=True))
    bench.receive("c", PreVoteRequest(2, 0, 0))
    bench.receive("c", PreVoteResponse(2, granted=True))
    assert (bench.role(), bench.core.current_term) == (RaftRole.CANDIDATE, 2)


def _removed_server_whose_pre_vote_has_timed_out() -> Bench:
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd"),))
    bench.receive("b", PreVoteRequest(2, 0, 0))
    bench.receive("b", PreVoteResponse(2, granted=True))
    bench.tick(10 * ELECTION_TICKS)
    return bench


def test_a_removed_server_counts_a_pre_vote_that_arrives_after_its_timeout_4_2_2() -> None:
    bench = _removed_server_whose_pre_vote_has_timed_out()
    bench.receive("c", PreVoteResponse(2, granted=True))
    assert (bench.role(), bench.core.current_term) == (RaftRole.CANDIDATE, 2)


def test_a_removed_server_ignores_a_late_pre_vote_once_it_has_heard_a_leader_4_2_2() -> None:
    bench = _removed_server_whose_pre_vote_has_timed_out()
    bench.receive("d", AppendEntriesRequest(term=1, prev_log_index=1, prev_log_term=1, entries=(), leader_commit=0))
    bench.receive("c", PreVoteResponse(2, granted=True))
    assert (bench.role(), bench.core.current_term) == (RaftRole.FOLLOWER, 1)


def test_an_unknown_candidate_gets_a_vote_4_2_2() -> None:
    """The unknown candidate may have joined in a configuration that this node has not received yet.

    The candidate may then need this node's vote.
    """
    bench = Bench(term=1, log=(configuration_entry(1, 1, "bcd", "a"),))
    pre_vote = bench.response_to("z", PreVoteRequest(2, 5, 1), PreVoteResponse)
    vote = bench.response_to("z", RequestVoteRequest(2, 5, 1), RequestVoteResponse)
    assert (pre_vote, vote) == (PreVoteResponse(2, granted=True), RequestVoteResponse(2, granted=True))


# Disruptive servers (dissertation, section 4.2.3)


def test_replication_to_a_removed_server_stops_once_it_has_its_removal_4_2_3() -> None:
    bench = leader()
    bench.core.change_membership(Remove("c"))
    bench.drain()
    [request] = bench.sent_to("c", AppendEntriesRequest)
    assert [entry.kind for entry in request.entries] == [LogEntryKind.CONFIGURATION]
    bench.accept("c", 2)
    bench.tick(HEARTBEAT_TICKS)
    assert {message.recipient for message in bench.sent} == {"b"}


def test_replication_to_a_removed_server_stops_if_it_is_unavailable_4_2_3() -> None:
    bench = leader()
    bench.core.change_membership(Remove("c"))
    for _ in range(2):
        bench.tick(ELECTION_TICKS)
        bench.accept("b", 2)
    bench.tick(HEARTBEAT_TICKS)
    assert {message.recipient for message in bench.sent} == {"b"}


def test_a_removed_server_with_a_higher_term_deposes_nobody_4_2_3() -> None:
    bench = leader()
    change(bench, Remove("c"))
    bench.accept("c", 2)
    bench.receive("c", PreVoteRequest(9, 9, 8))
    bench.receive("c", RequestVoteRequest(9, 9, 8))
    bench.receive("c", AppendEntriesResponse(9, success=False))
    assert (bench.role(), bench.core.current_term) == (RaftRole.LEADER, 1)


def test_the_progress_of_a_server_that_is_added_again_is_reset() -> None:
    bench = leader()
    change(bench, Remove("c"))
    change(bench, AddLearner("c", "host:3"))
    assert bench.core.replication is not None
    assert bench.core.replication.match_index("c") == 0
    # An acknowledgement that the node sent before its removal arrives late. The acknowledgement must not cause the
    # node's promotion.
    bench.accept("c", 2)
    with pytest.raises(MembershipRefusedError):
        bench.core.change_membership(Promote("c"))
