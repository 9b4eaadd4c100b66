"""Tests the exit reasons and repair commands that the launcher shows to an operator."""

import json
import traceback
from pathlib import Path

from bookstore.launcher.exit_reason import problem_of
from bookstore.launcher.system import ProcessSpec, environment_now
from utils.config import ConfigError
from utils.raft.errors import LogDamagedError

DAMAGE = LogDamagedError("/shop/x/log-1.raft", 141, "record 2 is broken")


def node(folder: Path, name: str = "db-node2", peers: str = "127.0.0.1:15066") -> ProcessSpec:
    return ProcessSpec(name, (), {"DATA_DIR": str(folder / name)}, 1, "grpc", peers)


def logged(error: Exception) -> str:
    lines = ["Traceback (most recent call last):\n", *traceback.format_exception_only(error)]
    return "an earlier line\n" + json.dumps({"event": "the service ended", "exception": "".join(lines)}) + "\n"


def test_damaged_data_are_copied_from_the_other_nodes(tmp_path: Path) -> None:
    damage, move, replace = problem_of(node(tmp_path), logged(DAMAGE)).splitlines()
    assert "db-node2 cannot start: /shop/x/log-1.raft is damaged at byte 141 (record 2 is broken)." in damage
    assert move.strip() == f"mv {tmp_path}/db-node2 {tmp_path}/db-node2.damaged"
    assert replace.endswith("cluster replace db_node db-node2")


def test_damaged_data_without_a_copy_need_a_backup(tmp_path: Path) -> None:
    assert "backup" in problem_of(node(tmp_path, "payment-service", peers=""), logged(DAMAGE))


def test_any_other_reason_is_quoted(tmp_path: Path) -> None:
    error = ConfigError("no port")
    assert problem_of(node(tmp_path), logged(error)) == "db-node2 exited: ConfigError: no port"
    assert problem_of(node(tmp_path), "LOG: a\nFATAL: b\n") == "db-node2 exited: FATAL: b"
    assert problem_of(node(tmp_path), "") == ""


def test_a_node_joins_as_a_new_member_after_its_damaged_data_is_moved_aside(tmp_path: Path) -> None:
    assert "RAFT_JOIN" not in environment_now(node(tmp_path))
    (tmp_path / "db-node2.damaged").mkdir()
    assert environment_now(node(tmp_path))["RAFT_JOIN"] == "127.0.0.1:15066"
