"""The names and states of the bookstore's services and cluster nodes, shared by the launcher and the lab."""

from typing import Final

import msgspec

from utils.identity import permissions

# Without containers, every process listens on loopback.
HOST: Final = "127.0.0.1"
ORCHESTRATOR: Final = "orchestrator"
BACK_OFFICE: Final = permissions.BACK_OFFICE
VERIFICATION_SERVICES: Final = ("transaction_verification", "fraud_detection", "suggestions")
# Backups use this name, also where payment is a cluster.
PAYMENT: Final = "payment-service"
# Maps each cluster to the prefix of its node names. A cluster has the same name as its Python module.
NODE_PREFIXES: Final = {"db_node": "db-node", "order_queue": "order_queue_", "order_executor": "order_executor_"}
CLUSTER_NODES: Final = 3
CLUSTER_NODES_MAX: Final = 5


class ProcessState(msgspec.Struct, frozen=True):
    name: str
    port: int
    pid: int | None
    healthy: bool
    restarts: int
    # Why the process exited or hangs, and how to fix that. This text is cleared when the process is healthy again.
    problem: str = ""


def nodes_of(cluster: str, count: int = CLUSTER_NODES) -> tuple[str, ...]:
    return tuple(f"{NODE_PREFIXES[cluster]}{number}" for number in range(1, count + 1))


def split_addresses(text: str) -> tuple[str, ...]:
    """Returns the entries of a comma-separated list, such as PAYMENT_SERVICE."""
    return tuple(entry.strip() for entry in text.split(",") if entry.strip())


def cluster_of(node: str) -> str:
    """Returns the cluster that `node` belongs to, or `node` itself if it belongs to none."""
    return next((cluster for cluster in NODE_PREFIXES if node in nodes_of(cluster, CLUSTER_NODES_MAX)), node)
