"""The processes of a bookstore on one machine, with their settings and ports."""

import os
import secrets
import shutil
import sys
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, Literal

from bookstore.launcher import etcd_namespace
from bookstore.launcher.environment import with_own
from bookstore.launcher.owner_secrets import OWNER_SECRETS, inherited_by
from bookstore.launcher.ports import is_in_use, reserve_ports
from utils.cluster.topology import (
    BACK_OFFICE,
    CLUSTER_NODES,
    CLUSTER_NODES_MAX,
    HOST,
    NODE_PREFIXES,
    ORCHESTRATOR,
    PAYMENT,
    VERIFICATION_SERVICES,
    nodes_of,
)
from utils.config import from_environment, variable
from utils.extensions import has_shop
from utils.storage.durable_files import sync_directory, write_durably
from utils.storage.postgres_stand_in import StandIn

PAGE: Final = "frontend"
POSTGRES: Final = "postgres"
# The port of each cluster's first node.
_FIRST_PORTS: Final = {"db_node": 15066, "order_queue": 15071, "order_executor": 15061}
# A process serves Prometheus metrics on its own port plus this offset.
METRICS_PORTS_FROM: Final = 10_000
# The disk counts as full when less than this much space is free. Raft logs grow in 1 MB steps, so their writes fail
# before the free space reaches zero.
DISK_BYTES_FULL: Final = 20 * 1024 * 1024
# With the Bully algorithm, the executor with the highest id leads, and takes over again when it recovers.
BULLY_EXECUTORS: Final = 4
QUEUE_NODES: Final = nodes_of("order_queue")
EXECUTOR_NODES: Final = nodes_of("order_executor")
DB_NODES: Final = nodes_of("db_node")


@dataclass(frozen=True)
class _ElectionSetting:
    kind: str = variable("EXECUTOR_ELECTION", default="", alias="ELECTION")


@dataclass(frozen=True)
class _AddedOrigins:
    origins: tuple[str, ...] = variable("CORS_ORIGINS", default=())


def usual_ports(cluster_nodes: int = CLUSTER_NODES) -> dict[str, int]:
    """Returns the port of each process.

    Each cluster has `cluster_nodes` nodes, except that there are always four executors with Bully elections.
    """
    is_bully = from_environment(_ElectionSetting).kind.lower() == "bully"
    executors = BULLY_EXECUTORS if is_bully else cluster_nodes
    counts = {"order_executor": executors, "db_node": cluster_nodes, "order_queue": cluster_nodes}
    # These ports stay below the kernel's ephemeral port range, which begins at 32768.
    return {
        PAGE: 8080,
        ORCHESTRATOR: 8081,
        **({BACK_OFFICE: 8083} if has_shop() else {}),
        "fraud_detection": 15051,
        "transaction_verification": 15052,
        "suggestions": 15053,
        **{
            node: _FIRST_PORTS[cluster] + number
            for cluster, count in counts.items()
            for number, node in enumerate(nodes_of(cluster, count))
        },
        PAYMENT: 15080,
        POSTGRES: 15432,
    }


PORTS: Final = usual_ports()


@dataclass(frozen=True)
class ProcessSpec:
    name: str
    # It is empty while the program is not installed.
    command: tuple[str, ...]
    environment: Mapping[str, str]
    port: int
    probe: Literal["grpc", "http", "postgres"]
    # The comma-separated addresses of a cluster node's peers.
    peers: str = ""
    # The shop's data directory, if the process may get the secrets that the owner has stored there.
    shop_directory: Path | None = None


def recording_file(data_directory: Path) -> Path:
    """Returns the file in which the processes record events for the lab. The lab creates it and its private folder."""
    return data_directory / "recording" / "events.jsonl"


def environment_now(spec: ProcessSpec) -> dict[str, str]:
    """Returns the environment to start the process with. It has the owner's secrets that are stored right now."""
    environment = dict(spec.environment)
    for owner_secret in OWNER_SECRETS.values():
        if spec.shop_directory and spec.name in owner_secret.users:
            environment = owner_secret.added_to(environment, spec.shop_directory)
    return environment


