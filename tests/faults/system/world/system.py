"""The simulated hosts of one shop, configured as `make up` configures its processes."""

import asyncio
import itertools
import random
from collections.abc import Mapping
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
from tests.faults.system.world.releases import CURRENT, Release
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
    executors: int = 3
    payment_nodes: int = 1
    # Every service gets these variables.
    environment: Mapping[str, str] = field(default_factory=dict)
    # Other values for the services' constants, by their full names, and for the fields of Raft's `CoreLimits`.
    constants: Mapping[str, float] = field(default_factory=dict)
    raft_limits: Mapping[str, float] = field(default_factory=dict)
    # The mean delay of a message.
    latency_us: int = 500
    iteration_us: int = 5
    # Every node starts with this code.
    release: Release = CURRENT


class System:
    def __init__(self, seed: int, setup: Setup, root: Path) -> None:
        self.setup = setup
        self.releases = list(dict.fromkeys((CURRENT, setup.release)))
        self.rng = random.Random(seed)
        self.loop = SystemLoop(self.rng, setup.iteration_us)
        self.events = Events(self.loop)
        self.network = Network(self.loop, random.Random(self.rng.random()), setup.latency_us)
        self.postgres = Postgres(self.network)
        self.hosts: dict[str, Host] = {}
        self._root = root
        payment_nodes = tuple(f"payment_{number + 1}" for number in range(setup.payment_nodes))
        self._founders = {
            QUEUE: topology.nodes_of(QUEUE),
            EXECUTORS: topology.nodes_of(EXECUTORS, setup.executors),
            DATABASE: topology.nodes_of(DATABASE),
            PAYMENT: payment_nodes if setup.payment_nodes > 1 else (topology.PAYMENT,),
        }
        self.clusters: dict[str, list[Host]] = {cluster: [] for cluster in PROGRAMS}
        for cluster, names in self._founders.items():
            for name in names:
                self.add_node(cluster, name)
        # These two run the simulator's own clients.
        self.orchestrator = self._add_host("orchestrator", asyncio.Event.wait)
        self.terminal = self._add_host("terminal", asyncio.Event.wait)

    @property
    def now_s(self) -> float:
        return self.loop.time()

    @property
    def nodes(self) -> list[Host]:
        return list(itertools.chain.from_iterable(self.clusters.values()))

    @property
    def replicated(self) -> list[str]:
        return [cluster for cluster, nodes in self.clusters.items() if len(nodes) > 1]

    @property
    def raft_clusters(self) -> list[str]:
        return [cluster for cluster in self.replicated if cluster != EXECUTORS or not self.setup.bully]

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
        node = self._add_host(name, self.setup.release.own(PROGRAMS[cluster]).main)
        node.environment |= self._environment(cluster, name)
        self.clusters[cluster].append(node)
        return node

    def install(self, node: Host, release: Release) -> None:
        """Chooses the code of the node's next process, from `releases`."""
        (cluster,) = (cluster for cluster, nodes in self.clusters.items() if node in nodes)
        self.events.add(node.name, f"GETS RELEASE {release.name}")
        node.main = release.own(PROGRAMS[cluster]).main

    def _add_host(self, name: str, main: Main) -> Host:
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
        for other, names in self._founders.items():
            environment[_VARIABLES[other]] = ",".join(map(address_of, names))
        founders = self._founders[cluster]
        peers = environment[_VARIABLES[cluster]]
        if name not in founders:
            environment["RAFT_JOIN"] = peers
            peers = address_of(name)
        if cluster == DATABASE:
            role = "primary" if name == founders[0] else "replica"
            environment |= {"DB_NODE_ID": name, "DB_PORT": str(PORT), "DB_PEERS": peers, "DB_ROLE": role}
        elif len(founders) > 1:
            environment["RAFT_PEERS"] = peers
        return environment | dict(self.setup.environment)
