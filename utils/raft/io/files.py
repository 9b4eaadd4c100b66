"""The file system interface of Raft storage. Simulations use an implementation that loses unsynced data."""

import fcntl
import os
from pathlib import Path
from typing import Protocol

from utils.observe.counters import count
from utils.runtime import portability
from utils.storage import durable_files


class File(Protocol):
    """An open file. All methods block."""

    def write(self, data: bytes, position: int) -> None:
        """Writes all of `data` at byte `position`, without a sync."""

    def truncate(self, size: int) -> None:
        """Sets the file's size, without a sync."""

    def sync(self) -> None:
        """Makes the file's content and size durable. To make its name durable, call `Files.sync_directory`."""

    def sync_data(self) -> None:
        """Like `sync`, but skips metadata that reads do not need, such as timestamps (fdatasync)."""

    def close(self) -> None: ...


class Files(Protocol):
    """Every call may raise OSError."""

    def make_directory(self, path: Path) -> None:
        """Creates the directory and any missing parents, and makes them durable."""

    def lock(self, path: Path) -> File:
        """Locks the file until it is closed or the process exits. Raises BlockingIOError if it is already locked."""

    def glob(self, directory: Path, pattern: str) -> list[Path]:
        """Returns the matching files, sorted by name."""

    def read(self, path: Path, bytes_max: int = -1) -> bytes:
        """Reads the file, or at most `bytes_max` bytes of it. On Linux, the read bypasses the page cache."""

    def create(self, path: Path) -> File:
        """Creates the file, or truncates an existing one."""

    def open(self, path: Path) -> File: ...

    def rename(self, path: Path, new_path: Path) -> None: ...

    def remove(self, path: Path) -> None: ...

    def sync_directory(self, path: Path) -> None:
        """Makes the directory's entries durable: created, renamed and removed files."""


class OsFile:
    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def write(self, data: bytes, position: int) -> None:
        view = memoryview(data)
        while view:
            written = os.pwrite(self._descriptor, view, position)
            view, position = view[written:], position + written

    def truncate(self, size: int) -> None:
        os.ftruncate(self._descriptor, size)

    def sync(self) -> None:
        count("disk.syncs")
        portability.sync(self._descriptor)

    def sync_data(self) -> None:
        count("disk.syncs")
        portability.sync_data(self._descriptor)

    def close(self) -> None:
        os.close(self._descriptor)


class OsFiles:
    def make_directory(self, path: Path) -> None:
        if not path.parent.exists():
            self.make_directory(path.parent)
        path.mkdir(exist_ok=True)
        self.sync_directory(path.parent)

    def lock(self, path: Path) -> File:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(descriptor)
            raise
        return OsFile(descriptor)

    def glob(self, directory: Path, pattern: str) -> list[Path]:
        return sorted(directory.glob(pattern))

    def read(self, path: Path, bytes_max: int = -1) -> bytes:
        with path.open("rb") as file:
            # After a failed fsync, the page cache may hold data that never reached the disk.
            portability.sync(file.fileno())
            portability.drop_page_cache(file.fileno())
            return file.read(bytes_max)

    def create(self, path: Path) -> File:
        return OsFile(os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600))

    def open(self, path: Path) -> File:
        return OsFile(os.open(path, os.O_RDWR | os.O_CLOEXEC))

    def rename(self, path: Path, new_path: Path) -> None:
        path.rename(new_path)

    def remove(self, path: Path) -> None:
        path.unlink()

    def sync_directory(self, path: Path) -> None:
        durable_files.sync_directory(path)
