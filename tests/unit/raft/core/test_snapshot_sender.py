"""InstallSnapshot on a leader. Section and figure numbers refer to the Raft paper (extended version)."""

import dataclasses

from tests.unit.raft.core.support import ELECTION_TICKS, HEARTBEAT_TICKS, Bench, entries_of, leader
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    RaftMessage,
    RaftSnapshot,
)
from utils.raft.core.replication import ENTRY_BYTES, CoreLimits

CHUNKS_OF_FOUR = CoreLimits(bytes_per_chunk=4, messages_in_flight=1)
TWO_IN_FLIGHT = CoreLimits(bytes_per_chunk=4, messages_in_flight=2)
OF_FIVE = RaftSnapshot(5, 1, b"", b"0123456789")


def leader_of_a_new_node(*, limits: CoreLimits = CHUNKS_OF_FOUR) -> Bench:
    """Returns a re-elected leader with a compacted log.

    The leader is sending its snapshot to node c, whose log is empty.
    """
    bench = Bench(limits=limits, term=1, snapshot=OF_FIVE, log=entries_of(1, 1, 1, first_index=6))
    bench.campaign_and_win()
    bench.accept("b", 9)
    bench.reject("c", rejected_index=8, conflict_index=1)
    bench.core.provide_snapshot(OF_FIVE)
    bench.drain()
    return bench


def chunk(bench: Bench) -> InstallSnapshotRequest:
    """Returns the last snapshot chunk that the leader sent to node c."""
    return bench.sent_to("c", InstallSnapshotRequest)[-1]


def acknowledge_chunks(bench: Bench, offset: int, *, done: bool = False, index: int = 5) -> list[RaftMessage]:
    return bench.receive("c", InstallSnapshotResponse(bench.core.current_term, index, offset, done=done))


def test_a_follower_that_needs_compacted_entries_gets_a_snapshot_7() -> None:
    bench = leader_of_a_new_node()
    assert bench.needs_snapshot
    assert chunk(bench) == InstallSnapshotRequest(2, 5, 1, b"", 0, b"0123", done=False)


def test_the_snapshot_is_requested_once() -> None:
    bench = Bench(term=1, snapshot=OF_FIVE, log=entries_of(1, first_index=6))
    bench.campaign_and_win()
    bench.reject("c", rejected_index=6, conflict_index=1)
    assert bench.needs_snapshot
    bench.needs_snapshot = False
    bench.tick(3 * HEARTBEAT_TICKS)
    bench.reject("b", rejected_index=6, conflict_index=1)
    assert not bench.needs_snapshot


def test_chunks_follow_one_another_as_they_are_acknowledged_figure_13() -> None:
    bench = leader_of_a_new_node()
    acknowledge_chunks(bench, 4)
    assert (chunk(bench).offset, chunk(bench).data, chunk(bench).done) == (4, b"4567", False)
    acknowledge_chunks(bench, 8)
    assert (chunk(bench).offset, chunk(bench).data, chunk(bench).done) == (8, b"89", True)
    acknowledge_chunks(bench, 10, done=True)
    [request] = bench.sent_to("c", AppendEntriesRequest)
    assert request.prev_log_index == 5
    assert [entry.index for entry in request.entries] == [6, 7, 8, 9]


def offsets_sent(bench: Bench) -> list[int]:
    return [request.offset for request in bench.sent_to("c", InstallSnapshotRequest)]


def heartbeat_response(bench: Bench) -> AppendEntriesResponse:
    """Lets the leader send node c a heartbeat, and returns the response to it."""
    bench.tick(HEARTBEAT_TICKS)
    [heartbeat] = bench.sent_to("c", AppendEntriesRequest)
    return AppendEntriesResponse(heartbeat.term, success=True, probe_id=heartbeat.probe_id)


def test_chunks_are_pipelined_up_to_the_limit() -> None:
    bench = leader_of_a_new_node(limits=TWO_IN_FLIGHT)
    assert offsets_sent(bench) == [0, 4]
    acknowledge_chunks(bench, 4)
    assert offsets_sent(bench) == [8]
    assert acknowledge_chunks(bench, 8) == []


def test_chunks_on_their_way_are_not_repeated() -> None:
    bench = leader_of_a_new_node(limits=TWO_IN_FLIGHT)
    responses = []
    for _ in range(3):
        responses.append(heartbeat_response(bench))
        assert offsets_sent(bench) == []
    acknowledge_chunks(bench, 8)
    # These heartbeats were sent before the last chunk, so their responses say nothing about it.
    assert [bench.receive("c", response) for response in responses] == [[], [], []]


def test_chunks_are_repeated_once_if_a_later_heartbeat_has_overtaken_them() -> None:
    bench = leader_of_a_new_node(limits=TWO_IN_FLIGHT)
    first, second = heartbeat_response(bench), heartbeat_response(bench)
    bench.receive("c", first)
    assert offsets_sent(bench) == [0, 4]
    assert bench.receive("c", second) == []


