"""The owner grows and shrinks one cluster, with commands that overlap, meet faults and are interrupted.

Each step adds or removes one or two nodes. The owner then repeats its commands until their outcome is known.
"""

import asyncio
import contextlib
import random
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import replace
from typing import Any, Final

from bookstore.backup.cut import find_leader
from bookstore.cli import upgrade
from tests.faults.system import faults, operations
from tests.faults.system.guarantees import until_repaired
from tests.faults.system.lasting import STALL_S_MAX
from tests.faults.system.shop import CommandFailed, SimulatedShop
from tests.faults.system.storm import Storm
from tests.faults.system.world.host import Host
from tests.faults.system.world.system import DATABASE, EXECUTORS, PAYMENT, QUEUE, Setup
from utils.cluster.topology import CLUSTER_NODES_MAX
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.rpc.errors import ServiceError

JOINED: Final = "this node has joined its cluster as a learner"
# The events of the important states.
GROWS_FROM_ONE: Final = "HAS GROWN A LONE NODE"
GROWS_TO_FIVE: Final = "HAS FIVE NODES"
SHRINKS_TO_ONE: Final = "HAS ONE NODE LEFT"
RETURNS: Final = {True: "RETURNS EMPTY WITH RECOVERY", False: "RETURNS EMPTY WITHOUT RECOVERY"}
CATCHING_UP: Final = "AIMS AT a node that catches up"
DURING_AN_ELECTION: Final = "AIMS AT a removal during an election"
TWO_REMOVALS: Final = "REMOVES TWO NODES"
INTERRUPTED: Final = "INTERRUPTS A COMMAND"

# The words that follow `bookstore cluster`, for each command.
_Commands = Sequence[tuple[str, ...]]
_SIZE_FIELDS: Final = {
    QUEUE: "queue_nodes",
    EXECUTORS: "executors",
    DATABASE: "database_nodes",
    PAYMENT: "payment_nodes",
}
_STORM_S: Final = 3.0
# A command starts within one of these times, and is interrupted within one of them, if at all.
_DELAYS_S_MAX: Final = (0.0, 0.02, 0.5, 2.0)
_PATIENCE_S: Final = 8.0


def prepare(setup: Setup, rng: random.Random) -> Setup:
    """Chooses the cluster, which is often founded by one node, and whether the shop runs with RAFT_RECOVERY."""
    cluster = rng.choice([name for name in _SIZE_FIELDS if name != EXECUTORS or not setup.bully])
    founders: dict[str, Any] = {_SIZE_FIELDS[cluster]: rng.choice((1, 1, 1, 2, 3, 5))}
    environment = {**setup.environment, "RAFT_RECOVERY": rng.choice(("on", "off"))}
    return replace(setup, resized=cluster, environment=environment, **founders)


async def grow_and_shrink(shop: SimulatedShop) -> None:
    owner = _Owner(shop)
    for size in (shop.rng.randint(3, CLUSTER_NODES_MAX), shop.rng.choice((1, 1, 2)), shop.rng.randint(2, 4)):
        while len(owner.members) != size:
            await owner.step_towards(size)


