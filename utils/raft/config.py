"""Settings of a Raft node. The settings of each replicated service inherit from them."""

from dataclasses import dataclass

from utils.config import ConfigError, variable
from utils.loopback import is_loopback
from utils.raft.core.configuration import is_address

# Heartbeats are most of the work of an idle node. The election timeout is 200 ms longer, which allows for delays.
HEARTBEAT_INTERVAL_MS = 150
ELECTION_TIMEOUT_MS = 350


@dataclass(frozen=True, kw_only=True)
class RaftConfig:
    """A service may override a field so that it is read from a different environment variable.

    With the default timeouts, an unresponsive leader is replaced in about half a second. The defaults suit machines
    whose event loops lag by up to 35 ms and whose fsyncs take up to 20 ms.
    """

    node_id: str = variable("NODE_ID")  # The process's name in logs, clocks and its cluster.
    # The IP address or host name to listen on. Without it, a cluster's node listens on loopback if all its peers are
    # there, and otherwise on every interface.
    bind_host: str = variable("BIND_HOST", default="")
    port: int = variable("PORT", minimum=1, maximum=65535)  # The port to listen on.
    # The initial members, as a comma-separated list of name=host:port. All of them must be given the same list. After
    # the first membership change, the members are read from the log instead. This node advertises its own address from
    # this list to peers and clients.
    peers: dict[str, str] = variable("RAFT_PEERS")
    # A node with an empty disk joins an existing cluster through the members at these host:port addresses.
    join: tuple[str, ...] = variable("RAFT_JOIN", default=())
    # A node rejects messages and files that have another cluster id.
    cluster_id: str = variable("CLUSTER_ID", default="bookstore")
    data_dir: str = variable("DATA_DIR")  # The directory of the node's log and snapshots.
    # Each election timeout is random, between this value and twice this value.
    election_timeout_ms: int = variable("ELECTION_TIMEOUT_MS", default=ELECTION_TIMEOUT_MS, minimum=50, maximum=60_000)
    # At most half the election timeout. If unset, it is 150, or less if that timeout is shortened. Bully uses 75.
    heartbeat_interval_ms: int = variable("HEARTBEAT_INTERVAL_MS", default=0, minimum=10, maximum=10_000)
    # A snapshot is due after SNAPSHOT_ENTRIES entries, or SNAPSHOT_LOG_BYTES bytes of commands (io/snapshots.py).
    snapshot_entries: int = variable("SNAPSHOT_ENTRIES", default=10_000, minimum=10, maximum=1_000_000)
    snapshot_log_bytes: int = variable("SNAPSHOT_LOG_BYTES", default=16 * 1024 * 1024, minimum=1024, maximum=1024**3)
    # A node with missing or damaged data recovers from its peers, so a first start needs all initial voters. With
    # "off", a node trusts its disk as in the paper, and one emptied disk can lose a committed command.
    recovery: str = variable("RAFT_RECOVERY", default="on", choices=("on", "off"))

    @property
    def recovers(self) -> bool:
        return self.recovery == "on"

    def __post_init__(self) -> None:
        if self.node_id not in self.peers:
            raise ConfigError(f"{self.node_id} is not among its own peers: {', '.join(self.peers)}")
        for address in (*self.peers.values(), *self.join):
            if not is_address(address):
                raise ConfigError(f"the address of a peer must be host:port, not {address!r}")
        if len(set(self.peers.values())) < len(self.peers):
            raise ConfigError(f"two peers have the same address: {', '.join(self.peers.values())}")
        if not self.bind_host:
            object.__setattr__(self, "bind_host", self._default_bind_host())
        if not self.heartbeat_interval_ms:
            scaled_ms = HEARTBEAT_INTERVAL_MS * self.election_timeout_ms // ELECTION_TIMEOUT_MS
            object.__setattr__(self, "heartbeat_interval_ms", min(HEARTBEAT_INTERVAL_MS, scaled_ms))
        if self.election_timeout_ms < 2 * self.heartbeat_interval_ms:
            raise ConfigError(
                f"ELECTION_TIMEOUT_MS ({self.election_timeout_ms}) must be at least twice "
                f"HEARTBEAT_INTERVAL_MS ({self.heartbeat_interval_ms})"
            )

    def _default_bind_host(self) -> str:
        if all(is_on_loopback(address) for address in (*self.peers.values(), *self.join)):
            return _host_of(self.peers[self.node_id])
        return "0.0.0.0"


def is_on_loopback(address: str) -> bool:
    """`address` is host:port."""
    return is_loopback(_host_of(address))


def _host_of(address: str) -> str:
    host = address.rpartition(":")[0].strip("[]")
    return "127.0.0.1" if host.lower() == "localhost" else host
