"""Settings of a database node."""

import dataclasses
from dataclasses import dataclass
from pathlib import Path

from platformdirs import user_data_path

from db_node.capacity import MEMORY_MIB
from utils.cluster.engines import ENGINES, RAFT
from utils.config import ConfigError, variable
from utils.etcd.config import EtcdConfig
from utils.raft.config import is_on_loopback

# The node with DB_ROLE=primary has a shorter election timeout than the replicas, so it becomes a candidate first. The
# node must still win the election. It cannot depose a primary whose heartbeats reach the other nodes.
_PRIMARY_TIMEOUT_RATIO = 6 / 7
# The default does not depend on the working directory, because a Raft node must find its log after a restart. The port
# keeps apart the nodes of two clusters that use the same ids.
_DEFAULT_DATA_DIR = str(user_data_path("bookstore-db", appauthor=False) / "<id>-<port>")


@dataclass(frozen=True, kw_only=True)
class DatabaseConfig(EtcdConfig):
    node_id: str = variable("DB_NODE_ID")  # The node's name in its cluster.
    port: int = variable("DB_PORT", default=50052, minimum=1, maximum=65535)  # The gRPC port.
    # The initial members, as name=host:port. If this node is omitted, its id is used as its host name, or 127.0.0.1 if
    # all the others are on loopback.
    peers: dict[str, str] = variable("DB_PEERS")
    cluster_id: str = variable("CLUSTER_ID", default="db_node")
    data_dir: str = variable("DATA_DIR", default=_DEFAULT_DATA_DIR)
    # The consensus engine that stores the database's log.
    engine: str = variable("STORE", default=RAFT, choices=ENGINES)
    # The role only influences which node wins the first Raft election.
    role: str = variable("DB_ROLE", default="replica", choices=("primary", "replica"))
    # DB_PEERS must list this many nodes, so that an incomplete list cannot shrink the quorum.
    node_count: int = variable("DB_NODE_COUNT", default=3, minimum=1, maximum=9)
    # host:port of every executor. Without them, a reservation stays in doubt until an executor sends the decision.
    order_executor: tuple[str, ...] = variable("ORDER_EXECUTOR", default=())
    # An empty database asks the queue whether it is new or has lost its data.
    order_queue: tuple[str, ...] = variable("ORDER_QUEUE", default=())
    # How long a reservation may stay in doubt before the primary asks the executors for the decision.
    in_doubt_s: float = variable("IN_DOUBT_S", default=5.0, minimum=0.05, maximum=3_600)
    # Each node's memory limit. Imports and other large writes are refused if they would leave less than a third free.
    memory_mib: int = variable("DB_MEMORY_MIB", default=MEMORY_MIB, minimum=256)

    def __post_init__(self) -> None:
        if self.data_dir == _DEFAULT_DATA_DIR:
            object.__setattr__(self, "data_dir", str(Path(self.data_dir).parent / f"{self.node_id}-{self.port}"))
        # Add this node to `peers` if it is the only node missing. Any other mismatch is a configuration error.
        if self.node_id not in self.peers and len(self.peers) == self.node_count - 1:
            is_local = self.peers and all(is_on_loopback(address) for address in self.peers.values())
            host = "127.0.0.1" if is_local else self.node_id
            object.__setattr__(self, "peers", {**self.peers, self.node_id: f"{host}:{self.port}"})
        super().__post_init__()
        self.check_engine("STORE", self.engine)
        if not self.join and len(self.peers) != self.node_count:
            raise ConfigError(f"DB_NODE_COUNT is {self.node_count}, but DB_PEERS names {len(self.peers)} nodes")

    @property
    def consensus(self) -> EtcdConfig:
        """The consensus settings, with a shorter election timeout if DB_ROLE is primary."""
        if self.role == "replica":
            return self
        timeout_ms = max(2 * self.heartbeat_interval_ms, round(self.election_timeout_ms * _PRIMARY_TIMEOUT_RATIO))
        return dataclasses.replace(self, election_timeout_ms=timeout_ms)
