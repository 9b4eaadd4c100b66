"""Judges the disk of Raft's log or of a participant's journal by how its writes go.

| the disk | a Raft node | a participant that runs as one process |
|---|---|---|
| is slow | continues, stops its election timer during a write, and tells its leader that it is alive | is slow |
| hangs, or is full | acts as if it were stopped until the write completes, so another node leads | lets orders wait |
| fails, or loses the file | exits, and recovers from its peers when it restarts | exits |
"""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Final

# Any disk has a slow write now and then, so only a series is reported.
SLOW_WRITE_S: Final = 0.25
_SLOW_WRITES_MIN: Final = 5
CHECK_PAUSE_S: Final = 1.0


class DiskWatcher:
    """What a process knows about its disk. The writer sets `is_full`, and calls `write_completed`."""

    def __init__(self, waited_s: Callable[[], float], *, hung_after_s: float) -> None:
        """`waited_s` returns how long the write in progress has taken, or 0."""
        self._waited_s = waited_s
        self.hung_after_s = hung_after_s
        self.is_full = False
        self._slow_writes = 0

    def write_completed(self) -> None:
        """Call this while `waited_s` still returns the write's duration."""
        self.is_full = False
        self._slow_writes = self._slow_writes + 1 if self._waited_s() >= SLOW_WRITE_S else 0

    @property
    def is_slow(self) -> bool:
        return self._slow_writes >= _SLOW_WRITES_MIN

    @property
    def is_hung(self) -> bool:
        return self._waited_s() >= self.hung_after_s

    @property
    def is_unusable(self) -> bool:
        return self.is_full or self.is_hung

    async def until_file_is_lost(self, check_exists: Callable[[], object]) -> OSError:
        """Calls `check_exists` once a second, and returns its first error.

        Writes to a deleted file still succeed, so only a look at the directory shows that they are lost. That look may
        hang, so it needs a thread. The thread keeps its own time, which saves the event loop two wake-ups per check.
        """
        stopped = threading.Event()
        lost: Future[OSError] = Future()
        # A running future cannot be cancelled, so the thread can always set its result.
        lost.set_running_or_notify_cancel()

        def watch() -> None:
            try:
                while not stopped.wait(CHECK_PAUSE_S):
                    check_exists()
            except OSError as error:
                lost.set_result(error)

        threading.Thread(target=watch, name="disk-watcher", daemon=True).start()
        try:
            return await asyncio.wrap_future(lost)
        finally:
            stopped.set()
