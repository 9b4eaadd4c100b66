"""Watches the disk of a participant that runs as one process. No other node can take over from it.

| the disk | the orders | who is told |
|---|---|---|
| is slow | are slow | `status` |
| hangs, or is full | wait | `status` |
| fails, or loses the journal | wait while the process exits and restarts | the log, and `status` while it is down |
"""

import asyncio
import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from utils.raft.io.failure import DISK_FAILED, end_process
from utils.rpc.errors import ResourceExhausted

_HUNG_S: Final = 5.0
# Any disk has a slow write now and then, so only a series is reported.
_SLOW_S: Final = 0.25
_SLOW_WRITES_MIN: Final = 5
_FILE_CHECK_INTERVAL_S: Final = 1.0


class JournalHealth:
    def __init__(self) -> None:
        self._busy_since: float | None = None
        self._slow_writes = 0
        self._is_full = False

    @contextlib.contextmanager
    def timed(self) -> Iterator[None]:
        """Wraps each transaction. They run one at a time."""
        self._busy_since = asyncio.get_running_loop().time()
        try:
            yield
        except ResourceExhausted:
            self._is_full = True
            raise
        finally:
            self._busy_since = None

    def has_written(self) -> None:
        """Call this at the end of `timed`, unless the transaction has only read, which says nothing about the disk."""
        self._is_full = False
        self._slow_writes = self._slow_writes + 1 if self._busy_s() >= _SLOW_S else 0

    def problem(self) -> str:
        """Continues a sentence that begins with the process's name, or is empty."""
        if self._busy_s() >= _HUNG_S:
            return "has a disk that hangs, so orders wait. Check the disk."
        if self._is_full:
            return "has a full disk, so orders wait. Free some space."
        if self._slow_writes >= _SLOW_WRITES_MIN:
            return f"has a slow disk: each of its latest writes took at least {_SLOW_S:g} s."
        return ""

    def _busy_s(self) -> float:
        return 0.0 if self._busy_since is None else asyncio.get_running_loop().time() - self._busy_since


async def exit_when_deleted(journal: Path) -> None:
    """Writes to a deleted file still succeed, so only a look at the directory shows that they are lost."""
    while True:
        await asyncio.sleep(_FILE_CHECK_INTERVAL_S)
        try:
            await asyncio.to_thread(journal.stat)
        except OSError as error:
            end_process(DISK_FAILED, "the journal cannot be written", error)
