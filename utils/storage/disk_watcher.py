"""Judges the disk of Raft's log or of a participant's journal by how its writes go.

| the disk | a Raft node | a participant that runs as one process |
|---|---|---|
| is slow | continues, stops its election timer during a write, and tells its leader that it is alive | is slow |
| hangs, or is full | acts as if it were stopped until the write completes, so another node leads | lets orders wait |
| fails, or loses the file | exits, and recovers from its peers when it restarts | exits |
"""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Final

# Any disk has a slow write now and then, so only a series is reported.
SLOW_WRITE_S: Final = 0.25
_SLOW_WRITES_MIN: Final = 5
_CHECK_PAUSE_S: Final = 1.0
_IDLE_CHECK_PAUSE_S: Final = 10.0


class DiskWatcher:
    """What a process knows about its disk. The writer sets `is_full`, and calls `write_completed`."""

    def __init__(self, waited_s: Callable[[], float], *, hung_after_s: float) -> None:
        """`waited_s` returns how long the write in progress has taken, or 0."""
        self._waited_s = waited_s
        self.hung_after_s = hung_after_s
        self.is_full = False
        self._slow_writes = 0
        self._has_written = asyncio.Event()

    def write_completed(self) -> None:
        """Call this while `waited_s` still returns the write's duration."""
        self.is_full = False
        self._slow_writes = self._slow_writes + 1 if self._waited_s() >= SLOW_WRITE_S else 0
        self._has_written.set()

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
        """Returns the first error of `check_exists`, which runs in a thread.

        Writes to a deleted file still succeed, so only a look at the directory shows that they are lost. A check
        follows each write within a second. An idle process loses no writes, so it checks less often.
        """
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_IDLE_CHECK_PAUSE_S - _CHECK_PAUSE_S):
                    await self._has_written.wait()
            self._has_written.clear()
            try:
                await asyncio.to_thread(check_exists)
            except OSError as error:
                return error
            await asyncio.sleep(_CHECK_PAUSE_S)
