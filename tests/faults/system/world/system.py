"""The simulated hosts of one shop, configured as `make up` configures its processes."""

import asyncio
import itertools
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import db_node.__main__
import order_executor.__main__
import order_queue.__main__
import payment.__main__
from tests.faults.system.world.events import Events
from tests.faults.system.world.host import PORT, Host, Main, address_of
from tests.faults.system.world.loop import SystemLoop
from tests.faults.system.world.network import Network
from tests.faults.system.world.postgres import Postgres
from tests.faults.system.world.releases import CURRENT, PREVIOUS, Release
from utils.cluster import topology

QUEUE: Final = "order_queue"
EXECUTORS: Final = "order_executor"
DATABASE: Final = "db_node"
PAYMENT: Final = "payment"
PROGRAMS: Final = {
    QUEUE: order_queue.__main__,
    EXECUTORS: order_executor.__main__,
    DATABASE: db_node.__main__,
    PAYMENT: payment.__main__,
}
_VARIABLES: Final = {
    QUEUE: "ORDER_QUEUE",
    EXECUTORS: "ORDER_EXECUTOR",
    DATABASE: "DB_NODES",
    PAYMENT: "PAYMENT_SERVICE",
}


@dataclass(frozen=True, kw_only=True)
class Setup:
    bully: bool = False
    # The number of founding members of each cluster. Payment with one is a single process, unless it is `resized`.
    executors: int = 3
    payment_nodes: int = 1
    queue_nodes: int = 3
    database_nodes: int = 3
    # This cluster has five hosts whatever its members, and its callers know them all.
    resized: str = ""
    # Every service gets these variables.
    environment: Mapping[str, str] = field(default_factory=dict)
    # Each node gets one of the values of each of these variables instead.
    uneven_environment: Mapping[str, Sequence[str]] = field(default_factory=dict)
    # How much faster or slower a node's clock may run, as a share, and how wrong its wall clock may be.
    clock_drift: float = 0.0
    clock_skew_s: float = 0.0
    # Other values for the services' constants, by their full names, and for the fields of Raft's `CoreLimits`.
    constants: Mapping[str, float] = field(default_factory=dict)
    raft_limits: Mapping[str, float] = field(default_factory=dict)
    # Other defaults for the arguments of `Batcher`.
    batching: Mapping[str, float] = field(default_factory=dict)
    # The mean delay of a message.
    latency_us: int = 500
    iteration_us: int = 5
    # Every node starts with this code.
    release: Release = CURRENT

    @property
    def recovers(self) -> bool:
        return self.environment.get("RAFT_RECOVERY") != "off"

    def uses_raft(self, cluster: str) -> bool:
        if cluster == PAYMENT:
            return self.payment_nodes > 1 or self.resized == PAYMENT
        return cluster != EXECUTORS or not self.bully


