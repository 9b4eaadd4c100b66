"""Tests the help text of `python -m bookstore`, and that its error messages tell the user what to do."""

import argparse
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from bookstore.cli import hints
from bookstore.cli.status import _status
from bookstore.launcher import state, system
from bookstore.launcher.environment import with_own, without_others
from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.system import PORTS, free_ports, ports_in_use, processes, secret, usual_ports
from tests.support.command import bookstore
from utils.cluster.topology import HOST, PAYMENT, ProcessState
from utils.pb import generate


def test_help_names_the_commands(tmp_path: Path) -> None:
    outcome = bookstore(tmp_path, "--help")
    assert outcome.returncode == 0
    for command in ("up", "down", "status", "reset"):
        assert command in outcome.stdout


def test_if_nothing_runs_the_message_has_the_command_that_starts_it(tmp_path: Path) -> None:
    assert bookstore(tmp_path, "down").returncode == 0
    outcomes = [bookstore(tmp_path, "status"), bookstore(tmp_path, "db", "status")]
    assert [outcome.returncode for outcome in outcomes] == [1, 1]
    (hint,) = {outcome.stderr.split("`")[1] for outcome in outcomes}
    assert f"{tmp_path} up" in hint
    assert subprocess.run(f"{hint} --help", shell=True, capture_output=True, timeout=60, check=False).returncode == 0
    assert hints.command(Path(".data").resolve(), "up") == "make up"


def test_the_command_that_starts_a_bookstore_again_keeps_its_election_by_bully(tmp_path: Path) -> None:
    (tmp_path / "order_executor_1").mkdir()
    for election, prefix in (("raft", ""), ("bully", "EXECUTOR_ELECTION=bully ")):
        (tmp_path / "order_executor_1/election").write_text(f"{election}\n")
        assert hints.command(tmp_path, "up") == f"{prefix}{hints.PROGRAM} --data-dir {tmp_path} up"
        assert hints.command(tmp_path, "reset").startswith(hints.PROGRAM)


def test_reset_deletes_the_data(tmp_path: Path) -> None:
    directory = tmp_path / "data"
    secret(directory, "fraud_key")
    (directory / state.LOCK_FILE).touch()
    assert bookstore(directory, "reset").returncode == 0
    assert not directory.exists()


def test_reset_spares_a_folder_without_a_bookstore(tmp_path: Path) -> None:
    (tmp_path / "thesis.txt").touch()
    assert "There is no bookstore" in bookstore(tmp_path, "reset").stdout
    assert (tmp_path / "thesis.txt").exists()


