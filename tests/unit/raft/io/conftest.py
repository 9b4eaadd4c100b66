"""Fixtures for file and in-memory storage, and for intercepting a node's process exit."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

import pytest

from tests.unit.raft.io.disks import HeldStorage, storage_in
from tests.unit.raft.io.memory import MemoryStorage
from utils.raft.io import applier, node, owner, writer
from utils.raft.io.storage import Storage


@pytest.fixture(params=["files", "memory"])
def storage(request: pytest.FixtureRequest, tmp_path: Path) -> Storage:
    return storage_in(tmp_path) if request.param == "files" else MemoryStorage()


@pytest.fixture
def held() -> Iterator[HeldStorage]:
    """Releases all blocked threads after the test, so that a failed test does not hang."""
    storage = HeldStorage()
    yield storage
    storage.begun.release(100)
    storage.let.release(100)


class ProcessExited(BaseException):
    """Raised in place of a process exit, so that the code after the exit does not run."""


@pytest.fixture
def exits(monkeypatch: pytest.MonkeyPatch) -> "asyncio.Queue[tuple[int, str]]":
    """Intercepts `end_process`, and returns a queue of the (exit status, message) of each call."""
    calls: asyncio.Queue[tuple[int, str]] = asyncio.Queue()

    def end_process(status: int, what: str, error: BaseException) -> NoReturn:
        calls.put_nowait((status, what))
        raise ProcessExited from error

    for module in (applier, node, owner, writer):
        monkeypatch.setattr(module, "end_process", end_process)
    return calls
