"""Writes the logs that a stopped local shop leaves in its data directory."""

import contextlib
import secrets
from pathlib import Path

from bookstore.launcher.state import LOCK_FILE
from db_node.database_machine import WriteAll, encode
from db_node.remembered_requests import RequestId
from utils.cluster.topology import cluster_of
from utils.raft.core.messages import LogEntry, LogEntryKind
from utils.raft.core.ready import HardState
from utils.raft.io.storage import FileStorage
from utils.settings import stored
from utils.settings.schema import ShopSettings, Stripe

LIVE = ShopSettings(name="Quay Books", stripe=Stripe())


def write_command(values: dict[str, int | str]) -> bytes:
    return encode(WriteAll(values, RequestId(secrets.token_hex(8), 1)))


def settings_command(settings: ShopSettings) -> bytes:
    return write_command(dict(stored.encode(settings)))


def write_log(data_directory: Path, node: str, *commands: bytes) -> None:
    entries = [LogEntry(index, 1, LogEntryKind.COMMAND, command) for index, command in enumerate(commands, 1)]
    storage = FileStorage(data_directory / node / "raft", cluster_id=cluster_of(node), node_id=node)
    with contextlib.closing(storage):
        storage.open()
        storage.append(HardState(1), entries)
    (data_directory / LOCK_FILE).touch()
