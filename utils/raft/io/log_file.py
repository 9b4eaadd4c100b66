"""One log file: a header, one frame for each record, and zero padding that later frames overwrite.

The padding is preallocated a megabyte at a time. So most writes leave the file size unchanged, which makes fdatasync
cheaper, and a full disk is detected before any part of a frame is written. Some padding always remains, so a file that
ends without any was cut.
"""

import contextlib
import errno
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from utils.raft.core.messages import LogBase
from utils.raft.errors import LogDamagedError
from utils.raft.io.files import File, Files
from utils.raft.io.frames import Scan, encode_frame, read_header, scan

# Version 2 added `FileHeader.base`, for compacted logs.
VERSION = 2
SPACE_BYTES = 1024 * 1024
HEADER_BYTES_MAX = 64 * 1024
_FULL = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})


class StorageFullError(Exception):
    """The disk is full. Nothing was written, and the caller may try again."""


class FileHeader(msgspec.Struct, frozen=True):
    """The first frame of every log file. It names the cluster and node, so that no node uses another node's log."""

    version: int
    cluster_id: str
    node_id: str
    first_sequence: int
    # If set, this file starts a new log that follows the entry `base`. If None, the file continues the previous one.
    base: LogBase | None = None


class LogFile:
    """All methods block. After an OSError the file's content is unknown, so the process must exit."""

    def __init__(self, file: File, path: Path, *, end: int, size: int, sequence: int, space_bytes: int) -> None:
        self.path = path
        self.sequence = sequence
        self._file = file
        self._end = end
        self._size = size
        self._space_bytes = space_bytes

    @property
    def bytes_used(self) -> int:
        return self._end

    @property
    def has_padding(self) -> bool:
        return self._end < self._size

    @classmethod
    def create(
        cls,
        files: Files,
        path: Path,
        header: FileHeader,
        payloads: Sequence[bytes] = (),
        *,
        space_bytes: int = SPACE_BYTES,
    ) -> "LogFile":
        """Creates a log file with these records atomically, by renaming a temporary file. Raises StorageFullError."""
        temporary = path.with_suffix(".new")
        with full_disk(path):
            opened = files.create(temporary)
        try:
            file = cls(opened, path, end=0, size=0, sequence=header.first_sequence, space_bytes=space_bytes)
            # Sequence numbers count records only, so the header's frame always uses 0.
            frames = [encode_frame(0, msgspec.msgpack.encode(header))]
            frames += [encode_frame(file.sequence + offset, payload) for offset, payload in enumerate(payloads)]
            file._write(b"".join(frames))
            file.sequence += len(payloads)
            with full_disk(path):
                files.rename(temporary, path)
            files.sync_directory(path.parent)
        except BaseException:
            opened.close()
            raise
        return file

    @classmethod
    def open(
        cls, files: Files, path: Path, *, is_last: bool, space_bytes: int = SPACE_BYTES, truncates: bool = True
    ) -> tuple["LogFile", FileHeader, Scan]:
        """Opens and reads a file. If it is the log's last file, truncates a torn record at its end.

        Without `truncates`, the torn record stays as evidence, and the caller must not append to the file.
        Raises LogDamagedError, FormatTooNewError.
        """
        opened = files.open(path)
        try:
            data = read_file(files, path)
            header, start = header_of(path, data)
            found = scan(str(path), data, start, header.first_sequence)
            sequence = header.first_sequence + len(found.frames)
            file = cls(opened, path, end=found.end, size=len(data), sequence=sequence, space_bytes=space_bytes)
            if found.torn_bytes and not is_last:
                raise LogDamagedError(str(path), found.end, "its last record is broken, and another file follows")
            if found.torn_bytes and truncates:
                opened.truncate(found.end)
                file._size = found.end
            # Sync the file, because the previous process may have crashed between its last write and the fsync.
            opened.sync()
        except BaseException:
            opened.close()
            raise
        return file, header, found

    def append(self, payload: bytes) -> None:
        """The record is durable when this returns. Raises StorageFullError and OSError."""
        self._write(encode_frame(self.sequence, payload))
        self.sequence += 1

    def close(self) -> None:
        self._file.close()

    def _write(self, frame: bytes) -> None:
        with full_disk(self.path):
            self._make_space(len(frame))
            self._file.write(frame, self._end)
        self._file.sync_data()
        self._end += len(frame)

    def _make_space(self, needed: int) -> None:
        if self._end + needed < self._size:
            return
        size = self._end + needed + self._space_bytes
        self._file.write(bytes(size - self._size), self._size)
        self._size = size


def read_file(files: Files, path: Path, bytes_max: int = -1) -> bytes:
    """Raises LogDamagedError for a bad sector, and OSError for any other failure."""
    try:
        return files.read(path, bytes_max)
    except OSError as error:
        if error.errno == errno.EIO:
            raise LogDamagedError(str(path), 0, f"it cannot be read: {error.strerror}") from error
        raise


def header_of(path: Path, data: bytes) -> tuple[FileHeader, int]:
    """Returns the header and the position after it. Raises LogDamagedError, FormatTooNewError."""
    return read_header(path, data, FileHeader, what="a Raft log", known=VERSION)


@contextlib.contextmanager
def full_disk(path: Path) -> Iterator[None]:
    """Turns the errors of a full disk into StorageFullError."""
    try:
        yield
    except OSError as error:
        if error.errno in _FULL:
            raise StorageFullError(f"{path} cannot be written: {error.strerror}") from error
        raise
