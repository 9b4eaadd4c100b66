"""Settings of an order_executor node."""

from dataclasses import dataclass

from order_executor.rotation import rotate_after
from utils.clocks.history import DATABASE, PAYMENT
from utils.cluster.engines import ETCD, RAFT
from utils.cluster.topology import split_addresses
from utils.config import ConfigError, variable
from utils.etcd.config import EtcdConfig

# Bully measures all its timeouts in whole ping intervals, so it pings more often than Raft sends heartbeats.
_BULLY_PING_INTERVAL_MS = 75


@dataclass(frozen=True, kw_only=True)
class ExecutorConfig(EtcdConfig):
    cluster_id: str = variable("CLUSTER_ID", default="order_executor")
    # The host:port addresses of every node of each service.
    order_queue: tuple[str, ...] = variable("ORDER_QUEUE")
    db_nodes: tuple[str, ...] = variable("DB_NODES")
    payment_service: str = variable("PAYMENT_SERVICE")
    # The additional participants in two-phase commit, as name=host:port.
    participants: dict[str, str] | None = variable("PARTICIPANTS", default=None)
    # The maximum number of undecided orders that the leader processes concurrently.
    in_flight_max: int = variable("EXECUTOR_IN_FLIGHT_MAX", default=64, minimum=1, maximum=512)
    # How the executors elect their leader: by consensus (Raft or etcd), or by Bully. With Bully, RAFT_PEERS still lists
    # the nodes, HEARTBEAT_INTERVAL_MS is the ping interval, and ELECTION_TIMEOUT_MS is the timeout for a silent leader.
    election: str = variable("EXECUTOR_ELECTION", default=RAFT, choices=(RAFT, ETCD, "bully"), alias="ELECTION")
    # The value is `never`, or `every:<n>` to transfer the leadership after every n orders. Bully cannot rotate.
    leadership_rotation: str = variable("LEADERSHIP_ROTATION", default="never")

    @property
    def payment_nodes(self) -> tuple[str, ...]:
        return split_addresses(self.payment_service)

    def __post_init__(self) -> None:
        if self.election == "bully" and not self.heartbeat_interval_ms:
            object.__setattr__(self, "heartbeat_interval_ms", _BULLY_PING_INTERVAL_MS)
        super().__post_init__()
        self.check_engine("EXECUTOR_ELECTION", self.election)
        needed = {"ORDER_QUEUE": self.order_queue, "DB_NODES": self.db_nodes, "PAYMENT_SERVICE": self.payment_nodes}
        for name, addresses in needed.items():
            if not addresses:
                raise ConfigError(f"{name} names no address")
        if self.participants and not self.participants.keys().isdisjoint((DATABASE, PAYMENT)):
            raise ConfigError("PARTICIPANTS must not list database or payment, which always take part")
        if rotate_after(self.leadership_rotation) is not None and self.election == "bully":
            raise ConfigError(
                "LEADERSHIP_ROTATION needs EXECUTOR_ELECTION=raft or etcd: with bully the highest node leads"
            )
