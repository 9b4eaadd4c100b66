"""Tests the exit reasons and repair commands that the launcher shows to an operator."""

import json
import traceback
from pathlib import Path

import pytest

from bookstore.launcher.exit_reason import problem_of
from bookstore.launcher.system import ProcessSpec
from utils.config import ConfigError
from utils.observe import log_text
from utils.raft.errors import LogDamagedError
from utils.two_phase_commit.io.journal import JournalDamagedError

DAMAGE = LogDamagedError("/shop/x/log-1.raft", 141, "record 2 is broken")
NOISE = "Error in sys.excepthook:\n\nOriginal exception was:\n"


def node(folder: Path, name: str = "db-node2", peers: str = "127.0.0.1:15066") -> ProcessSpec:
    return ProcessSpec(name, (), {"DATA_DIR": str(folder / name)}, 1, "grpc", peers)


def logged(error: Exception, event: str = "the service ended", level: str = "error") -> str:
    lines = ["Traceback (most recent call last):\n", *traceback.format_exception_only(error)]
    return "an earlier line\n" + json.dumps({"event": event, "exception": "".join(lines), "level": level}) + "\n"


@pytest.mark.parametrize("fatal", [{"event": "the service exited with an error"}, {"level": "critical"}])
def test_lines_from_the_shutdown_do_not_hide_the_reason(tmp_path: Path, fatal: dict[str, str]) -> None:
    output = logged(DAMAGE, **fatal) + logged(OSError("a task was destroyed")) + NOISE
    assert problem_of(node(tmp_path), output) == f"db-node2 exited: LogDamagedError: {DAMAGE}"


@pytest.mark.parametrize("fatal", [{"event": "the service exited with an error"}, {"level": "critical"}])
def test_the_reason_is_found_in_a_text_log(tmp_path: Path, fatal: dict[str, str]) -> None:
    entry = {"event": "stopped", "level": "error", "node_id": "db-node2", "timestamp": "2026-03-01T09:30:24.543102Z"}
    exception = f"Traceback (most recent call last):\n  File 1\nutils.raft.errors.LogDamagedError: {DAMAGE}"
    output = log_text.render(entry | fatal | {"exception": exception}) + log_text.render(entry) + NOISE
    assert problem_of(node(tmp_path), output) == f"db-node2 exited: LogDamagedError: {DAMAGE}"


def test_a_damaged_journal_is_moved_to_an_unused_name(tmp_path: Path) -> None:
    for name in ("payment-service", "payment-service.damaged-1"):
        (tmp_path / name).mkdir()
    error = JournalDamagedError(Path("payment.sqlite"), "in main\nPage 9 is bad")
    problem = problem_of(node(tmp_path, "payment-service"), logged(error))
    assert "payment.sqlite is damaged (in main Page 9 is bad)." in problem
    assert f"`mv {tmp_path}/payment-service {tmp_path}/payment-service.damaged-2`" in problem


def test_postgresql_is_started_empty_only_if_its_files_are_damaged(tmp_path: Path) -> None:
    spec = ProcessSpec("postgres", ("postgres", "-D", str(tmp_path)), {}, 1, "postgres")
    damaged = problem_of(spec, "FATAL:  incorrect checksum in control file\nLOG:  database system is shut down\n")
    assert damaged.startswith("postgres exited: incorrect checksum in control file.")
    assert f"down && mv {tmp_path} {tmp_path}.damaged-1 && " in damaged
    full = 'PANIC:  could not write to file "global/pg_control": No space left on device'
    assert problem_of(spec, full) == f"postgres exited: {full}"


def test_any_other_reason_is_quoted(tmp_path: Path) -> None:
    error = ConfigError("no port")
    assert problem_of(node(tmp_path), logged(error)) == "db-node2 exited: ConfigError: no port"
    assert problem_of(node(tmp_path), "LOG: a\nFATAL: b\n" + NOISE) == "db-node2 exited: FATAL: b"
    assert problem_of(node(tmp_path), "") == ""
