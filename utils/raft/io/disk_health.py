"""Judges a node's disk by how long the log's writes take.

| the disk | the node |
|---|---|
| is slow | continues. While it waits, its election timer stands still, and it tells its leader that it is alive. |
| hangs, or is full | acts as if it were stopped, so that another node leads. It continues when the write completes. |
| fails, or loses the log | exits, and recovers from its peers when it restarts. |
"""

import asyncio
from typing import Final

from utils.raft.io.failure import DISK_FAILED, end_process
from utils.raft.io.storage import FileStorage

# A shorter wait than this fits between a heartbeat and the election timeout.
_DELAY_TICKS: Final = 2
_HUNG_ELECTION_TIMEOUTS: Final = 10
# Any disk has a slow write now and then, so only a series is reported.
_SLOW_WRITE_S: Final = 0.25
_SLOW_WRITES_MIN: Final = 5
_FILE_CHECK_INTERVAL_S: Final = 1.0


class DiskHealth:
    """What a node knows about its disk. It counts ticks, so a pause of the process is not blamed on the disk."""

    def __init__(self, tick_s: float, election_ticks: int) -> None:
        self._tick_s = tick_s
        self._hung_ticks = _HUNG_ELECTION_TIMEOUTS * election_ticks
        self._ticks_waited = 0
        self._slow_writes = 0
        self.is_full = False

    def waited_a_tick(self) -> None:
        self._ticks_waited += 1

    def write_completed(self) -> None:
        was_slow = self._ticks_waited * self._tick_s >= _SLOW_WRITE_S
        self._slow_writes = self._slow_writes + 1 if was_slow else 0
        self._ticks_waited = 0

    @property
    def is_delayed(self) -> bool:
        """True while the write in progress holds back the node's messages noticeably."""
        return self._ticks_waited > _DELAY_TICKS

    @property
    def is_hung(self) -> bool:
        return self._ticks_waited >= self._hung_ticks

    @property
    def is_unusable(self) -> bool:
        return self.is_full or self.is_hung

    @property
    def problem(self) -> str:
        """Completes the sentence "The disk ...", or is empty."""
        if self.is_full:
            return "is full"
        if self.is_hung:
            return f"hangs: a write has not completed in {self._hung_ticks * self._tick_s:g} s"
        if self._slow_writes >= _SLOW_WRITES_MIN:
            return f"is slow: each of its latest writes took at least {_SLOW_WRITE_S:g} s"
        return ""


async def exit_when_log_is_deleted(storage: FileStorage) -> None:
    """Writes to a deleted file still succeed, so only a look at the directory shows that they are lost."""
    while True:
        await asyncio.sleep(_FILE_CHECK_INTERVAL_S)
        try:
            await asyncio.to_thread(storage.check_log_exists)
        except OSError as error:
            end_process(DISK_FAILED, "the log cannot be written", error)
