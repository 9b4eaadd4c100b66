"""Tests when a snapshot is due, and how many entries stay in the log afterwards."""

import pytest

from utils.raft.io.snapshots import LOG_MEMORY_BYTES_MAX, SnapshotSchedule


@pytest.fixture
def schedule() -> SnapshotSchedule:
    return SnapshotSchedule(entries=20, log_bytes=1_000)


def apply(schedule: SnapshotSchedule, count: int, size: int = 1) -> None:
    for _ in range(count):
        schedule.applied(size)


@pytest.mark.parametrize(("count", "size"), [(19, 1), (1, 999)])
def test_a_snapshot_is_due_at_the_entry_or_byte_threshold(schedule: SnapshotSchedule, count: int, size: int) -> None:
    apply(schedule, count, size)
    before = schedule.is_due
    apply(schedule, 1)
    assert (before, schedule.is_due) == (False, True)
    schedule.started()
    assert not schedule.is_due


def test_a_tenth_stays_in_the_log_for_followers_that_lag(schedule: SnapshotSchedule) -> None:
    apply(schedule, 30)
    assert schedule.kept_entries == 2
    # The entries kept after a snapshot are also limited by size, to a tenth of the byte threshold for snapshots.
    apply(schedule, 1, 100)
    assert schedule.kept_entries == 1
    apply(schedule, 20, 101)
    assert schedule.kept_entries == 0


def test_a_large_state_is_not_taken_again_before_the_log_has_grown_as_much(schedule: SnapshotSchedule) -> None:
    schedule.started()
    schedule.encoded(5_000)
    apply(schedule, 100, 49)
    before = schedule.is_due
    apply(schedule, 3, 49)
    assert (before, schedule.is_due) == (False, True)


def test_a_restore_resets_the_schedule_and_keeps_no_earlier_entries(
    schedule: SnapshotSchedule,
) -> None:
    apply(schedule, 19)
    schedule.restored(500)
    assert schedule.kept_entries == 0
    apply(schedule, 20)
    before = schedule.is_due
    apply(schedule, 480)
    assert (before, schedule.is_due) == (False, True)


def test_a_large_state_does_not_let_the_log_outgrow_its_memory(schedule: SnapshotSchedule) -> None:
    schedule.encoded(10 * LOG_MEMORY_BYTES_MAX)
    apply(schedule, 1, LOG_MEMORY_BYTES_MAX - 1_000)
    before = schedule.is_due
    apply(schedule, 10, 0)
    assert (before, schedule.is_due) == (False, True)
