"""An in-memory file system that can lose unsynced data in a power failure.

Each unsynced write survives completely, partly or not at all, independently of the others. Unsynced directory changes
(create, rename, remove) survive in order, up to a random point. A file of a few bytes lies in one sector, so a write to
it is not torn.
"""

import errno
import fnmatch
import random
from collections import Counter
from pathlib import Path

from tests.faults.simulation.loop import PowerCut

_SECTOR_BYTES = 32


class _Inode:
    """A file's contents: `seen` is what reads return (the page cache), and `durable` is what has been synced."""

    def __init__(self) -> None:
        self.seen = bytearray()
        self.durable = bytearray()
        self.unsynced: list[tuple[int, bytes]] = []

    def write(self, data: bytes, position: int) -> None:
        _write(self.seen, data, position)
        self.unsynced.append((position, data))

    def sync(self) -> None:
        for position, data in self.unsynced:
            _write(self.durable, data, position)
        self.unsynced.clear()

    def cut_power(self, rng: random.Random) -> None:
        for position, data in self.unsynced:
            survives = rng.random()
            if survives < 0.3:
                _write(self.durable, data, position)
            elif survives < 0.6 and len(self.seen) > _SECTOR_BYTES:
                first, last = sorted((rng.randint(0, len(data)), rng.randint(0, len(data))))
                _write(self.durable, data[first:last], position + first)
        self.unsynced.clear()
        self.seen = bytearray(self.durable)


class SimulatedFiles:
    """Implements `utils.raft.io.files.Files`. The files outlive the simulated process."""

    def __init__(self) -> None:
        self._seen: dict[str, _Inode] = {}
        self._durable: dict[str, _Inode] = {}
        # Unsynced directory changes. A rename is one atomic change.
        self._unsynced: list[dict[str, _Inode | None]] = []
        self._is_locked = False
        self.is_full = False
        # A full disk may still have room for a file's name, or may have run out of inodes too.
        self.refuses_new_names = False
        # A power failure is injected at the crash point `cuts_at`, and an I/O error at `fails_at`.
        self.cuts_at: str | None = None
        self.fails_at: str | None = None
        self.cuts: Counter[str] = Counter()

    def make_directory(self, path: Path) -> None:
        """A subdirectory is only a prefix of its files' names."""

    def lock(self, path: Path) -> "_Lock":
        if self._is_locked:
            raise BlockingIOError
        self._is_locked = True
        return _Lock(self, path)

    def glob(self, directory: Path, pattern: str) -> list[Path]:
        names = (name for name in sorted(self._seen) if "/" not in name)
        return [directory / name for name in names if fnmatch.fnmatchcase(name, pattern)]

    def read(self, path: Path, bytes_max: int = -1) -> bytes:
        data = bytes(self._seen[path.name].seen)
        return data if bytes_max < 0 else data[:bytes_max]

    def create(self, path: Path) -> "SimulatedFile":
        self.point(f"create {_kind(path)}")
        self._check_room_for_a_name()
        inode = _Inode()
        is_kept = path.parent.name.startswith("damaged-")
        self._change({f"{path.parent.name}/{path.name}" if is_kept else path.name: inode})
        return SimulatedFile(self, path, inode)

    def open(self, path: Path) -> "SimulatedFile":
        return SimulatedFile(self, path, self._seen[path.name])

    def rename(self, path: Path, new_path: Path) -> None:
        self.point(f"rename {_kind(path)}")
        self._check_room_for_a_name()
        self._change({new_path.name: self._seen[path.name], path.name: None})

    def remove(self, path: Path) -> None:
        self.point(f"remove {_kind(path)}")
        self._change({path.name: None})

    def sync_directory(self, path: Path) -> None:
        self.point("sync names")
        for change in self._unsynced:
            _rename(self._durable, change)
        self._unsynced.clear()

    def kill(self) -> None:
        """Simulates a process crash: the lock is released, and the page cache survives."""
        self._is_locked = False

    def cut_power(self, rng: random.Random) -> None:
        for change in self._unsynced[: rng.randint(0, len(self._unsynced))]:
            _rename(self._durable, change)
        self._unsynced.clear()
        for inode in self._durable.values():
            inode.cut_power(rng)
        self._seen = dict(self._durable)
        self._is_locked = False
        self.cuts_at = self.fails_at = None

    def copy(self) -> "SimulatedFiles":
        """Returns another disk with the same durable content."""
        copy = SimulatedFiles()
        for name, inode in self._durable.items():
            copied = copy._seen[name] = copy._durable[name] = _Inode()
            copied.seen, copied.durable = bytearray(inode.durable), bytearray(inode.durable)
        return copy

    def contents(self) -> dict[str, bytearray]:
        """Returns the contents of each file, keyed by name. Editing a returned buffer edits the file."""
        return {name: inode.seen for name, inode in self._seen.items()}

    def write_back(self) -> None:
        """Makes everything durable, as the kernel does some seconds after a write."""
        self._durable = dict(self._seen)
        self._unsynced.clear()
        for inode in self._seen.values():
            inode.sync()

    def replace(self, name: str, data: bytes | bytearray | None) -> None:
        """Changes a file behind its program's back, or deletes it if `data` is None. Call `write_back` first."""
        if data is None:
            del self._seen[name], self._durable[name]
        else:
            self._seen[name].seen, self._seen[name].durable = bytearray(data), bytearray(data)

    def point(self, label: str) -> None:
        """Raises PowerCut or OSError if a fault is scheduled for the crash point `label`."""
        if self.cuts_at == label:
            self.cuts[label] += 1
            raise PowerCut(label)
        if self.fails_at == label:
            raise OSError(errno.EIO, "Input/output error")

    def _check_room_for_a_name(self) -> None:
        if self.refuses_new_names:
            raise OSError(errno.ENOSPC, "No space left on device")

    def _change(self, change: dict[str, _Inode | None]) -> None:
        _rename(self._seen, change)
        self._unsynced.append(change)


class SimulatedFile:
    def __init__(self, files: SimulatedFiles, path: Path, inode: _Inode) -> None:
        self._files = files
        self._kind = _kind(path)
        self._inode = inode

    def write(self, data: bytes, position: int) -> None:
        self._files.point(f"write {self._kind}")
        if self._files.is_full and position + len(data) > len(self._inode.seen):
            raise OSError(errno.ENOSPC, "No space left on device")
        self._inode.write(data, position)

    def truncate(self, size: int) -> None:
        """Zeroes the file from offset `size` onwards. The storage layer treats zeros as the end of the file."""
        self._inode.write(bytes(len(self._inode.seen) - size), size)

    def sync(self) -> None:
        self._files.point(f"sync {self._kind}")
        self._inode.sync()

    sync_data = sync

    def close(self) -> None:
        """Closing a file does not sync it."""


class _Lock(SimulatedFile):
    def __init__(self, files: SimulatedFiles, path: Path) -> None:
        super().__init__(files, path, _Inode())

    def close(self) -> None:
        self._files.kill()


def _write(data: bytearray, written: bytes, position: int) -> None:
    if position > len(data):
        data.extend(bytes(position - len(data)))
    data[position : position + len(written)] = written


def _rename(names: dict[str, _Inode], change: dict[str, _Inode | None]) -> None:
    for name, inode in change.items():
        if inode is None:
            names.pop(name, None)
        else:
            names[name] = inode


def _kind(path: Path) -> str:
    """Returns the first word of the file's name, such as "log" or "snapshot"."""
    return path.name.partition("-")[0]
