"""Records which data directory owns a shop's keys in etcd, and deletes them with the shop.

| at `reset` | the keys |
|---|---|
| etcd is slow or down, or refuses the command. | stay, and the owner is told how to delete them |
| A node still leads one of the logs. | the same |
| The shop has no namespace, so other shops may have the same keys. | the same |
| The directory did not create the keys, or release 1.5 did not record that. | the same |
| The directory was renamed and has not started since, so a copy may have taken its place. | the same |
| The directory is a copy, and the original is still in its place. | stay, and the owner is told whose they are |
| The command is interrupted. | are deleted by the next `reset`, because the directory is deleted last |

A copy of a data directory has the original's namespace. Its inode tells it from a directory that was renamed.
"""

import asyncio
import json
import re
from pathlib import Path
from typing import Final

import msgspec

from bookstore.launcher.etcd_namespace import NAMESPACE_FILE
from utils.cluster.topology import CLUSTER_NODES_MAX, NODE_PREFIXES, nodes_of, split_addresses
from utils.config import ConfigError, from_environment
from utils.etcd.client import EtcdClient
from utils.etcd.config import EtcdAccess
from utils.etcd.errors import EtcdError
from utils.etcd.layout import Layout, delete_unless_led
from utils.storage.durable_files import write_durably

_ENDPOINTS_FILE: Final = "etcd_endpoints"
_LAST_START_FILE: Final = "last_start.json"
_TIMEOUT_S: Final = 5.0


class _Start(msgspec.Struct, frozen=True):
    path: str
    # The inode of the directory that created the shop's keys, or None if that is unknown.
    creator_inode: int | None


def claim(data_directory: Path) -> None:
    """Records where the shop starts. Raises ConfigError in a copy, whose nodes would write to the original's logs."""
    if original := _original_of(data_directory):
        raise ConfigError(
            f"{data_directory} is a copy of {original}, and both have the same data in etcd. For a separate shop, "
            f"restore a backup into a new directory. To move the shop here, stop it, and rename {original}."
        )
    if last := _last_start(data_directory):
        creator_inode = last.creator_inode
    else:
        creator_inode = None if clusters_on_etcd(data_directory) else data_directory.stat().st_ino
    start = _Start(path=str(data_directory), creator_inode=creator_inode)
    write_durably(data_directory / _LAST_START_FILE, json.dumps(msgspec.structs.asdict(start)))


def remember_endpoints(data_directory: Path) -> None:
    """`reset` is usually run without the variables of `up`. Raises ConfigError."""
    if endpoints := from_environment(EtcdAccess).etcd_endpoints:
        write_durably(data_directory / _ENDPOINTS_FILE, ",".join(endpoints))


def remembered_endpoints(data_directory: Path) -> tuple[str, ...]:
    return split_addresses(_read(data_directory / _ENDPOINTS_FILE))


def delete(data_directory: Path) -> str:
    """Deletes a stopped shop's keys. If any may be left, returns a warning that says how to delete them."""
    on_etcd = clusters_on_etcd(data_directory)
    if not on_etcd:
        # ETCD_ENDPOINTS may have been set for another program.
        return ""
    if original := _original_of(data_directory):
        return f"This directory is a copy of {original}, so the data in etcd stays for that shop."
    name = _read(data_directory / NAMESPACE_FILE)
    endpoints = remembered_endpoints(data_directory)
    # A cluster that has left etcd still has keys there. Without a namespace, they may be another shop's instead.
    layouts = [Layout(cluster, name) for cluster in (NODE_PREFIXES if name else on_etcd)]
    if not name:
        cause = "another shop may use the same keys"
    elif _last_start(data_directory) != _Start(path=str(data_directory), creator_inode=data_directory.stat().st_ino):
        cause = "it may belong to another copy of this directory"
    elif not endpoints:
        cause = "its address is unknown"
    elif not (cause := asyncio.run(_delete(endpoints, layouts))):
        return ""
    program = f"etcdctl --endpoints={','.join(endpoints)}" if endpoints else "etcdctl"
    commands = "".join(f"\n  {program} del --prefix {layout.prefix.decode()}" for layout in layouts)
    return f"The shop's data is still in etcd, because {cause}. If no shop needs it, delete it:{commands}"


async def _delete(endpoints: tuple[str, ...], layouts: list[Layout]) -> str:
    """Returns why the keys were not deleted, or ""."""
    try:
        client = EtcdClient(endpoints, from_environment(EtcdAccess).etcd_credentials)
        try:
            response = await client.txn(delete_unless_led(layouts), timeout_s=_TIMEOUT_S)
        finally:
            await client.close()
    except (EtcdError, ConfigError) as error:
        return f"the request failed ({error})"
    return "" if response.succeeded else "a running node still uses it"


def _original_of(data_directory: Path) -> Path | None:
    """Returns the directory from which this one was copied, if that is still in its place with the same keys."""
    last = _last_start(data_directory)
    original = Path(last.path) if last else _place_under_release_1_5(data_directory)
    if original is None or not clusters_on_etcd(data_directory):
        return None
    try:
        has_same_keys = _read(original / NAMESPACE_FILE) == _read(data_directory / NAMESPACE_FILE)
        is_other = has_same_keys and clusters_on_etcd(original) and not original.samefile(data_directory)
    except PermissionError:
        # The shop was handed to another user. Such a copy starts, and deletes no keys.
        return None
    return original if is_other else None


def _last_start(data_directory: Path) -> _Start | None:
    """Returns None if the file is missing or damaged, and `reset` then deletes no keys."""
    try:
        return msgspec.convert(json.loads(_read(data_directory / _LAST_START_FILE)), _Start)
    except (ValueError, msgspec.ValidationError):
        return None


def _place_under_release_1_5(data_directory: Path) -> Path | None:
    """That release records no start, but PostgreSQL keeps its last command line."""
    found = re.search(r'"-D" "(.+?)/postgres"', _read(data_directory / "postgres" / "postmaster.opts"))
    return Path(found[1]) if found else None


def clusters_on_etcd(data_directory: Path) -> list[str]:
    return [cluster for cluster in NODE_PREFIXES if _is_on_etcd(data_directory, cluster)]


def _is_on_etcd(data_directory: Path, cluster: str) -> bool:
    """See `utils.cluster.engines.claim`."""
    nodes = (data_directory / node for node in nodes_of(cluster, CLUSTER_NODES_MAX))
    return any(_read(node / file) == "etcd" for node in nodes for file in ("engine", "election"))


def _read(file: Path) -> str:
    return file.read_text(errors="replace").strip() if file.is_file() else ""
