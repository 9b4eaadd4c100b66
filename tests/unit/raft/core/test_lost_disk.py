"""A follower that lost its disk must receive the whole log again. A delayed rejection must not look like disk loss."""

from tests.unit.raft.core.support import ELECTION_TICKS, HEARTBEAT_TICKS, Bench, configuration_entry, entries_of, leader
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    RequestVoteRequest,
    RequestVoteResponse,
)
from utils.raft.core.ready import HardState, PeerForgot
from utils.raft.core.replication import CoreLimits


def leader_of_five() -> Bench:
    """Returns a leader of term 1 whose 5 entries are on every node."""
    bench = leader(limits=CoreLimits(entries_per_message=2))
    bench.commit_commands(4)
    return bench


def heartbeat(bench: Bench) -> AppendEntriesRequest:
    """Returns the next heartbeat to "c"."""
    bench.tick(HEARTBEAT_TICKS)
    return bench.sent_to("c", AppendEntriesRequest)[-1]


def refuse(bench: Bench, request: AppendEntriesRequest) -> bool:
    """Has "c" reject the request as if its log were empty. Returns True if the leader reports a lost disk."""
    answer = AppendEntriesResponse(
        bench.core.current_term,
        success=False,
        conflict_index=1,
        rejected_index=request.prev_log_index,
        probe_id=request.probe_id,
    )
    bench.receive("c", answer)
    return PeerForgot("c") in bench.events


def test_a_follower_that_lost_its_disk_gets_everything_again() -> None:
    bench = leader_of_five()
    assert refuse(bench, heartbeat(bench))
    [probe] = bench.sent_to("c", AppendEntriesRequest)
    assert (probe.prev_log_index, probe.entries) == (0, ())
    bench.accept("c", 0)
    sent = bench.sent_to("c", AppendEntriesRequest)
    assert [entry.index for request in sent for entry in request.entries] == [1, 2, 3, 4, 5]


def test_what_it_had_acknowledged_before_does_not_count_any_more() -> None:
    bench = leader_of_five()
    bench.propose(b"x")
    bench.is_disk_slow = True
    assert refuse(bench, heartbeat(bench)) is False
    [probe] = bench.sent_to("c", AppendEntriesRequest)
    assert refuse(bench, probe)
    bench.accept("c", 0)
    bench.accept("c", 5)
    assert bench.core.commit_index == 5


def test_it_may_need_a_snapshot() -> None:
    bench = leader_of_five()
    bench.core.compact(4)
    bench.drain()
    assert refuse(bench, heartbeat(bench))
    assert bench.needs_snapshot


def test_a_node_that_joins_with_an_empty_disk_gives_no_vote_before_it_has_a_configuration() -> None:
    """The node may have voted in this term before it lost its disk."""
    bench = Bench(voters=())
    answer = bench.answer_to("c", RequestVoteRequest(7, 9, 6), RequestVoteResponse)
    assert answer == RequestVoteResponse(7, granted=False)
    assert bench.hard_state.voted_for is None


def test_nor_to_anybody_but_the_leader_in_the_term_of_a_leader_that_it_has_heard() -> None:
    """The leader was elected before the node rejoined, and a rival's RequestVote may still be in flight."""
    bench = Bench(voters=())
    assert bench.tick(10 * ELECTION_TICKS) == []
    bench.append(term=7, entries=(configuration_entry(1, 7, "bcd", "a"),))
    assert bench.hard_state == HardState(7, "b")
    bench.tick(ELECTION_TICKS)
    answer = bench.answer_to("c", RequestVoteRequest(7, 9, 6), RequestVoteResponse)
    assert answer == RequestVoteResponse(7, granted=False)
    assert bench.answer_to("c", RequestVoteRequest(8, 1, 7), RequestVoteResponse).granted


def test_a_follower_answers_with_the_ids_of_what_it_was_asked() -> None:
    bench = Bench(term=1)
    for prev_log_index in (0, 3):
        request = AppendEntriesRequest(1, prev_log_index, 0, (), 0, read_id=7, probe_id=8)
        answer = bench.answer_to("b", request, AppendEntriesResponse)
        assert (answer.success, answer.read_id, answer.probe_id) == (prev_log_index == 0, 7, 8)


def test_a_late_refusal_is_not_taken_for_a_lost_disk() -> None:
    bench = leader_of_five()
    first, second = heartbeat(bench), heartbeat(bench)
    assert first.probe_id < second.probe_id
    assert not refuse(bench, first)


def test_a_refusal_of_what_was_not_proven_when_it_was_asked_is_not_taken_for_a_lost_disk() -> None:
    bench = Bench(term=1, log=entries_of(1))
    bench.campaign_and_win()
    question = heartbeat(bench)
    assert question.prev_log_index == 1
    bench.accept("c", 2)
    assert not refuse(bench, question)


def test_a_refusal_of_entries_is_not_taken_for_a_lost_disk() -> None:
    bench = leader_of_five()
    bench.propose(b"x")
    [request] = bench.sent_to("c", AppendEntriesRequest)
    assert request.probe_id == 0
    assert not refuse(bench, request)