# Extra environment variables, by process name.
SettingsByProcess = Mapping[str, Mapping[str, str]]


def free_ports(names: Collection[str] = PORTS) -> dict[str, int]:
    """Reserves a port for each process, so that a second bookstore can run beside the first."""
    return dict(zip(names, reserve_ports(len(names)), strict=True))


def ports_in_use(ports: Mapping[str, int]) -> dict[str, int]:
    return {name: port for name, port in ports.items() if is_in_use(port)}


def disk_is_full(data_directory: Path) -> bool:
    return shutil.disk_usage(data_directory).free < DISK_BYTES_FULL


def secret(data_directory: Path, name: str) -> str:
    """Returns a random secret. The first call stores the secret in the data directory, readable only by the owner.

    The secret is durable before its first use. Otherwise a power failure could leave data whose secret is lost.
    """
    path = data_directory / "secrets" / name
    if _create_secret(path):
        sync_directory(data_directory)
        # The witnesses stop the shop if the new secret cannot replace the old one.
        if any(data_directory.glob("*/raft")):
            print(f"Warning: {path} was missing, so a new one was made.", file=sys.stderr)
    return path.read_text()


def launcher_token_file(data_directory: Path) -> Path:
    """Returns the file with LAUNCHER_TOKEN, and creates it if necessary. No stored data depends on this secret."""
    path = data_directory / "secrets" / "launcher_token"
    _create_secret(path)
    return path


def _create_secret(path: Path) -> bool:
    """Returns False if the secret exists already."""
    if path.exists() and path.stat().st_size:
        return False
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    write_durably(path, secrets.token_hex(32))
    return True


def processes(
    data_directory: Path, ports: Mapping[str, int], database_url: str, own_settings: SettingsByProcess
) -> list[ProcessSpec]:
    """Returns every process except PostgreSQL, in start order. Nodes that are not in `ports` are left out."""
    specs: list[ProcessSpec] = []
    for cluster in NODE_PREFIXES:
        nodes = _nodes_with_ports(cluster, ports)
        specs += [_cluster_node(cluster, node, nodes, data_directory, ports) for node in nodes]
    specs.append(_service("payment", PAYMENT, ports, {"DATA_DIR": str(data_directory / PAYMENT)}))
    specs += [_service(name, name, ports, {}) for name in VERIFICATION_SERVICES]
    # The orchestrator and the frontend start last, because they call the other services.
    token = launcher_token_file(data_directory).read_text()
    specs += [_orchestrator(ports, token), _frontend(ports, token)]
    if BACK_OFFICE in ports:
        specs.append(_back_office(data_directory, ports))

    # A process also gets the user's environment, for settings such as GOOGLE_API_KEY and PAYMENT_SEED.
    given = {**_library_defaults(), **os.environ}
    inherited = with_own(given, _shared_environment(data_directory, ports, database_url))

    def environment_of(spec: ProcessSpec) -> dict[str, str]:
        own = {**spec.environment, **own_settings.get(spec.name, {})}
        return with_own(inherited_by(spec.name, inherited), own)

    return [replace(spec, shop_directory=data_directory, environment=environment_of(spec)) for spec in specs]


def _nodes_with_ports(cluster: str, ports: Mapping[str, int]) -> tuple[str, ...]:
    return tuple(node for node in nodes_of(cluster, CLUSTER_NODES_MAX) if node in ports)


def _frontend(ports: Mapping[str, int], token: str) -> ProcessSpec:
    extra = {"ORCHESTRATOR_PORT": str(ports[ORCHESTRATOR]), "LAUNCHER_TOKEN": token}
    return _service(PAGE, PAGE, ports, extra, probe="http")


def _orchestrator(ports: Mapping[str, int], token: str) -> ProcessSpec:
    storefront = (f"http://localhost:{ports[PAGE]}", f"http://127.0.0.1:{ports[PAGE]}")
    origins = (*storefront, *from_environment(_AddedOrigins).origins)
    extra = {"CORS_ORIGINS": ",".join(origins), "LAUNCHER_TOKEN": token}
    if BACK_OFFICE in ports:
        extra["BACK_OFFICE_URL"] = os.environ.get("BACK_OFFICE_URL") or f"http://localhost:{ports[BACK_OFFICE]}"
    return _service(ORCHESTRATOR, ORCHESTRATOR, ports, extra, probe="http")


