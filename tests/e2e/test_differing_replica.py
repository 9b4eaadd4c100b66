"""The audit finds a wrong price in one node's snapshot, and the runbook's remedy repairs the node."""

import os
import signal
from pathlib import Path

import pytest
from msgspec.structs import replace

from bookstore.testing.running import RunningSystem
from db_node.database_machine import DatabaseMachine
from tests.support.command import bookstore, output_of
from tests.support.shop import WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.db_client.keys import PRICE_PREFIX
from utils.raft.io.files import OsFiles
from utils.raft.io.snapshot_file import read_snapshot, write_snapshot
from utils.runtime.version import VERSION

# Not in CI: it starts a shop of its own, for a rare condition.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(600)]

NODE = "db-node2"
ALL_COMPARED = "their peers: 9."


def plant_a_price(directory: Path) -> None:
    path = max(directory.glob("raft/snapshot-*.raft"))
    _, snapshot = read_snapshot(OsFiles(), path)
    machine = DatabaseMachine()
    machine.restore(snapshot.data)
    stored = machine.keyspace.stored
    key = next(key for key in stored if key.startswith(PRICE_PREFIX))
    stored[key] = replace(stored[key], value=100)
    write_snapshot(OsFiles(), path, replace(snapshot, data=machine.snapshot()), cluster_id="db_node", node_id=NODE)


def test_the_audit_names_a_node_with_a_wrong_price_until_its_data_is_moved_aside(tmp_path: Path) -> None:
    def wait_for_restart(restarts: int) -> None:
        eventually(lambda: system.state.process(NODE).restarts == restarts, "the node has exited", 60)
        eventually(lambda: ALL_COMPARED in bookstore(tmp_path, "audit").stdout, "the node has caught up", 120)

    with RunningSystem(tmp_path, WITHOUT_MODEL) as system:
        status = output_of(tmp_path, "status")
        assert status.count(f" {VERSION}") == len(system.state.processes) - len(["postgres"])
        assert "The code has changed" not in status
        assert ALL_COMPARED in output_of(tmp_path, "audit")

        output_of(tmp_path, "cluster", "snapshot", "db_node")
        plant_a_price(tmp_path / NODE)
        os.kill(system.pid(NODE), signal.SIGTERM)
        wait_for_restart(1)
        report = output_of(tmp_path, "audit", status=1)
        assert f"{NODE} differs from db-node1 and db-node3" in report
        assert report.endswith("Mismatches: 1.\n")

        pid = system.pid(NODE)
        (tmp_path / NODE).rename(tmp_path / f"{NODE}.damaged")
        os.kill(pid, signal.SIGTERM)
        wait_for_restart(2)
        assert ALL_COMPARED in output_of(tmp_path, "audit")
