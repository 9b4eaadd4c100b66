"""Linearizable reads by ReadIndex: dissertation, section 6.4."""

from tests.unit.raft.core.support import FIVE, HEARTBEAT_TICKS, leader
from utils.raft.core.messages import AppendEntriesRequest, AppendEntriesResponse, RaftMessage
from utils.raft.core.replication import CoreLimits


def test_a_read_is_confirmed_once_a_majority_acknowledges_its_id() -> None:
    bench = leader(voters=FIVE)
    read_id = bench.core.request_read()
    bench.drain()
    assert [request.read_id for request in bench.sent_to("e", AppendEntriesRequest)] == [read_id]
    bench.accept("b", 1, read_id=read_id)
    bench.accept("b", 1, read_id=read_id)
    assert bench.confirmed_reads == []
    bench.accept("c", 1, read_id=read_id)
    assert bench.confirmed_reads == [read_id]
    bench.accept("d", 1, read_id=read_id)
    assert bench.confirmed_reads == [read_id]


def test_responses_to_requests_from_before_the_read_do_not_confirm_it() -> None:
    bench = leader()
    first = bench.core.request_read()
    bench.drain()
    second = bench.core.request_read()
    bench.accept("b", 1, read_id=first)
    assert bench.confirmed_reads == [first]
    bench.accept("b", 1, read_id=first)
    bench.accept("c", 1, read_id=0)
    assert bench.confirmed_reads == [first]
    bench.accept("c", 1, read_id=second)
    assert bench.confirmed_reads == [first, second]


def test_a_rejection_confirms_leadership_too() -> None:
    bench = leader()
    read_id = bench.core.request_read()
    bench.receive("b", AppendEntriesResponse(1, success=False, rejected_index=1, conflict_index=1, read_id=read_id))
    assert bench.confirmed_reads == [read_id]


def test_a_read_waits_for_what_was_committed_before_it_to_be_applied_and_for_nothing_else() -> None:
    bench = leader(limits=CoreLimits(committed_per_ready=1))
    bench.propose(b"x", b"y")
    before = bench.core.request_read()
    bench.core.step(RaftMessage("b", "a", AppendEntriesResponse(1, success=True, match_index=3)))
    after = bench.core.request_read()
    bench.core.step(RaftMessage("b", "a", AppendEntriesResponse(1, success=True, match_index=3, read_id=after)))
    handed_out = [([entry.index for entry in ready.committed], ready.confirmed_reads) for ready in bench.drain()]
    assert handed_out == [([2], (before,)), ([3], (after,))]


def test_concurrent_reads_share_one_round() -> None:
    bench = leader()
    reads = [bench.core.request_read() for _ in range(3)]
    bench.drain()
    assert [request.read_id for request in bench.sent_to("b", AppendEntriesRequest)] == [reads[-1]]
    # The leader does not resend the read id until its next heartbeat.
    assert bench.drain() == []
    bench.tick(HEARTBEAT_TICKS)
    assert [request.read_id for request in bench.sent_to("b", AppendEntriesRequest)] == [reads[-1]]
    bench.accept("b", 1, read_id=reads[-1])
    assert bench.confirmed_reads == reads


def test_a_deposed_leaders_reads_are_never_confirmed_and_its_next_ids_are_fresh() -> None:
    bench = leader()
    old = bench.core.request_read()
    bench.drain()
    bench.follow("b", term=2)
    bench.tick(2 * bench.timeout)
    bench.lead_ready()
    assert bench.core.request_read() > old
    bench.accept("b", bench.core.last_index, read_id=old)
    assert bench.confirmed_reads == []
