"""Gives a shop its own keys in etcd, and deletes them with the shop.

| at `reset` | the keys |
|---|---|
| etcd is slow or down, or refuses the command. | stay, and the owner is told how to delete them |
| A node still leads one of the logs, as that of a copy of the directory may. | the same |
| The shop has no namespace, so other shops may have the same keys. | the same |
| The command is interrupted. | are deleted by the next `reset`, because the directory is deleted last |
"""

import asyncio
import secrets
from pathlib import Path
from typing import Final

from utils.cluster.topology import CLUSTER_NODES_MAX, NODE_PREFIXES, nodes_of
from utils.config import ConfigError, from_environment
from utils.etcd.client import EtcdClient
from utils.etcd.config import EtcdAccess
from utils.etcd.errors import EtcdError
from utils.etcd.layout import Layout, delete_unless_led
from utils.storage.durable_files import write_durably

NAMESPACE_FILE: Final = "etcd_namespace"
_ENDPOINTS_FILE: Final = "etcd_endpoints"
_TIMEOUT_S: Final = 5.0


def namespace(data_directory: Path) -> str:
    """Returns the shop's ETCD_NAMESPACE. Call it before a new shop has any data, because that fixes it."""
    file = data_directory / NAMESPACE_FILE
    if file.exists():
        return file.read_text()
    if (data_directory / "secrets" / "order_id_key").exists() or any(map(Path.exists, _nodes(data_directory))):
        # Releases up to 1.4 have no namespaces, and the shop may return to one of them.
        return ""
    return create_namespace(data_directory)


def create_namespace(data_directory: Path) -> str:
    name = secrets.token_hex(8)
    data_directory.mkdir(parents=True, exist_ok=True)
    write_durably(data_directory / NAMESPACE_FILE, name)
    return name


def remember_endpoints(data_directory: Path) -> None:
    """`reset` is usually run without the variables of `up`. Raises ConfigError."""
    if endpoints := from_environment(EtcdAccess).etcd_endpoints:
        write_durably(data_directory / _ENDPOINTS_FILE, ",".join(endpoints))


def delete(data_directory: Path) -> str:
    """Deletes a stopped shop's keys. If any may be left, returns a warning that says how to delete them."""
    on_etcd = [cluster for cluster in NODE_PREFIXES if _is_on_etcd(data_directory, cluster)]
    if not on_etcd:
        # ETCD_ENDPOINTS may have been set for another program.
        return ""
    name = _read(data_directory / NAMESPACE_FILE)
    endpoints = _read(data_directory / _ENDPOINTS_FILE)
    # A cluster that has left etcd still has keys there. Without a namespace, they may be another shop's instead.
    layouts = [Layout(cluster, name) for cluster in (NODE_PREFIXES if name else on_etcd)]
    if not name:
        cause = "another shop may use the same keys"
    elif not endpoints:
        cause = "its address is unknown"
    elif not (cause := asyncio.run(_delete(tuple(endpoints.split(",")), layouts))):
        return ""
    program = f"etcdctl --endpoints={endpoints}" if endpoints else "etcdctl"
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


def _is_on_etcd(data_directory: Path, cluster: str) -> bool:
    """See `utils.cluster.engines.claim`."""
    nodes = (data_directory / node for node in nodes_of(cluster, CLUSTER_NODES_MAX))
    return any(_read(node / file) == "etcd" for node in nodes for file in ("engine", "election"))


def _nodes(data_directory: Path) -> list[Path]:
    return [data_directory / node for cluster in NODE_PREFIXES for node in nodes_of(cluster, CLUSTER_NODES_MAX)]


def _read(file: Path) -> str:
    return file.read_text(errors="replace").strip() if file.is_file() else ""
