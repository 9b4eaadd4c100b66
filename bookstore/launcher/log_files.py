"""Reads the processes' log files, in either format, while they grow and are rotated."""

from pathlib import Path
from typing import Any

import msgspec

from utils.observe import log_text


def parse(entry: str) -> dict[str, Any]:
    """Returns the fields of one item of `log_text.split_entries`. Other output, as from `print`, has none."""
    try:
        return msgspec.json.decode(entry, type=dict[str, Any])
    except msgspec.DecodeError:
        return log_text.parse(entry)


def older_part(log: Path) -> Path:
    """Returns the file into which rotation moves the beginning of a log."""
    return log.with_suffix(".log.1")


class LogTail:
    """A position in one log file, which need not exist yet."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._position = 0

    def skip_to_end(self) -> None:
        self._position = _size(self.path)

    def read(self) -> str:
        """Returns the complete lines that were added since the last call."""
        size = _size(self.path)
        if size == self._position:
            return ""
        moved = b""
        if size < self._position:
            older = older_part(self.path)
            moved = _read_from(self._position, older)
            rest = self._position - _size(older)
            # The rest is too large if the log was not rotated, but emptied or deleted.
            self._position = rest if 0 < rest <= size else 0
        added = _read_from(self._position, self.path)
        complete = added[: added.rfind(b"\n") + 1]
        self._position += len(complete)
        return (moved + complete).decode(errors="replace")


def _size(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:
        return 0


def _read_from(position: int, path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            file.seek(position)
            return file.read()
    except FileNotFoundError:
        return b""
