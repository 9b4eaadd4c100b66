"""Applies committed entries to a node's state machine, and saves snapshots."""

import asyncio
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.raft.core.core import RaftCore
from utils.raft.core.founding import founding_id_in
from utils.raft.core.messages import LogBase, LogEntry, LogEntryKind, RaftSnapshot
from utils.raft.errors import ProposalRefusedError, RaftError, SnapshotFailedError
from utils.raft.io.failure import DISK_FAILED, end_process
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.proposals import Proposals
from utils.raft.io.snapshot_taker import SnapshotTaker
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.io.storage import Storage
from utils.raft.state_machine import StateMachine
from utils.runtime.tasks import Tasks

log = get_logger()

_T = TypeVar("_T")


class Applier:
    """Encodes, writes and reads snapshots in a thread, so as not to block replication. Saves never overlap."""

    def __init__(
        self,
        machine: StateMachine,
        proposals: Proposals,
        storage: Storage,
        schedule: SnapshotSchedule,
        tell: Callable[[Callable[[RaftCore], None]], None],
    ) -> None:
        """`tell` schedules a call to the core: see `Owner.tell`."""
        self._machine = machine
        self._proposals = proposals
        self._storage = storage
        self._schedule = schedule
        self._tell = tell
        self.last_applied = LogBase()
        # The encoded configuration as of `last_applied`, or empty if there is no CONFIGURATION entry up to that index.
        self._configuration = b""
        self._founding_id = 0
        # The last index that the newest durable snapshot covers.
        self.snapshot_index = 0
        self.snapshots = SnapshotTaker(machine)
        # The task that is saving a snapshot. Its result is the reason why it could not, or None.
        self.saving: asyncio.Task[RaftError | None] | None = None
        self._tasks = Tasks()
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="raft-snapshot")

    def restore(self, snapshot: RaftSnapshot) -> None:
        """Restores the state machine from `snapshot`. Leaves the state unchanged if the snapshot covers no entries."""
        self.last_applied = LogBase(snapshot.last_included_index, snapshot.last_included_term)
        self._configuration = snapshot.configuration
        self._founding_id = snapshot.founding_id
        if self.last_applied.index:
            self._machine.restore(snapshot.data)
            self.snapshot_index = self.last_applied.index
            self._schedule.restored(len(snapshot.data))
            self._proposals.skipped_to(self.last_applied.index)

    def apply(self, entries: Sequence[LogEntry]) -> None:
        """Applies the entries and resolves their proposals. Takes a snapshot if one is due."""
        count("raft.entries_applied", len(entries))
        for entry in entries:
            assert entry.index == self.last_applied.index + 1, f"{entry.index} came after {self.last_applied}"
            result = self._machine.apply(entry.index, entry.data) if entry.kind is LogEntryKind.COMMAND else None
            if entry.kind is LogEntryKind.CONFIGURATION:
                self._configuration = entry.data
            if entry.index == 1:
                self._founding_id = founding_id_in(entry)
            self.last_applied = LogBase(entry.index, entry.term)
            self._schedule.applied(len(entry.data))
            self._proposals.committed(entry.index, entry.term, result)
        if self._schedule.is_due and self.saving is None:
            self._take_snapshot()

    async def save_snapshot(self) -> int:
        """Waits until a durable snapshot covers all entries applied so far, and returns its last index.

        Raises ProposalRefusedError if the disk is full, and SnapshotFailedError.
        """
        index = self.last_applied.index
        while self.snapshot_index < index:
            if error := await asyncio.shield(self.saving or self._take_snapshot()):
                raise error
        return self.snapshot_index

    def provide_snapshot(self) -> None:
        """Reads the newest durable snapshot and gives it to the core."""
        self._tasks.start(self._read())

    async def stop(self) -> None:
        """Waits for any snapshot read or write in progress. The Raft core is not told the result."""
        await self._tasks.close()
        await asyncio.to_thread(self._thread.shutdown)

    def _take_snapshot(self) -> asyncio.Task[RaftError | None]:
        started = time.perf_counter()
        encode = self.snapshots.capture()
        paused_ms = round((time.perf_counter() - started) * 1_000, 1)
        base, configuration = self.last_applied, self._configuration
        self._schedule.started()
        compactable_index = base.index - self._schedule.kept_entries

        async def encode_and_save() -> RaftError | None:
            try:
                data = await self._in_thread(encode)
                log.info("this node has taken a snapshot", index=base.index, bytes=len(data), paused_ms=paused_ms)
                self._schedule.encoded(len(data))
                snapshot = RaftSnapshot(base.index, base.term, configuration, data, self._founding_id)
                await self._save(snapshot, compactable_index)
            except SnapshotFailedError as error:
                return error
            except StorageFullError as error:
                log.warning("there is no space for a snapshot", why=str(error))
                return ProposalRefusedError("there is no space for a snapshot")
            finally:
                self.saving = None
            return None

        self.saving = self._tasks.start(encode_and_save())
        return self.saving

    async def _save(self, snapshot: RaftSnapshot, compactable_index: int) -> None:
        await self._in_thread(self._storage.save_snapshot, snapshot)
        self.snapshot_index = max(self.snapshot_index, snapshot.last_included_index)
        self._tell(lambda core: core.compact(compactable_index))

    async def _read(self) -> None:
        snapshot = await self._in_thread(self._storage.read_snapshot)
        self._tell(lambda core: core.provide_snapshot(snapshot))

    async def _in_thread(self, action: Callable[..., _T], *arguments: object) -> _T:
        try:
            return await asyncio.get_running_loop().run_in_executor(self._thread, action, *arguments)
        except (StorageFullError, SnapshotFailedError):
            raise
        except Exception as error:  # noqa: BLE001 the state of the disk is unknown after any error
            end_process(DISK_FAILED, "a snapshot cannot be written or read", error)
