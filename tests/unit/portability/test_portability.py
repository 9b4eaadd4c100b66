"""Tests the macOS code paths with mocked system calls. See tests/e2e/test_macos.py for the end-to-end test."""

import errno
import fcntl
import os
import resource
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path
from unittest import mock

import pytest

from bookstore.launcher import postgres
from bookstore.launcher.postgres_programs import PostgresError
from tests.support.inside.macos import DARWIN, F_FULLFSYNC
from utils.runtime import portability
from utils.two_phase_commit.io.journal import Journal

DESCRIPTOR = 1_000_000


@pytest.fixture(autouse=True)
def macos(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(portability, "sys", DARWIN)


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> mock.Mock:
    calls = mock.Mock()
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", calls.fcntl)
    monkeypatch.setattr(os, "fsync", calls.fsync)
    return calls


@pytest.mark.parametrize("sync", [portability.sync, portability.sync_data])
def test_a_sync_flushes_the_cache_of_the_drive(calls: mock.Mock, sync: Callable[[int], None]) -> None:
    sync(DESCRIPTOR)
    assert calls.mock_calls == [mock.call.fcntl(DESCRIPTOR, F_FULLFSYNC)]


@pytest.mark.parametrize("number", [errno.ENOTSUP, errno.ENOTTY, errno.EINVAL])
def test_a_file_system_without_full_sync_gets_a_plain_one(calls: mock.Mock, number: int) -> None:
    calls.fcntl.side_effect = OSError(number, "not here")
    portability.sync(DESCRIPTOR)
    calls.fsync.assert_called_once_with(DESCRIPTOR)


@pytest.mark.parametrize("number", [errno.EIO, errno.ENOSPC])
def test_a_failed_sync_is_not_hidden_by_a_second_one(calls: mock.Mock, number: int) -> None:
    calls.fcntl.side_effect = OSError(number, "the disk says so")
    with pytest.raises(OSError, match="the disk says so"):
        portability.sync(DESCRIPTOR)
    calls.fsync.assert_not_called()


@pytest.mark.usefixtures("calls")
def test_sqlite_syncs_fully(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal", ())
    names = ("fullfsync", "checkpoint_fullfsync")
    values = [journal.database.execute(f"PRAGMA {name}").fetchone()[0] for name in names]
    journal.close()
    assert values == [1, 1]


@pytest.fixture
def initialised(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "postgres").mkdir()
    (tmp_path / "postgres" / "PG_VERSION").touch()
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets" / "postgres").write_text("password")
    (tmp_path / "postgres" / postgres._PASSWORD_HASH).write_text(postgres._hash("password"))
    monkeypatch.setattr(postgres, "programs", lambda _: Path())
    return tmp_path


def test_postgres_syncs_fully_and_has_a_locale(initialised: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 501)
    spec = postgres.prepare(initialised, 1)
    assert spec.command[0] == "postgres"
    assert "wal_sync_method=fsync_writethrough" in spec.command
    assert spec.environment["LC_ALL"] == "C"


def test_root_is_told_to_start_without_sudo(initialised: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    with pytest.raises(PostgresError, match="without sudo"):
        postgres.prepare(initialised, 1)


@pytest.mark.parametrize(
    ("soft", "hard", "wanted", "raised_to"),
    [
        (256, resource.RLIM_INFINITY, 1_024, [1_024]),
        (256, resource.RLIM_INFINITY, 100_000, [10_240]),
        (256, 500, 1_024, [500]),
        (2_048, resource.RLIM_INFINITY, 1_024, []),
    ],
)
def test_the_limit_of_open_files_is_raised_as_far_as_macos_allows(
    monkeypatch: pytest.MonkeyPatch, soft: int, hard: int, wanted: int, raised_to: list[int]
) -> None:
    limits: list[tuple[int, int]] = []
    monkeypatch.setattr(resource, "getrlimit", lambda _: (soft, hard))
    monkeypatch.setattr(resource, "setrlimit", lambda _, new: limits.append(new))
    portability.allow_open_files(wanted)
    assert limits == [(each, hard) for each in raised_to]


def test_a_server_lowers_a_higher_limit_of_open_files(monkeypatch: pytest.MonkeyPatch) -> None:
    limits: list[tuple[int, int]] = []
    monkeypatch.setattr(resource, "getrlimit", lambda _: (1_048_576, 1_048_576))
    monkeypatch.setattr(resource, "setrlimit", lambda _, new: limits.append(new))
    portability.limit_open_files(4_352)
    assert limits == [(4_352, 1_048_576)]


def test_a_child_survives_after_its_watchdog_is_stopped() -> None:
    with subprocess.Popen(["sleep", "60"]) as child:
        with portability.killed_if_orphaned(child.pid):
            pass
        child.terminate()
    assert child.returncode == -signal.SIGTERM
