"""A cluster of complete RaftNodes in virtual time, as in the simulation, but with faults scripted by the test."""

import asyncio
import dataclasses
import random
from collections.abc import Callable, Coroutine
from typing import Any

from tests.faults.simulation.invariants import Invariants
from tests.faults.simulation.loop import SimulatedLoop
from tests.faults.simulation.machines import Commands
from tests.faults.simulation.network import SimulatedNetwork
from tests.faults.simulation.node import SimulatedNode, World
from utils.raft.core.messages import RaftMessage
from utils.raft.io.node import RaftNode


class Stage:
    def __init__(self, *, snapshot_entries: int = 1_000, recovery: str = "off", seed: int = 1, size: int = 3) -> None:
        rng = random.Random(seed)
        self.loop = SimulatedLoop()
        node_ids = [f"node_{number}" for number in range(1, size + 1)]
        self.invariants = Invariants(node_ids, lambda: {node.node_id: node.durable_logs for node in self.nodes})
        self.world = World(
            rng,
            self.loop,
            self.invariants,
            Commands(rng),
            node_ids,
            snapshot_entries,
            snapshot_log_bytes=2**20,
            recovery=recovery,
        )
        self.nodes = [SimulatedNode(node_id, self.world) for node_id in node_ids]
        self.world.nodes.update({node.node_id: node for node in self.nodes})
        self._network = SimulatedNetwork(rng, self.loop, self._deliver)
        for node in self.nodes:
            node.network = self._network
            node.start()

    def add(self, node_id: str) -> SimulatedNode:
        """Starts a node with RAFT_JOIN and RAFT_RECOVERY=on."""
        node = SimulatedNode(node_id, dataclasses.replace(self.world, recovery="on"))
        self.nodes.append(node)
        node.network = self._network
        node.start()
        return node

    def run(self, seconds: float) -> None:
        self.loop.run_until(self.loop.now_us + round(seconds * 1e6))

    def run_while(self, condition: Callable[[], bool], seconds_max: float = 10.0) -> None:
        end_us = self.loop.now_us + round(seconds_max * 1e6)
        while condition():
            assert self.loop.now_us < end_us, f"nothing changed in {seconds_max} s"
            self.run(0.01)

    def leader(self, *, other_than: SimulatedNode | None = None) -> SimulatedNode:
        """Waits until a leader is ready, and returns it."""
        candidates = [node for node in self.nodes if node is not other_than]
        self.run_while(lambda: not any(node.raft is not None and node.raft.status.ready for node in candidates))
        return next(node for node in candidates if node.raft is not None and node.raft.status.ready)

    def others(self, node: SimulatedNode) -> list[SimulatedNode]:
        return [other for other in self.nodes if other is not node]

    def ask(self, node: SimulatedNode, what: Callable[[RaftNode], Coroutine[Any, Any, Any]]) -> "asyncio.Task[Any]":
        """Runs `what(raft_node)` as a task in the node's simulated process."""
        assert node.raft is not None
        assert node.process is not None
        return node.process.context.run(self.loop.create_task, what(node.raft))

    def propose(self, node: SimulatedNode, *, timeout_s: float = 1_000.0) -> "asyncio.Task[Any]":
        """Proposes a new command."""
        command = self.world.commands.next()[1]
        return self.ask(node, lambda raft: raft.propose(command, timeout_s=timeout_s))

    def commit(self, leader: SimulatedNode, count: int = 1) -> None:
        for _ in range(count):
            self._commit_one(leader)

    def isolate(self, node: SimulatedNode) -> None:
        self._network.separate([node.node_id], [other.node_id for other in self.others(node)])

    def drop_outgoing(self, node: SimulatedNode) -> None:
        """Creates a one-way partition: the node receives messages, but its outgoing messages are lost."""
        for other in self.others(node):
            self._network.break_link(node.node_id, other.node_id)

    def drop_incoming(self, node: SimulatedNode) -> None:
        """Creates a one-way partition: the node can send messages, but receives no messages."""
        for other in self.others(node):
            self._network.break_link(other.node_id, node.node_id)

    def clog(self, node: SimulatedNode) -> None:
        """Holds back the node's outgoing messages until `heal`."""
        for other in self.others(node):
            self._network.clog(node.node_id, other.node_id)

    def heal(self) -> None:
        self._network.heal()

    def all_agree(self) -> None:
        """Checks that all nodes converge to the same state."""
        last = self.invariants.committed_index
        for node in self.nodes:
            self._run_until_applied(node, last)
            assert node.machine is not None
            assert node.raft is not None
            self.invariants.compare_state(node.node_id, node.raft.status.last_applied, node.machine)

    def _commit_one(self, leader: SimulatedNode) -> None:
        proposal = self.propose(leader)
        self.run_while(lambda: not proposal.done())
        assert proposal.exception() is None

    def _run_until_applied(self, node: SimulatedNode, index: int) -> None:
        self.run_while(lambda: node.raft is None or node.raft.status.last_applied < index)

    def _deliver(self, message: RaftMessage) -> None:
        next(node for node in self.nodes if node.node_id == message.recipient).deliver(message)
