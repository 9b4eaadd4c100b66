"""Reads the file to which all processes append their events (utils/observe/recording.py), and keeps it small."""

import contextlib
import os
from itertools import chain
from pathlib import Path
from typing import Final

from utils.observe.recording import BYTES_MAX

# The file is replaced at this size, long before the processes stop appending.
REPLACE_BYTES: Final = BYTES_MAX // 4
# A process may open the file just before it is replaced and write afterwards, so replaced files are still read.
_REPLACED_KEPT: Final = 2
# A reader gets this line where events may be missing. It is not valid JSON, just like a torn line.
GAP: Final = b"gap"


class _Part:
    """One generation of the file."""

    def __init__(self, path: Path) -> None:
        """Creates an empty file, and moves it to `path` atomically. Raises OSError."""
        partial = path.with_suffix(".partial")
        partial.unlink(missing_ok=True)
        self._descriptor = os.open(partial, os.O_RDONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            partial.replace(path)
        except OSError:
            self.close()
            raise
        self.size = 0
        self._unfinished = b""

    @property
    def is_deleted(self) -> bool:
        return os.fstat(self._descriptor).st_nlink == 0

    def read(self) -> list[bytes]:
        """Returns the new lines. A line that is still being written is left for the next call."""
        data = os.read(self._descriptor, max(0, os.fstat(self._descriptor).st_size - self.size))
        has_filled = self.size < BYTES_MAX <= self.size + len(data)
        self.size += len(data)
        *lines, self._unfinished = (self._unfinished + data).split(b"\n")
        return [*lines, GAP] if has_filled else lines

    def close(self) -> None:
        os.close(self._descriptor)


class RecordingFile:
    """The processes record from the first `read` until `close`."""

    def __init__(self, path: Path) -> None:
        """Deletes any file that a killed lab has left, which ends that recording."""
        self._path = path
        self._parts: list[_Part] = []
        self.close()

    def read(self) -> list[bytes]:
        """Returns the new lines in causal order. Creates the file if there is none, or retries with the next call."""
        # Read the newest part first. The causes of its events were written earlier, so they are in the older parts by
        # the time that those are read.
        batches = [part.read() for part in reversed(self._parts)]
        lines = list(chain.from_iterable(reversed(batches)))
        is_missing = not self._parts or self._parts[-1].is_deleted
        if is_missing or self._parts[-1].size >= REPLACE_BYTES:
            with contextlib.suppress(OSError):
                self._path.parent.mkdir(mode=0o700, exist_ok=True)
                self._parts.append(_Part(self._path))
                if is_missing and len(self._parts) > 1:
                    lines.append(GAP)
        if len(self._parts) > 1 + _REPLACED_KEPT:
            self._parts.pop(0).close()
        return lines

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._path.unlink()
        while self._parts:
            self._parts.pop().close()
