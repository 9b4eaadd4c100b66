"""A process that finds data in a newer format exits without changing it. The error names the file and the remedy."""

import asyncio
import os
import sqlite3
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from db_node.database_machine import COMMAND
from payment.journal_format import SCHEMA
from tests.support.etcd import etcd_members, needs_etcd
from tests.support.formats.samples import DATABASE_COMMANDS
from utils.etcd.client import EtcdClient
from utils.etcd.layout import Layout
from utils.pb import etcd_pb2 as pb
from utils.raft.core.messages import LogEntry, LogEntryKind
from utils.raft.core.ready import HardState
from utils.raft.io import log_file
from utils.raft.io.files import OsFiles
from utils.raft.io.log_file import FileHeader, LogFile
from utils.raft.io.storage import FileStorage

END_TIMEOUT_S = 60
LATER = b"\x7f"


def _storage(data_directory: Path) -> FileStorage:
    return FileStorage(data_directory / "raft", cluster_id="db_node", node_id="db-node1")


def a_later_log(data_directory: Path) -> str:
    directory = data_directory / "raft"
    directory.mkdir()
    path = directory / "log-0000000000000001.raft"
    LogFile.create(OsFiles(), path, FileHeader(log_file.VERSION + 1, "db_node", "db-node1", 1)).close()
    return f"{path}: a Raft log of format"


def a_later_command_in_the_log(data_directory: Path) -> str:
    commands = [COMMAND.encode(DATABASE_COMMANDS["Seed"]), LATER]
    storage = _storage(data_directory)
    storage.open()
    storage.append(HardState(1), [LogEntry(n, 1, LogEntryKind.COMMAND, data) for n, data in enumerate(commands, 1)])
    storage.close()
    return f"entry 2 or a snapshot in {data_directory}: a command of the database of format 127"


@pytest.mark.parametrize("prepare", [a_later_log, a_later_command_in_the_log])
def test_a_raft_node_refuses_data_of_a_later_version(tmp_path: Path, prepare: Callable[[Path], str]) -> None:
    message = prepare(tmp_path)
    (port,) = reserve_ports(1)
    settings = {
        "DB_NODE_ID": "db-node1",
        "DB_PORT": str(port),
        "DB_PEERS": f"db-node1=127.0.0.1:{port}",
        "DB_NODE_COUNT": "1",
    }
    process = _run("db_node", tmp_path, settings)
    assert message in process.stderr
    assert "start that one again" in process.stderr
    assert process.returncode in {2, 78}


@needs_etcd
async def test_a_node_refuses_an_etcd_where_a_later_version_has_written(tmp_path: Path) -> None:
    (port,) = reserve_ports(1)
    async with etcd_members(tmp_path, 1) as etcd:
        endpoints = tuple(etcd.endpoints.values())
        client = EtcdClient(endpoints)
        put = pb.PutRequest(key=b"/bookstore/v10/db_node/now/head", value=LATER)
        await client.txn(pb.TxnRequest(success=[pb.RequestOp(request_put=put)]), timeout_s=10)
        settings = {
            "STORE": "etcd",
            "ETCD_ENDPOINTS": ",".join(endpoints),
            "DB_NODE_ID": "db-node1",
            "DB_PORT": str(port),
            "DB_PEERS": f"db-node1=127.0.0.1:{port}",
            "DB_NODE_COUNT": "1",
        }
        process = await asyncio.to_thread(_run, "db_node", tmp_path, settings)
        assert "/bookstore/v10/db_node/now/head in etcd of format 10 cannot be read" in process.stderr
        assert process.returncode == 78
        nothing = Layout("db_node").view(await client.txn(Layout("db_node").look(1), timeout_s=10))
        assert (nothing.term, nothing.head) == (0, 0)
        await client.close()


def test_payment_refuses_a_journal_of_a_later_version(tmp_path: Path) -> None:
    path = tmp_path / "payment.sqlite"
    connection = sqlite3.connect(path)
    connection.execute(f"PRAGMA user_version = {len(SCHEMA) + 1}")
    connection.close()
    (port,) = reserve_ports(1)
    process = _run("payment", tmp_path, {"NODE_ID": "payment-service", "PORT": str(port)})
    assert process.returncode == 2
    assert f"data: {path}: the journal of format {len(SCHEMA) + 1} cannot be read" in process.stderr
    assert "Traceback" not in process.stderr


def _run(service: str, data_directory: Path, settings: dict[str, str]) -> "subprocess.CompletedProcess[str]":
    common = {"BIND_HOST": "127.0.0.1", "DATA_DIR": str(data_directory), "ORDER_EXECUTOR": "127.0.0.1:1"}
    return subprocess.run(
        [sys.executable, "-m", service],
        env={**os.environ, **common, **settings},
        capture_output=True,
        text=True,
        timeout=END_TIMEOUT_S,
        check=False,
    )
