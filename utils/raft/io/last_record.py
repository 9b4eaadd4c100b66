"""A file beside the log that says how many records the log has had, so that a shortened log is noticed.

The file is rewritten after each record is durable, and is synced only when a new log file begins. An order therefore
waits for no second fsync. After a power cut the number may be too low, but it is never too high.
"""

import contextlib
from pathlib import Path
from typing import Final

from utils.raft.errors import LogDamagedError
from utils.raft.io.files import Files
from utils.raft.io.frames import encode_frame, read_frame
from utils.raft.io.log_file import LogFile, StorageFullError, full_disk, read_file

_NAME: Final = "last-record"


class LastRecord:
    """The file is one empty frame. All methods block."""

    def __init__(self, files: Files, directory: Path) -> None:
        self._path = directory / _NAME
        content = b""
        if files.glob(directory, _NAME):
            with contextlib.suppress(LogDamagedError):
                content = read_file(files, self._path)
        frame = read_frame(content, 0)
        # The frame lies in one sector. A power cut may leave the file empty or zeroed, but cannot tear it.
        self.is_damaged = frame is None and any(content)
        # A lower bound for the log's next sequence number at startup. A restore and earlier versions write no file.
        self.next_sequence = 0 if frame is None else frame.sequence
        with full_disk(self._path):
            self._file = files.open(self._path) if content else files.create(self._path)
        files.sync_directory(directory)
        self._synced_for: LogFile | None = None

    def write(self, log_file: LogFile) -> None:
        # The record is already durable, so its caller must not be told that nothing was written.
        with contextlib.suppress(StorageFullError), full_disk(self._path):
            self._file.write(encode_frame(log_file.sequence, b""), 0)
            if log_file is not self._synced_for:
                self._file.sync_data()
                self._synced_for = log_file

    def close(self) -> None:
        self._file.close()
