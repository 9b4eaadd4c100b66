"""Group commit: Readies queue up during one write and its fsync, and the next write takes them all.

The fsync runs in a thread. With an idle disk it would be cheaper to run it on the event loop, because the thread switch
costs as much as the fsync itself (0.3 ms). But when three nodes share a disk, an fsync takes up to 16 ms, and blocking
the loop for that long would delay heartbeats.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from utils.observe import metrics
from utils.observe.logging import get_logger
from utils.raft.core.ready import Ready
from utils.raft.io.disk_thread import DiskThread
from utils.raft.io.failure import DISK_FAILED, INVARIANT_BROKEN, end_process
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.storage import Storage
from utils.rpc.outbox import Outbox
from utils.runtime.retries import Backoff, retry
from utils.runtime.tasks import Tasks

log = get_logger()

_WHILE_FULL = Backoff(first_s=0.5, longest_s=0.5, jitter=0)


class LogWriter:
    """A queue of Readies, and the task that makes them durable in order."""

    def __init__(
        self, storage: Storage, written: Callable[[Sequence[Ready]], None], full: Callable[[bool], None]
    ) -> None:
        """The writer calls `written(readies)` as soon as those Readies are durable, in the order they were queued.

        The writer calls `full(True)` when the disk fills up, and `full(False)` when there is space again.
        """
        self._storage = storage
        self._written = written
        self._full = full
        self._outbox: Outbox[Ready] = Outbox()
        self._writing = False
        self._thread = DiskThread("raft-log")
        self._tasks = Tasks()
        self._is_full = False

    @property
    def is_idle(self) -> bool:
        return not self._writing and not len(self._outbox)

    def start(self) -> None:
        self._tasks.start(self._run())

    def put(self, ready: Ready) -> None:
        if ready.needs_disk or not self.is_idle:
            self._outbox.put(ready)
        else:
            self._written((ready,))

    async def stop(self) -> None:
        """Waits for the write in progress, and discards the queued Readies."""
        await self._tasks.close()
        await asyncio.to_thread(self._thread.shutdown)

    async def _run(self) -> None:
        try:
            while True:
                readies = await self._outbox.take()
                self._writing = True
                for group in _groups(readies):
                    await self._write(group)
                    self._written(group)
                self._writing = False
        except Exception as error:  # noqa: BLE001 _do handles all disk errors, so any error here is a bug
            end_process(INVARIANT_BROKEN, "the log writer cannot continue", error)

    async def _write(self, group: Sequence[Ready]) -> None:
        """Writes the entries of all Readies in `group` as one record.

        Only the first Ready may contain a snapshot or a compaction.
        """
        first = group[0]
        hard_state = next((ready.hard_state for ready in reversed(group) if ready.hard_state), None)
        entries = [entry for ready in group for entry in ready.entries]
        if first.snapshot is not None:
            await self._do(self._storage.save_snapshot, first.snapshot)
        if first.compaction is not None:
            kept = (*first.compaction.entries, *entries)
            await self._do(self._storage.begin_log, first.compaction.base, hard_state, kept)
        elif hard_state is not None or entries:
            await self._do(self._storage.append, hard_state, entries)

    async def _do(self, write: Callable[..., None], *arguments: object) -> None:
        loop = asyncio.get_running_loop()
        began_at = loop.time()
        in_thread = partial(loop.run_in_executor, self._thread, write, *arguments)
        try:
            await retry(in_thread, on=StorageFullError, backoff=_WHILE_FULL, on_failure=self._on_full)
        except Exception as error:  # noqa: BLE001 the state of the disk is unknown after any error
            end_process(DISK_FAILED, "the log cannot be written", error)
        if self._is_full:
            self._is_full = False
            log.info("the disk has space again")
            self._full(False)
        metrics.record("bookstore.log.write.duration", loop.time() - began_at)

    def _on_full(self, error: StorageFullError, _failures: int) -> None:
        if not self._is_full:
            self._is_full = True
            log.warning("the disk is full, and this node is unavailable until there is space", why=str(error))
            self._full(True)


def _groups(readies: Sequence[Ready]) -> Iterator[list[Ready]]:
    """Splits the Readies into groups for writing. A Ready with a compaction always starts a new group."""
    group: list[Ready] = []
    for ready in readies:
        if ready.compaction is not None and group:
            yield group
            group = []
        group.append(ready)
    yield group