def test_a_data_folder_that_cannot_be_used_is_named(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.touch()
    outcome = bookstore(file, "up")
    assert outcome.returncode == 1
    assert outcome.stderr.startswith(f"{file}: File exists: ")
    assert "--data-dir" in outcome.stderr


def test_a_second_system_in_the_same_directory_is_refused(tmp_path: Path) -> None:
    held = state.lock(tmp_path)
    assert held is not None
    with held:
        outcome = bookstore(tmp_path, "up", "--free-ports")
    assert outcome.returncode == 1
    assert "already runs" in outcome.stderr


def test_status_says_what_is_wrong(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    node = ProcessState(PAYMENT, reserve_ports(1)[0], None, healthy=False, restarts=4, problem="Its data are damaged.")
    monkeypatch.setattr(system, "DISK_BYTES_FULL", sys.maxsize)
    held = state.lock(tmp_path)
    assert held is not None
    with held:
        state.write_state(tmp_path, state.SystemState(os.getpid(), ready=True, page="", processes=(node,)))
        _status(tmp_path, argparse.Namespace())
    output = capsys.readouterr().out
    assert "\nIts data are damaged.\n" in output
    assert f"The disk with {tmp_path} is full" in output


def test_down_stops_a_bookstore_that_ctrl_z_has_paused(tmp_path: Path) -> None:
    held = state.lock(tmp_path)
    assert held is not None
    with held, subprocess.Popen(["sleep", "60"]) as bookstore:
        state.write_state(tmp_path, state.SystemState(bookstore.pid, ready=True, page="", processes=()))
        bookstore.send_signal(signal.SIGSTOP)
        with subprocess.Popen([sys.executable, "-m", "bookstore", "--data-dir", str(tmp_path), "down"]):
            assert bookstore.wait(30) == -signal.SIGTERM


@pytest.mark.parametrize("buffering", ["", "1"])
def test_a_closed_pipe_prints_no_error(tmp_path: Path, buffering: str) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(tmp_path), "down"]
    environment = {**os.environ, "PYTHONUNBUFFERED": buffering}
    outcome = subprocess.run(command, stdout=writer, stderr=subprocess.PIPE, timeout=60, check=False, env=environment)
    os.close(writer)
    assert outcome.stderr == b""


def test_a_port_in_use_is_named() -> None:
    with socket.socket() as listener:
        listener.bind((HOST, 0))
        listener.listen()
        port = listener.getsockname()[1]
        assert ports_in_use({"orchestrator": port, "frontend": free_ports()["frontend"]}) == {"orchestrator": port}


@pytest.mark.parametrize("count", ["0", "6", "three", "-1"])
def test_a_wrong_number_of_nodes_is_refused(tmp_path: Path, count: str) -> None:
    outcome = bookstore(tmp_path, "up", "--free-ports", CLUSTER_NODES=count)
    assert outcome.returncode == 1
    assert "CLUSTER_NODES must be from 1 to 5" in outcome.stderr


@pytest.mark.parametrize("made_before", ["with this file", "without it"])
def test_the_number_of_nodes_cannot_change_later(tmp_path: Path, made_before: str) -> None:
    (tmp_path / "db-node1").mkdir()
    (tmp_path / "db-node1/engine").write_text("raft")
    if made_before == "with this file":
        (tmp_path / "cluster_nodes").write_text("3")
    outcome = bookstore(tmp_path, "up", "--free-ports", CLUSTER_NODES="1")
    assert outcome.returncode == 1
    assert "have 3 nodes each, not CLUSTER_NODES=1" in outcome.stderr


@pytest.mark.parametrize(
    ("settings", "why"),
    [
        ('{"nobody": {"LEVEL": "1"}}', "has settings of nobody"),
        ('{"payment-service": {"LEVEL": 1}}', "cannot be read"),
        (None, "cannot be read"),
    ],
)
def test_wrong_process_settings_are_refused(tmp_path: Path, settings: str | None, why: str) -> None:
    file = tmp_path / "settings.json"
    if settings is not None:
        file.write_text(settings)
    outcome = bookstore(tmp_path, "up", "--free-ports", "--process-settings", str(file))
    assert outcome.returncode == 1
    assert why in outcome.stderr


def test_process_settings_reach_only_their_process(tmp_path: Path) -> None:
    specs = processes(tmp_path, PORTS, "", {"payment-service": {"LEVEL": "1"}})
    assert [spec.name for spec in specs if "LEVEL" in spec.environment] == ["payment-service"]


def test_settings_for_other_programs_are_removed() -> None:
    person = {"PGHOST": "db", "PYTHONPATH": "/x", "GOOGLE_GEMINI_BASE_URL": "y", "HOME": "/me", "https_proxy": "z"}
    assert without_others(person) == {"HOME": "/me", "https_proxy": "z"}
    assert with_own({"PORT": "1", "PORT_FILE": "/f", "HOME": "/me"}, {"PORT": "2"}) == {"HOME": "/me", "PORT": "2"}


def test_ports_are_different_and_stay_the_same_in_larger_clusters() -> None:
    five = usual_ports(5)
    assert len(set(five.values())) == len(five) == len(PORTS) + 6
    assert PORTS.items() < five.items()


def test_free_ports_are_different_and_below_the_ephemeral_range() -> None:
    ports = free_ports()
    assert ports.keys() == PORTS.keys()
    assert len(set(ports.values())) == len(ports)
    assert all(1024 < port < 32768 for port in ports.values())


def test_a_secret_is_created_once_and_only_its_owner_can_read_it(tmp_path: Path) -> None:
    first = secret(tmp_path, "key")
    assert secret(tmp_path, "key") == first
    assert len(first) == 64
    assert (tmp_path / "secrets" / "key").stat().st_mode & 0o077 == 0


def test_stale_protobuf_code_is_reported(tmp_path: Path) -> None:
    generate.generate(tmp_path)
    assert generate.stale_files(tmp_path) == []
    (tmp_path / "utils/pb/payment_pb2.py").write_text("# another version")
    assert generate.stale_files(tmp_path) == ["payment_pb2.py"]
