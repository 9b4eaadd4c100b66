"""The applier saves snapshots, and lets the core compact the log only afterwards."""

import asyncio
import errno
import threading
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from unittest import mock

import pytest

from tests.support.journal import Journal
from tests.unit.raft.io.disks import HeldStorage, break_call, entry, storage_in
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import RaftSnapshot
from utils.raft.errors import ProposalRefusedError, SnapshotFailedError
from utils.raft.io.applier import Applier
from utils.raft.io.proposals import Proposals
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.io.storage import Storage


class Harness:
    """An applier with a mock core. A snapshot is due every 20 entries."""

    def __init__(self, storage: Storage) -> None:
        # Records the argument of each call to the core's `compact` or `provide_snapshot`.
        self.core_calls: asyncio.Queue[int | RaftSnapshot] = asyncio.Queue()
        core = mock.Mock(compact=self.core_calls.put_nowait, provide_snapshot=self.core_calls.put_nowait)
        tell: Callable[[Callable[[RaftCore], None]], None] = lambda call: call(core)  # noqa: E731
        schedule = SnapshotSchedule(entries=20, log_bytes=2**20)
        self.machine = Journal()
        self.applier = Applier(self.machine, Proposals(), storage, schedule, tell)

    def apply(self, count: int) -> None:
        last_applied = self.applier.last_applied.index
        self.applier.apply([entry(last_applied + number, data=bytes(100)) for number in range(1, count + 1)])

    def is_saving(self) -> bool:
        return self.applier.saving is not None


@pytest.fixture
async def harness(held: HeldStorage) -> AsyncIterator[Harness]:
    harness = Harness(held)
    yield harness
    held.let.release(5)
    await harness.applier.stop()


async def test_one_snapshot_at_a_time_is_saved_and_then_the_log_may_be_compacted(
    harness: Harness, held: HeldStorage
) -> None:
    harness.apply(19)
    assert not harness.is_saving()
    harness.apply(1)
    assert harness.is_saving()
    # A second snapshot becomes due while the first is being saved. The applier postpones it until the first entry that
    # is applied after the save.
    harness.apply(30)
    held.let.release()
    assert await harness.core_calls.get() == 18
    assert (harness.applier.snapshot_index, held.snapshot.last_included_index) == (20, 20)
    await asyncio.sleep(0)
    assert not harness.is_saving()
    harness.apply(1)
    held.let.release()
    assert await harness.core_calls.get() == 49
    assert held.snapshot.last_included_index == 51
    harness.applier.provide_snapshot()
    assert await harness.core_calls.get() == held.snapshot


async def test_a_stopped_applier_does_not_call_the_core(harness: Harness, held: HeldStorage) -> None:
    harness.apply(20)
    held.let.release()
    await harness.applier.stop()
    assert harness.core_calls.empty()


async def test_a_full_disk_keeps_the_log_and_the_snapshot_is_retried(harness: Harness, held: HeldStorage) -> None:
    held.is_full = True
    harness.apply(20)
    held.let.release(2)
    with pytest.raises(ProposalRefusedError, match="no space for a snapshot"):
        await harness.applier.save_snapshot()
    assert harness.core_calls.empty()
    held.is_full = False
    held.let.release()
    assert await harness.applier.save_snapshot() == 20
    assert await harness.core_calls.get() == 18


@pytest.mark.parametrize(("call", "number"), [("fsync", errno.EIO), ("fsync", errno.ENOSPC), ("pwrite", errno.EIO)])
async def test_a_failed_snapshot_write_or_sync_exits_the_process_before_the_log_is_compacted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, exits: "asyncio.Queue[tuple[int, str]]", call: str, number: int
) -> None:
    storage = storage_in(tmp_path)
    storage.open()
    harness = Harness(storage)
    break_call(monkeypatch, call, number)
    harness.apply(20)
    assert await exits.get() == (74, "a snapshot cannot be written or read")
    await harness.applier.stop()
    assert harness.core_calls.empty()
    assert storage.read_snapshot() == RaftSnapshot()


def _raise_key_error(*_: object) -> None:
    raise KeyError


@pytest.mark.parametrize(
    ("method", "bug", "cause"),
    [
        ("snapshot", lambda: "text", "TypeError"),
        ("snapshot", _raise_key_error, "KeyError"),
        ("capture", lambda: _raise_key_error, "KeyError"),
        ("check_snapshot", _raise_key_error, "KeyError"),
    ],
)
async def test_a_snapshot_that_fails_keeps_the_log_and_is_reported_until_a_later_one_succeeds(
    harness: Harness, held: HeldStorage, method: str, bug: Callable[..., object], cause: str
) -> None:
    harness.machine.dry_run = harness.machine.check_snapshot = lambda _: None
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(harness.machine, method, bug, raising=False)
        harness.apply(20)
        with pytest.raises(SnapshotFailedError, match=cause):
            await harness.applier.save_snapshot()
    assert harness.core_calls.empty()
    assert f"cannot take a snapshot, because of an unexpected {cause}" in harness.applier.snapshots.problem()
    harness.apply(20)
    held.let.release()
    assert await harness.core_calls.get() == 38
    assert not harness.applier.snapshots.problem()


async def test_a_capturing_machine_is_encoded_in_a_thread_while_entries_are_applied(tmp_path: Path) -> None:
    may_encode = threading.Event()

    def capture() -> Callable[[], bytes]:
        data = harness.machine.snapshot()
        return lambda: data if may_encode.wait(30) else b"the event loop was blocked"

    storage = storage_in(tmp_path)
    storage.open()
    harness = Harness(storage)
    harness.machine.capture = capture
    harness.apply(20)
    captured = harness.machine.snapshot()
    await asyncio.sleep(0)
    harness.apply(5)
    may_encode.set()
    await harness.core_calls.get()
    await harness.applier.stop()
    snapshot = storage.read_snapshot()
    storage.close()
    assert (snapshot.last_included_index, snapshot.data) == (20, captured)