def test_delayed_responses_do_not_disturb_a_snapshot_transfer() -> None:
    bench = leader_of_a_new_node()
    acknowledge_chunks(bench, 4)
    assert acknowledge_chunks(bench, 4) == []
    assert acknowledge_chunks(bench, 8, index=4) == []
    bench.reject("c", rejected_index=8, conflict_index=1)
    assert bench.sent == []
    # A response from an older term is ignored.
    assert bench.receive("c", InstallSnapshotResponse(1, 5, 10, done=True)) == []
    assert bench.receive("c", AppendEntriesResponse(1, success=True, match_index=9)) == []
    acknowledge_chunks(bench, 8)
    assert chunk(bench).offset == 8


def test_a_follower_that_lost_the_first_chunks_gets_them_again() -> None:
    bench = leader_of_a_new_node()
    acknowledge_chunks(bench, 8)
    assert acknowledge_chunks(bench, 0) == []
    bench.receive("c", heartbeat_response(bench))
    assert chunk(bench).offset == 0


def test_a_sent_snapshot_does_not_count_as_installed_5_3() -> None:
    bench = leader_of_a_new_node()
    acknowledge_chunks(bench, 4)
    acknowledge_chunks(bench, 8)
    bench.accept("c", 0)
    assert bench.sent_to("c", AppendEntriesRequest) == []
    bench.tick(HEARTBEAT_TICKS)
    assert [request.entries for request in bench.sent_to("c", AppendEntriesRequest)] == [()]


def test_a_follower_receiving_a_snapshot_gets_heartbeats_and_confirms_reads() -> None:
    bench = leader_of_a_new_node()
    bench.tick(HEARTBEAT_TICKS)
    [heartbeat] = bench.sent_to("c", AppendEntriesRequest)
    assert (heartbeat.prev_log_index, heartbeat.prev_log_term) == (0, 0)
    bench.core.request_read()
    bench.drain()
    [probe] = bench.sent_to("c", AppendEntriesRequest)
    assert probe.read_id == 1
    bench.accept("c", 0, read_id=1)
    assert bench.confirmed_reads == [1]


def test_a_follower_that_has_caught_up_by_itself_needs_no_snapshot_any_more() -> None:
    bench = leader_of_a_new_node()
    bench.accept("c", 6)
    [request] = bench.sent_to("c", AppendEntriesRequest)
    assert [entry.index for entry in request.entries] == [7, 8, 9]


def test_compaction_waits_for_a_follower_receiving_a_snapshot() -> None:
    """Compaction waits for a follower that is receiving a snapshot.

    Otherwise a slow follower would need one snapshot after another and never catch up.
    """
    bench = leader_of_a_new_node()
    bench.accept("b", 9)
    bench.core.compact(8)
    bench.drain()
    assert bench.base.index == 5
    acknowledge_chunks(bench, 10, done=True)
    [request] = bench.sent_to("c", AppendEntriesRequest)
    assert request.prev_log_index == 5
    bench.core.compact(8)
    bench.drain()
    assert bench.base.index == 8


def test_compaction_also_waits_while_that_follower_receives_the_later_entries() -> None:
    bench = leader_of_a_new_node(limits=dataclasses.replace(CHUNKS_OF_FOUR, entries_per_message=1))
    acknowledge_chunks(bench, 10, done=True)
    bench.core.compact(8)
    bench.drain()
    assert bench.base.index == 6


def test_a_leader_keeps_only_a_limited_log_for_a_follower_and_reports_it_until_it_has_caught_up() -> None:
    two_entries = sum(len(entry.data) + ENTRY_BYTES for entry in entries_of(1, 1, first_index=6))
    bench = leader_of_a_new_node(limits=dataclasses.replace(CHUNKS_OF_FOUR, bytes_kept=two_entries))
    bench.core.compact(7)
    bench.drain()
    assert (bench.base.index, bench.core.replication.overtaken) == (5, [])
    bench.core.compact(8)
    bench.drain()
    assert (bench.base.index, bench.core.replication.overtaken) == (8, ["c"])
    bench.core.provide_snapshot(RaftSnapshot(8, 1, b"", b"ab"))
    bench.drain()
    acknowledge_chunks(bench, 2, done=True, index=8)
    assert bench.core.replication.overtaken == []


def test_compaction_does_not_wait_for_an_unavailable_follower() -> None:
    bench = leader_of_a_new_node()
    for _ in range(3):
        bench.tick(ELECTION_TICKS)
        bench.accept("b", 9)
    bench.core.compact(8)
    bench.drain()
    assert bench.base.index == 8
    # The leader has compacted entries that the in-flight snapshot does not cover, so the follower needs a newer
    # snapshot.
    assert bench.needs_snapshot
    newer = RaftSnapshot(8, 1, b"", b"abcdef")
    bench.core.provide_snapshot(newer)
    bench.drain()
    assert (chunk(bench).last_included_index, chunk(bench).offset) == (8, 0)


def test_compaction_overtakes_a_follower_that_lags_7() -> None:
    bench = leader(limits=CoreLimits(entries_per_message=1, messages_in_flight=1))
    bench.propose(*[b"x"] * 5)
    for index in range(2, 7):
        bench.accept("b", index)
    bench.core.compact(6)
    bench.needs_snapshot = False
    bench.drain()
    assert bench.needs_snapshot


def test_an_empty_snapshot_is_one_chunk() -> None:
    bench = leader_of_a_new_node()
    bench.core.provide_snapshot(RaftSnapshot(6, 1, b"", b""))
    bench.drain()
    assert (chunk(bench).last_included_index, chunk(bench).data, chunk(bench).done) == (6, b"", True)