class System:
    def __init__(self, seed: int, setup: Setup, root: Path) -> None:
        self.setup = setup
        # A shop of an older release can pass through the previous one.
        self.releases = (
            [CURRENT] if setup.release is CURRENT else list(dict.fromkeys((CURRENT, PREVIOUS, setup.release)))
        )
        self.rng = random.Random(seed)
        self.loop = SystemLoop(self.rng, setup.iteration_us)
        self.events = Events(self.loop)
        self.network = Network(self.loop, random.Random(self.rng.random()), setup.latency_us)
        self.postgres = Postgres(self.network)
        self.hosts: dict[str, Host] = {}
        self._root = root
        self.seed = seed
        self._founders = {
            QUEUE: _names(QUEUE, setup.queue_nodes),
            EXECUTORS: _names(EXECUTORS, setup.executors),
            DATABASE: _names(DATABASE, setup.database_nodes),
            PAYMENT: _names(PAYMENT, setup.payment_nodes) if setup.uses_raft(PAYMENT) else (topology.PAYMENT,),
        }
        self.clusters: dict[str, list[Host]] = {cluster: [] for cluster in PROGRAMS}
        for cluster, names in self._founders.items():
            for name in names:
                self.add_node(cluster, name)
        # These two run the simulator's own clients.
        self.orchestrator = self.add_host("orchestrator", asyncio.Event.wait)
        self.terminal = self.add_host("terminal", asyncio.Event.wait)

    @property
    def now_s(self) -> float:
        return self.loop.now_s

    @property
    def nodes(self) -> list[Host]:
        return list(itertools.chain.from_iterable(self.clusters.values()))

    @property
    def replicated(self) -> list[str]:
        return [cluster for cluster, nodes in self.clusters.items() if len(nodes) > 1]

    @property
    def raft_clusters(self) -> list[str]:
        return list(filter(self.setup.uses_raft, self.clusters))

    def configured_names(self, cluster: str) -> tuple[str, ...]:
        """Returns the hosts that the cluster's callers know of."""
        return _names(cluster, topology.CLUSTER_NODES_MAX) if cluster == self.setup.resized else self._founders[cluster]

    def configured_addresses(self, cluster: str) -> list[str]:
        return list(map(address_of, self.configured_names(cluster)))

    def addresses(self, cluster: str) -> list[str]:
        return [node.address for node in self.clusters[cluster]]

    def leader(self, cluster: str) -> Host:
        """Returns the leader with the highest term, or the first node if none leads."""
        return max(self.clusters[cluster], key=lambda node: node.leading_term)

    def followers(self, cluster: str) -> list[Host]:
        leader = self.leader(cluster)
        return [node for node in self.clusters[cluster] if node is not leader]

    def add_node(self, cluster: str, name: str) -> Host:
        """Returns a host that is not started yet. Unless it is a founding member, it will ask to join."""
        node = self.add_host(name, self.setup.release.own(PROGRAMS[cluster]).main)
        setup, rng = self.setup, random.Random(f"{name} {self.seed}")
        node.environment |= self._environment(cluster, name)
        node.environment |= {variable: rng.choice(values) for variable, values in setup.uneven_environment.items()}
        node.clock.rate = 1 + rng.uniform(-setup.clock_drift, setup.clock_drift)
        node.clock.offset_s = rng.uniform(-setup.clock_skew_s, setup.clock_skew_s)
        self.clusters[cluster].append(node)
        return node

    def install(self, node: Host, release: Release) -> None:
        """Chooses the code of the node's next process, from `releases`."""
        (cluster,) = (cluster for cluster, nodes in self.clusters.items() if node in nodes)
        self.events.add(node.name, f"GETS RELEASE {release.name}")
        node.main = release.own(PROGRAMS[cluster]).main

    def add_host(self, name: str, main: Main) -> Host:
        self.hosts[name] = Host(name, main, self._root, self.network, self.events)
        return self.hosts[name]

    def _environment(self, cluster: str, name: str) -> dict[str, str]:
        environment = {
            "NODE_ID": name,
            "PORT": str(PORT),
            "RAFT_RECOVERY": "on",
            "DATABASE_URL": "simulated",
            "SAMPLE_BOOKS": "off",
            "TEXT_KEY": "simulated",
            "EXECUTOR_ELECTION": "bully" if self.setup.bully else "raft",
        }
        for other, variable in _VARIABLES.items():
            environment[variable] = ",".join(self.configured_addresses(other))
        founders = self._founders[cluster]
        peers = ",".join(map(address_of, founders))
        if name not in founders:
            environment["RAFT_JOIN"] = environment[_VARIABLES[cluster]]
            peers = address_of(name)
        if cluster == DATABASE:
            role = "primary" if name == founders[0] else "replica"
            environment |= {"DB_NODE_ID": name, "DB_PORT": str(PORT), "DB_PEERS": peers, "DB_ROLE": role}
            environment["DB_NODE_COUNT"] = str(len(founders))
        elif cluster != PAYMENT or self.setup.uses_raft(PAYMENT):
            environment["RAFT_PEERS"] = peers
        return environment | dict(self.setup.environment)


def _names(cluster: str, count: int) -> tuple[str, ...]:
    if cluster == PAYMENT:
        return tuple(f"payment_{number + 1}" for number in range(count))
    return topology.nodes_of(cluster, count)
