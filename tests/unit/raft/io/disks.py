"""Helpers for tests of a node's storage."""

import contextlib
import fcntl
import os
import resource
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from unittest import mock

import pytest

from tests.unit.raft.io.memory import MemoryStorage
from utils.raft.core.messages import LogEntry, LogEntryKind, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.io.storage import FileStorage, StoredState
from utils.runtime import portability


def storage_in(
    directory: Path, *, node_id: str = "node_1", cluster_id: str = "c", file_bytes_max: int = 2**26
) -> FileStorage:
    return FileStorage(directory, cluster_id=cluster_id, node_id=node_id, file_bytes_max=file_bytes_max)


def reopened(directory: Path) -> StoredState:
    storage = storage_in(directory)
    state = storage.open()
    storage.close()
    return state


def entry(index: int, term: int = 1, data: bytes = b"data") -> LogEntry:
    return LogEntry(index, term, LogEntryKind.COMMAND, data)


def entries(first: int, last: int) -> list[LogEntry]:
    return [entry(index) for index in range(first, last + 1)]


def flip_bit(path: Path, position: int) -> None:
    data = bytearray(path.read_bytes())
    data[position] ^= 4
    path.write_bytes(data)


@contextlib.contextmanager
def files_up_to(bytes_max: int) -> Iterator[None]:
    """Simulates a full disk by limiting the size of the files that this process writes."""
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (bytes_max, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)


def break_call(monkeypatch: pytest.MonkeyPatch, call: str, number: int) -> None:
    """Makes the `os` function named `call` fail with the errno `number`.

    For a sync function on macOS, it patches `fcntl` instead, because syncs use `fcntl` there.
    """
    module, name = (fcntl, "fcntl") if call.endswith("sync") and not portability.is_linux() else (os, call)
    monkeypatch.setattr(module, name, mock.Mock(side_effect=OSError(number, "injected disk error")))


class HeldStorage(MemoryStorage):
    """Each write blocks until the test releases the semaphore `let`."""

    def __init__(self) -> None:
        super().__init__()
        self.writes: list[tuple[HardState | None, list[int]]] = []
        self.begun = threading.Semaphore(0)
        self.let = threading.Semaphore(0)

    def append(self, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        self._wait()
        self.writes.append((hard_state, [entry.index for entry in entries]))
        super().append(hard_state, entries)

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        self._wait()
        super().save_snapshot(snapshot)

    def _wait(self) -> None:
        self.begun.release()
        self.let.acquire()
