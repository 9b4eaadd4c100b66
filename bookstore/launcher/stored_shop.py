"""Finds out whether a local shop is live, its name and its format level, without any of its processes.

The live marker usually says so. Without it, the logs of the database and the queue are replayed, because the shop may
come from an earlier release or from a backup, or its launcher may have been killed. Either store suffices.

| what happens | result |
|---|---|
| The shop is running. | Its files are read from a copy. |
| A node is behind, or its files are damaged or lost. | The node with the newest log is read. |
| The newest entries are not committed. | They count, which errs towards a live shop. |
| A store cannot be read, as while etcd is down. | It is left out. Its nodes report the cause when they run. |
| Only one of the data and this program has the shop. | The queue's log raises ForeignFormatError. |
| No store can be read. | The shop is live if its launcher has ever scheduled backups. |
"""

import contextlib
import io
import shutil
import tempfile
from pathlib import Path
from typing import Final

import msgspec

from bookstore.launcher import backups, etcd_keys, etcd_namespace
from bookstore.launcher.state import LIVE_MARKER
from bookstore.operation import extension
from db_node.database_machine import DatabaseMachine
from utils.cluster.topology import CLUSTER_NODES_MAX, nodes_of
from utils.config import ConfigError, from_environment
from utils.db_client.keys import IDENTITY_KEY
from utils.domain.shop_identity import ShopIdentity
from utils.etcd.client import EtcdClient
from utils.etcd.config import EtcdAccess
from utils.etcd.layout import Layout
from utils.etcd.replica import EtcdReplica
from utils.identity.permissions import DB_NODE, ORDER_QUEUE
from utils.raft.core.messages import LogEntryKind
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.io.storage import FileStorage, StoredState
from utils.raft.state_machine import StateMachine
from utils.settings import stored
from utils.settings.schema import ShopSettings
from utils.storage.format_levels import FLOOR_LEVEL
from utils.storage.formats import ForeignFormatError, FormatTooNewError

_QUEUE_MACHINE: Final = extension.installed().queue_machine


async def is_live(data_directory: Path) -> bool:
    """Raises ForeignFormatError if only the queue could say so, and this program cannot read its log."""
    # Release 1.5 has no live marker, but it schedules backups only for a live shop.
    if (data_directory / LIVE_MARKER).exists() or backups.file_name(data_directory):
        return True
    return await _database_is_live(data_directory) or await _queue_is_live(data_directory)


async def name(data_directory: Path) -> str:
    """Returns the default name if the settings are lost or cannot be read."""
    return _settings_in(await _database_values(data_directory)).name


async def is_below_floor(data_directory: Path) -> bool:
    """Whether the queue has data, and a start would raise its format level. Raises ForeignFormatError."""
    machine = _QUEUE_MACHINE()
    await _replay(data_directory, ORDER_QUEUE, machine)
    return machine.last_command != 0 and machine.active_level < FLOOR_LEVEL


async def _database_is_live(data_directory: Path) -> bool:
    values = await _database_values(data_directory)
    try:
        identity = msgspec.json.decode(str(values.get(IDENTITY_KEY, "")), type=ShopIdentity)
    except msgspec.DecodeError:
        identity = ShopIdentity()
    return identity.is_live or _settings_in(values).is_live


async def _queue_is_live(data_directory: Path) -> bool:
    machine = _QUEUE_MACHINE()
    await _replay(data_directory, ORDER_QUEUE, machine)
    return machine.is_live


async def _database_values(data_directory: Path) -> dict[str, int | str]:
    """Returns the settings and the shop's identity, by key."""
    machine = DatabaseMachine()
    await _replay(data_directory, DB_NODE, machine)
    keys = (stored.PREFIX, IDENTITY_KEY)
    return {key: each.value for key, each in machine.keyspace.stored.items() if key.startswith(keys)}


def _settings_in(values: dict[str, int | str]) -> ShopSettings:
    try:
        return stored.decode(values)
    except (FormatTooNewError, ValueError):
        return ShopSettings()


async def _replay(data_directory: Path, cluster: str, machine: StateMachine) -> None:
    """Applies as much of the cluster's log as possible. Raises ForeignFormatError."""
    try:
        # The log lines that a node would write, as about repairs, would mislead the owner here.
        with contextlib.redirect_stdout(io.StringIO()):
            if cluster in etcd_keys.clusters_on_etcd(data_directory):
                await _replay_etcd(data_directory, cluster, machine)
            else:
                _replay_raft(data_directory, cluster, machine)
    except ForeignFormatError:
        raise
    except Exception:  # noqa: BLE001 - `reset` is the way out after a student's change has broken a state machine
        return


async def _replay_etcd(data_directory: Path, cluster: str, machine: StateMachine) -> None:
    layout = Layout(cluster, etcd_namespace.namespace(data_directory))
    client = EtcdClient(etcd_keys.remembered_endpoints(data_directory), from_environment(EtcdAccess).etcd_credentials)
    try:
        replica = EtcdReplica(client, layout, machine, SnapshotSchedule(entries=0, log_bytes=0))
        view = await replica.look()
        while replica.last_applied < view.head:
            await replica.look()
    finally:
        await client.close()


def _replay_raft(data_directory: Path, cluster: str, machine: StateMachine) -> None:
    logs = (_read_copy(data_directory, cluster, node) for node in nodes_of(cluster, CLUSTER_NODES_MAX))
    newest = max(filter(None, logs), key=_last_position, default=None)
    if newest is None:
        return
    if snapshot_index := newest.snapshot.last_included_index:
        machine.restore(newest.snapshot.data)
    for entry in newest.entries:
        if entry.index > snapshot_index and entry.kind is LogEntryKind.COMMAND:
            machine.apply(entry.index, entry.data)


def _read_copy(data_directory: Path, cluster: str, node: str) -> StoredState | None:
    """Opening a log locks and repairs it, so only a copy is opened. Returns None if the node has no readable log."""
    if not (original := data_directory / node / "raft").is_dir():
        return None
    with contextlib.suppress(OSError, ConfigError), tempfile.TemporaryDirectory() as folder:
        copy = shutil.copytree(original, Path(folder, "raft"))
        with contextlib.closing(FileStorage(copy, cluster_id=cluster, node_id=node, recovers=True)) as storage:
            return storage.open()
    return None


def _last_position(log: StoredState) -> tuple[int, int]:
    """Raft's measure of how up to date a log is (section 5.4.1)."""
    if log.entries:
        return log.entries[-1].term, log.entries[-1].index
    return log.snapshot.last_included_term, log.snapshot.last_included_index