def _back_office(data_directory: Path, ports: Mapping[str, int]) -> ProcessSpec:
    extra = {
        "DATA_DIR": str(data_directory / BACK_OFFICE),
        "SHOP_URL": os.environ.get("SHOP_URL") or f"http://localhost:{ports[PAGE]}",
        "BACK_OFFICE_STATE": "file",
        "PACKING_DIR": str(data_directory / "packing"),
    }
    return _service(f"bookstore.{BACK_OFFICE}", BACK_OFFICE, ports, extra, probe="http")


def _shared_environment(data_directory: Path, ports: Mapping[str, int], database_url: str) -> dict[str, str]:
    """Returns the addresses, secrets and runtime options that the processes share. Creates any missing secret."""
    # This comes before the secrets, by which a shop of an earlier release is recognised.
    namespace = etcd_namespace.namespace(data_directory)
    return {
        "ORDER_QUEUE": _addresses(_nodes_with_ports("order_queue", ports), ports),
        "ORDER_EXECUTOR": _addresses(_nodes_with_ports("order_executor", ports), ports),
        "DB_NODES": _addresses(_nodes_with_ports("db_node", ports), ports),
        "PAYMENT_SERVICE": f"{HOST}:{ports[PAYMENT]}",
        **{name.upper(): f"{HOST}:{ports[name]}" for name in VERIFICATION_SERVICES},
        "DATABASE_URL": database_url,
        "ETCD_NAMESPACE": namespace,
        "POSTGRES_STAND_IN": StandIn.of(data_directory).folder,
        "RECORDING_FILE": str(recording_file(data_directory)),
        "ORDER_ID_KEY": secret(data_directory, "order_id_key"),
        "FRAUD_KEY": secret(data_directory, "fraud_key"),
        "PYTHONBREAKPOINT": "utils.observe.breakpoints.skip",
        "PYTHONUNBUFFERED": "1",
        # Make Python read files as UTF-8 in every locale.
        "PYTHONUTF8": "1",
    }


def _library_defaults() -> dict[str, str]:
    return {
        # By default, numerical libraries start one thread per core, which slows down the other processes.
        "OPENBLAS_NUM_THREADS": "1",
        # gRPC's own log lines are not in our log format.
        "GRPC_VERBOSITY": "ERROR",
    }


def _addresses(nodes: tuple[str, ...], ports: Mapping[str, int]) -> str:
    return ",".join(f"{HOST}:{ports[node]}" for node in nodes)


def _service(
    module: str,
    node_id: str,
    ports: Mapping[str, int],
    extra: Mapping[str, str],
    probe: Literal["grpc", "http"] = "grpc",
) -> ProcessSpec:
    environment = {
        "NODE_ID": node_id,
        "PORT": str(ports[node_id]),
        "BIND_HOST": HOST,
        "OTEL_EXPORTER_PROMETHEUS_PORT": str(ports[node_id] + METRICS_PORTS_FROM),
        **extra,
    }
    return ProcessSpec(node_id, (sys.executable, "-m", module), environment, ports[node_id], probe)


def _cluster_node(
    module: str, node: str, nodes: tuple[str, ...], data_directory: Path, ports: Mapping[str, int]
) -> ProcessSpec:
    peers = ",".join(f"{peer}={HOST}:{ports[peer]}" for peer in nodes)
    extra = {"DATA_DIR": str(data_directory / node)}
    if module == "db_node":
        role = "primary" if node == nodes[0] else "replica"
        extra |= {
            "DB_NODE_ID": node,
            "DB_PORT": str(ports[node]),
            "DB_PEERS": peers,
            "DB_ROLE": role,
            "DB_NODE_COUNT": str(len(nodes)),
        }
    else:
        extra["RAFT_PEERS"] = peers
    others = _addresses(tuple(peer for peer in nodes if peer != node), ports)
    return replace(_service(module, node, ports, extra), peers=others)
