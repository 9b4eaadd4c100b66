"""A host's disk. Raft's files are on the simulated file system, which loses unsynced writes in a power failure.

Marker files and payment's SQLite journal do not use Raft's file interface, so they are in a real temporary directory.
A power failure also undoes the commits that the journal has not asked SQLite to sync.
"""

import copy
import errno
import random
import shutil
import sqlite3
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.faults.simulation.disk import SimulatedFile, SimulatedFiles


class RaftFiles(SimulatedFiles):
    """Adds directories that can be deleted, and a disk on which every operation fails."""

    is_erroring = False

    def make_directory(self, path: Path) -> None:
        self.point("make directory")
        super().make_directory(path)
        path.mkdir(parents=True, exist_ok=True)

    def read(self, path: Path, bytes_max: int = -1) -> bytes:
        self._look_up(path)
        return super().read(path, bytes_max)

    def open(self, path: Path) -> SimulatedFile:
        self._look_up(path)
        return super().open(path)

    def create(self, path: Path) -> SimulatedFile:
        # This raises FileNotFoundError if the directory was deleted.
        path.parent.stat()
        return super().create(path)

    def point(self, label: str) -> None:
        if self.is_erroring:
            raise OSError(errno.EIO, "Input/output error")
        super().point(label)

    def _look_up(self, path: Path) -> None:
        self.point("look up")
        if path.name not in self.contents():
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", str(path))


@dataclass(frozen=True)
class DiskImage:
    raft_files: RaftFiles
    other_files: dict[Path, bytes]


class Disk:
    def __init__(self, directory: Path, rng: random.Random) -> None:
        self.directory = directory
        self.files = RaftFiles()
        self.extra_delay_s = 0.0
        # A process may exit only if its disk has had a fault.
        self.has_failed = False
        self.journals: list[sqlite3.Connection] = []
        # The other files as they were before the first unsynced commit, if there is one.
        self._synced: dict[Path, bytes] | None = None
        self._rng = rng
        self._is_hung = False
        self._blocked: list[Callable[[], None]] = []

    def delay_us(self) -> int:
        return self._rng.randint(100, 3_000) + round(self.extra_delay_s * 1e6)

    def when_responsive(self, operation: Callable[[], None]) -> None:
        if self._is_hung:
            self._blocked.append(operation)
        else:
            operation()

    def hang(self) -> None:
        self._is_hung = True

    def resume(self) -> None:
        self._is_hung = False
        while self._blocked:
            self._blocked.pop(0)()

    def release(self) -> None:
        """Releases the locks of a process that has ended."""
        self.files.kill()
        while self.journals:
            self.journals.pop().close()

    def before_commit(self, *, is_synced: bool) -> None:
        if is_synced:
            self._synced = None
        elif self._synced is None:
            self._synced = self._other_files()

    def cut_power(self) -> None:
        self.files.cut_power(self._rng)
        if self._synced is not None:
            # Closing a connection writes to its files.
            self.release()
            self._write_other_files(self._synced)
            self._synced = None

    def delete(self) -> None:
        """Deletes the data directory. A running process can still write to its open files."""
        self.has_failed = True
        self._synced = None
        self.files.write_back()
        for name in self.files.contents():
            self.files.replace(name, None)
        shutil.rmtree(self.directory, ignore_errors=True)

    def truncate(self) -> None:
        """Cuts every file to half its length."""
        self.files.write_back()
        for name, data in self.files.contents().items():
            # A log ends with preallocated zeros, whose loss would be no fault.
            self.files.replace(name, data[: len(data.rstrip(b"\0")) // 2])
        for path, content in self._other_files().items():
            path.write_bytes(content[: len(content) // 2])

    def image(self) -> DiskImage:
        return DiskImage(copy.deepcopy(self.files), self._other_files())

    def restore(self, image: DiskImage) -> None:
        """Replaces everything with the image. The process must be down."""
        self.delete()
        self.files = copy.deepcopy(image.raft_files)
        self.files.kill()
        self._write_other_files(image.other_files)

    def _write_other_files(self, contents: dict[Path, bytes]) -> None:
        for path, content in contents.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)

    def _other_files(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.directory.rglob("*") if path.is_file()}


class JournalConnection(sqlite3.Connection):
    """A real SQLite connection that has the simulated disk's errors, and never waits for the real disk."""

    def __init__(self, disk: Disk, path: Path, **options: Any) -> None:
        super().__init__(path, **options)
        self._disk = disk
        self._syncs_commits = True
        disk.journals.append(self)

    def execute(self, sql: str, *parameters: Any) -> sqlite3.Cursor:
        if self._disk.files.is_erroring:
            raise _sqlite_error(sqlite3.SQLITE_IOERR, "disk I/O error")
        if self._disk.files.is_full and sql.startswith("INSERT"):
            raise _sqlite_error(sqlite3.SQLITE_FULL, "database or disk is full")
        if sql.startswith("PRAGMA synchronous ="):
            # At lower levels, SQLite syncs its write-ahead log only at a checkpoint.
            self._syncs_commits = sql.endswith(("FULL", "EXTRA"))
            sql = "PRAGMA synchronous = OFF"
        if sql == "COMMIT":
            self._disk.before_commit(is_synced=self._syncs_commits)
        return super().execute(sql, *parameters)


def _sqlite_error(code: int, message: str) -> sqlite3.OperationalError:
    error = sqlite3.OperationalError(message)
    error.sqlite_errorcode = code
    return error
