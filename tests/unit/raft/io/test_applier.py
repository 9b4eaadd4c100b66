"""How the snapshots of a state machine get to the disk, and what the core is told then."""

import asyncio
import errno
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from unittest import mock

import pytest

from tests.support.journal import Journal
from tests.unit.raft.io.disks import HeldStorage, break_call, entry, storage_in
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import RaftSnapshot
from utils.raft.errors import ProposalRefusedError
from utils.raft.io.applier import Applier
from utils.raft.io.proposals import Proposals
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.io.storage import Storage


class Desk:
    """An applier for which a snapshot is due after 20 entries. The test plays the core."""

    def __init__(self, storage: Storage) -> None:
        # What the core was called with: compact(index) or bring_snapshot(snapshot).
        self.told: asyncio.Queue[int | RaftSnapshot] = asyncio.Queue()
        core = mock.Mock(compact=self.told.put_nowait, bring_snapshot=self.told.put_nowait)
        tell: Callable[[Callable[[RaftCore], None]], None] = lambda news: news(core)  # noqa: E731
        schedule = SnapshotSchedule(entries=20, log_bytes=2**20)
        self.machine = Journal()
        self.applier = Applier(self.machine, Proposals(), storage, schedule, tell)

    def apply(self, count: int) -> None:
        last_applied = self.applier.last_applied.index
        self.applier.apply([entry(last_applied + number, data=bytes(100)) for number in range(1, count + 1)])

    def is_saving(self) -> bool:
        return self.applier.saving is not None


@pytest.fixture
async def desk(held: HeldStorage) -> AsyncIterator[Desk]:
    desk = Desk(held)
    yield desk
    held.let.release(5)
    await desk.applier.stop()


async def test_one_snapshot_at_a_time_is_saved_and_then_the_log_may_be_compacted(desk: Desk, held: HeldStorage) -> None:
    desk.apply(19)
    assert not desk.is_saving()
    desk.apply(1)
    assert desk.is_saving()
    # Another one is due meanwhile. It is taken with the first entry after the other is saved.
    desk.apply(30)
    held.let.release()
    assert await desk.told.get() == 18
    assert (desk.applier.snapshot_index, held.snapshot.last_included_index) == (20, 20)
    await asyncio.sleep(0)
    assert not desk.is_saving()
    desk.apply(1)
    held.let.release()
    assert await desk.told.get() == 49
    assert held.snapshot.last_included_index == 51
    desk.applier.bring_snapshot()
    assert await desk.told.get() == held.snapshot


async def test_one_that_has_stopped_tells_nobody(desk: Desk, held: HeldStorage) -> None:
    desk.apply(20)
    held.let.release()
    await desk.applier.stop()
    assert desk.told.empty()


async def test_without_space_the_log_is_kept_and_it_is_tried_again_later(desk: Desk, held: HeldStorage) -> None:
    held.is_full = True
    desk.apply(20)
    held.let.release(2)
    with pytest.raises(ProposalRefusedError, match="no space for a snapshot"):
        await desk.applier.save_snapshot()
    assert desk.told.empty()
    held.is_full = False
    held.let.release()
    assert await desk.applier.save_snapshot() == 20
    assert await desk.told.get() == 18


@pytest.mark.parametrize(("call", "number"), [("fsync", errno.EIO), ("fsync", errno.ENOSPC), ("pwrite", errno.EIO)])
async def test_a_failed_write_or_sync_of_a_snapshot_ends_the_process_before_the_log_forgets_anything(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ended: "asyncio.Queue[tuple[int, str]]", call: str, number: int
) -> None:
    storage = storage_in(tmp_path)
    storage.open()
    desk = Desk(storage)
    break_call(monkeypatch, call, number)
    desk.apply(20)
    assert await ended.get() == (74, "a snapshot cannot be written or read")
    await desk.applier.stop()
    assert desk.told.empty()
    assert storage.read_snapshot() == RaftSnapshot()


async def test_a_state_that_is_not_bytes_is_not_blamed_on_the_disk(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(desk.machine, "snapshot", lambda: "text")
    with pytest.raises(TypeError, match="must return bytes, not str"):
        desk.apply(20)
    assert not desk.is_saving()
