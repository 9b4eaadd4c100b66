"""Collects log lines, so that they are formatted and written in batches.

A process runs slowly just after it wakes, so a line that is written alone costs about twenty times as much as a line
in a batch.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from queue import SimpleQueue
from typing import Final, Generic, TypeVar

_Line = TypeVar("_Line")

DELAY_S: Final = 0.25
# At this many lines, `add` writes the batch itself, so it blocks while the output is blocked. That bounds the memory,
# except that each thread can still add one library line every DELAY_S.
LINES_MAX: Final = 1_000


class LogBuffer(Generic[_Line]):
    """A thread-safe queue of lines. Passes them to `write` in order, at most DELAY_S after they were added."""

    def __init__(self, write: Callable[[Sequence[_Line]], None]) -> None:
        self._write = write
        self._lines: deque[_Line] = deque()
        # Unlike an Event, this wakes the writer without a lock that `add_from_library` would have to wait for.
        self._wake_ups: SimpleQueue[bool] = SimpleQueue()
        # The lock is reentrant, because `write` may call a library that logs.
        self._writing = threading.RLock()
        threading.Thread(target=self._run, name="log", daemon=True).start()

    def add(self, line: _Line) -> None:
        self._append(line)
        if len(self._lines) >= LINES_MAX:
            self.flush()

    def add_from_library(self, line: _Line) -> None:
        """Writes the line immediately, unless another thread is still writing after DELAY_S.

        Waiting longer could deadlock. A library may log while it holds a lock, as gRPC does, and a garbage collection
        in the writing thread may run a finalizer that needs that lock.
        """
        self._append(line)
        if self._writing.acquire(timeout=DELAY_S):
            try:
                self.flush()
            finally:
                self._writing.release()

    def flush(self) -> None:
        with self._writing:
            if lines := [self._lines.popleft() for _ in range(len(self._lines))]:
                self._write(lines)

    def _append(self, line: _Line) -> None:
        self._lines.append(line)
        if self._wake_ups.empty():
            self._wake_ups.put(True)

    def _run(self) -> None:
        while self._wake_ups.get():
            time.sleep(DELAY_S)
            self.flush()