class _Owner:
    def __init__(self, shop: SimulatedShop) -> None:
        self._shop = shop
        self._rng = shop.rng
        self._cluster = shop.setup.resized
        # During a step, this also has the nodes that are being added or removed.
        self.members = shop.clusters[self._cluster]
        # A founder that lost its disk would otherwise found another cluster, with peers that have left this one.
        for node in self.members:
            node.environment["RAFT_JOIN"] = ",".join(shop.configured_addresses(self._cluster))

    async def step_towards(self, size: int) -> None:
        before = len(self.members)
        count = min(abs(size - before), self._rng.randint(1, 2))
        await (self._grow(count) if size > before else self._shrink(count))
        await until_repaired(self._shop)
        after = len(self.members)
        states = {GROWS_FROM_ONE: before == 1, SHRINKS_TO_ONE: after == 1, GROWS_TO_FIVE: after == CLUSTER_NODES_MAX}
        for state in filter(states.__getitem__, states):
            self._note(state)

    async def _grow(self, count: int) -> None:
        taken = {node.name for node in self.members}
        free = [name for name in self._shop.configured_names(self._cluster) if name not in taken]
        added = [self._start_empty(name) for name in self._rng.sample(free, count)]
        commands = [("add", self._cluster, node.name, node.address) for node in added]
        faults_ = (self._no_fault, self._storm, self._failover, self._partition_while_catching_up)
        await self._rng.choice(faults_)(added, commands)
        for node in added:
            await operations.add_for_sure(self._shop, self._cluster, node)

    async def _shrink(self, count: int) -> None:
        removed = self._rng.sample(self.members, count)
        if count > 1:
            self._note(TWO_REMOVALS)
        commands = [("remove", self._cluster, node.name) for node in removed]
        await self._rng.choice((self._no_fault, self._storm, self._failover, self._failover))(removed, commands)
        for node in removed:
            await operations.remove_for_sure(self._shop, self._cluster, node)
        for node in removed:
            self.members.remove(node)
            # Otherwise the removed node keeps running, which must do no harm.
            if self._rng.random() < 0.5:
                node.holds += 1
                node.terminate()

    def _start_empty(self, name: str) -> Host:
        node = self._shop.hosts.get(name)
        if node is None:
            node = self._shop.add_node(self._cluster, name)
        else:
            self._note(RETURNS[self._shop.setup.recovers])
            node.kill()
            node.disk.delete()
            node.holds = 0
            self.members.append(node)
        node.start()
        return node

    # Each of these runs the commands beside one kind of fault, and returns when both have ended.

    async def _no_fault(self, _changing: list[Host], commands: _Commands) -> None:
        await self._run(commands)

    async def _storm(self, changing: list[Host], commands: _Commands) -> None:
        await asyncio.gather(Storm(self._shop, changing).blow(_STORM_S), self._run(commands))

    async def _failover(self, changing: list[Host], commands: _Commands) -> None:
        """No removal may stop a cluster that can work without its dead leader."""
        shop = self._shop
        is_removal = commands[0][0] == "remove"
        has_majority = len(self.members) - (0 if is_removal else len(changing)) >= 3
        await shop.until(lambda: shop.leader(self._cluster).leading_term, f"{self._cluster} has a leader")
        with self._rng.choice((faults.dead, faults.silent))(shop.leader(self._cluster)):
            if is_removal and has_majority:
                self._note(DURING_AN_ELECTION)
            await self._run(commands)
            if has_majority:
                async with shop.within(2 * STALL_S_MAX, "the shop sells while only one node is down"):
                    await shop.customers.buy()

    async def _partition_while_catching_up(self, changing: list[Host], commands: _Commands) -> None:
        """The new nodes and some others are separated from the rest. They may know only an old configuration."""
        shop = self._shop

        async def partition() -> None:
            if await shop.events.next(JOINED, within_s=_STORM_S) is None:
                return
            await asyncio.sleep(self._rng.uniform(0, 0.01 + 20 * shop.setup.latency_us / 1e6))
            self._note(CATCHING_UP)
            rest = [node for node in self.members if node not in changing and self._rng.random() < 0.7]
            with faults.together(faults.partition(shop, node, rest) for node in self.members if node not in rest):
                await asyncio.sleep(self._rng.uniform(1, _STORM_S))

        await asyncio.gather(partition(), self._run(commands))

    async def _run(self, commands: _Commands) -> None:
        """Runs the commands concurrently, and up to two that change no membership."""
        calls = [self._shop.cluster(*words) for words in commands]
        others = [self._other_command() for _ in range(self._rng.randint(0, 2))]
        await asyncio.gather(*map(self._at_any_moment, (*calls, *others)))

    async def _at_any_moment(self, command: Coroutine[Any, Any, object]) -> None:
        await asyncio.sleep(self._a_while_s())
        patience_s = self._a_while_s() if self._rng.random() < 0.3 else _PATIENCE_S
        try:
            with contextlib.suppress(CommandFailed, ServiceError):
                async with asyncio.timeout(patience_s):
                    await command
        except TimeoutError:
            self._note(INTERRUPTED)

    async def _other_command(self) -> None:
        shop = self._shop
        cluster = self._rng.choice((self._cluster, self._rng.choice(shop.raft_clusters)))
        node = self._rng.choice(shop.clusters[cluster])
        commands: list[Callable[[], Awaitable[object]]] = [
            lambda: shop.cluster("transfer", cluster, node.name),
            lambda: shop.cluster("transfer", cluster),
            lambda: shop.cluster("snapshot", cluster),
            lambda: shop.cluster("status", cluster),
            lambda: upgrade.finish(shop.addresses(QUEUE)),
            lambda: self._abandon_a_backup(cluster),
            shop.status,
        ]
        await self._rng.choice(commands)()

    async def _abandon_a_backup(self, cluster: str) -> None:
        """A captured queue hands out no orders until its pause expires."""
        async with self._shop.stub(BackupServiceStub, cluster) as stub:
            await find_leader(stub)

    def _a_while_s(self) -> float:
        return self._rng.uniform(0, self._rng.choice(_DELAYS_S_MAX))

    def _note(self, what: str) -> None:
        self._shop.events.add("owner", what, cluster=self._cluster)
