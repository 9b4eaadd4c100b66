"""Under sustained load, a follower that the majority does not need gets its entries in batches."""

from tests.unit.raft.core.support import FIVE, HEARTBEAT_TICKS, THREE, Bench, leader
from utils.raft.core.messages import AppendEntriesRequest, ReadIndexRequest, TimeoutNowRequest
from utils.raft.core.replication import CoreLimits

LIMITS = CoreLimits(busy_entries=2, busy_intervals=3, entries_per_message=4, messages_in_flight=2)


def run_intervals(bench: Bench, intervals: int, entries: int) -> None:
    """Commits `entries` in each heartbeat interval. The followers respond in alphabetical order."""
    for _ in range(intervals):
        bench.propose(*[b"x"] * entries)
        bench.tick(HEARTBEAT_TICKS)
        for voter in bench.voters[1:]:
            bench.accept(voter, bench.core.last_index)


def loaded_leader(voters: tuple[str, ...] = THREE) -> Bench:
    bench = leader(voters=voters, limits=LIMITS)
    run_intervals(bench, LIMITS.busy_intervals, LIMITS.busy_entries)
    return bench


def recipients(bench: Bench) -> set[str]:
    """Proposes a command, and returns the followers that get it immediately."""
    bench.propose(b"x")
    return {message.recipient for message in bench.sent}


def test_light_load_and_short_bursts_go_to_every_follower_immediately() -> None:
    bench = leader(limits=LIMITS)
    run_intervals(bench, 10, entries=1)
    run_intervals(bench, LIMITS.busy_intervals - 1, entries=4)
    assert recipients(bench) == {"b", "c"}


def test_sustained_load_goes_to_the_fastest_majority_immediately() -> None:
    assert recipients(loaded_leader()) == {"b"}
    assert recipients(loaded_leader(FIVE)) == {"b", "c"}


def test_one_entry_in_each_interval_is_sustained_load_by_default() -> None:
    bench = leader(limits=CoreLimits())
    run_intervals(bench, CoreLimits().busy_intervals, entries=1)
    assert recipients(bench) == {"b"}


def test_a_spare_follower_that_asks_for_a_read_index_gets_its_batch_immediately() -> None:
    bench = loaded_leader()
    assert recipients(bench) == {"b"}
    bench.accept("b", bench.core.last_index)
    bench.receive("c", ReadIndexRequest(1, request_id=7))
    [batch] = bench.sent_to("c", AppendEntriesRequest)
    assert batch.entries[-1].index == batch.leader_commit == bench.core.commit_index
    assert recipients(bench) == {"b"}


def test_a_spare_follower_gets_entries_reads_and_the_commit_index_in_one_message() -> None:
    bench = loaded_leader()
    for _ in range(3):
        assert recipients(bench) == {"b"}
        bench.accept("b", bench.core.last_index)
    read_id = bench.core.request_read()
    bench.drain()
    assert bench.sent_to("c", AppendEntriesRequest) == []
    bench.tick(HEARTBEAT_TICKS)
    [batch] = bench.sent_to("c", AppendEntriesRequest)
    assert (len(batch.entries), batch.leader_commit, batch.read_id) == (3, bench.core.last_index, read_id)


def test_a_spare_follower_replaces_a_silent_one_at_the_next_heartbeat() -> None:
    bench = loaded_leader()
    bench.propose(b"x", b"y")
    bench.tick(HEARTBEAT_TICKS)
    [batch] = bench.sent_to("c", AppendEntriesRequest)
    bench.accept("c", batch.entries[-1].index)
    assert bench.core.commit_index == bench.core.last_index
    assert recipients(bench) == {"c"}


def test_batching_ends_when_the_load_does() -> None:
    bench = loaded_leader()
    run_intervals(bench, 50, entries=2)
    run_intervals(bench, LIMITS.busy_intervals + 1, entries=0)
    assert recipients(bench) == {"b", "c"}


def test_a_batch_larger_than_the_flow_control_window_is_completed_without_another_heartbeat() -> None:
    bench = loaded_leader()
    bench.propose(*[b"x"] * 9)
    bench.tick(HEARTBEAT_TICKS)
    first, _ = bench.sent_to("c", AppendEntriesRequest)
    bench.accept("b", bench.core.last_index)
    bench.accept("c", first.entries[-1].index)
    [rest] = bench.sent_to("c", AppendEntriesRequest)
    assert rest.entries[-1].index == bench.core.last_index


def test_compaction_keeps_the_next_batch() -> None:
    bench = loaded_leader()
    bench.propose(b"x", b"y")
    bench.accept("b", bench.core.last_index)
    bench.core.compact(bench.core.last_index)
    bench.tick(HEARTBEAT_TICKS)
    [batch] = bench.sent_to("c", AppendEntriesRequest)
    assert [entry.data for entry in batch.entries] == [b"x", b"y"]


def test_a_transfer_to_a_spare_follower_does_not_wait_for_a_heartbeat() -> None:
    bench = loaded_leader()
    bench.propose(b"x")
    bench.core.transfer_leadership("c")
    bench.drain()
    [batch] = bench.sent_to("c", AppendEntriesRequest)
    bench.accept("c", batch.entries[-1].index)
    assert bench.sent_to("c", TimeoutNowRequest)
