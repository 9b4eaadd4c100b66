"""Random faults that overlap."""

import asyncio
import contextlib
import random
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import Final

from tests.faults.simulation.pauses import random_pauses
from tests.faults.system import aimed, faults
from tests.faults.system.faults import Fault, HostFault
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.host import Host
from tests.faults.system.world.network import LinkFault
from tests.faults.system.world.system import PAYMENT

_FAULT_S_MAX: Final = (0.1, 1.0, 3.0, 7.0)
_AIMED_SHARES: Final = (0.0, 0.2, 0.5)
_BACKGROUND_CHANCE: Final = 0.25
_SWALLOWING_MAX: Final = 4
CLEAN_FAULTS: Final = (faults.dead, faults.silent, faults.stopped, faults.hung)
_LIMPING_FAULTS: Final = (faults.slow, faults.erroring, faults.disk_slow, faults.disk_hung)
_WRITE_FAULTS: Final = (faults.disk_erroring, faults.disk_full, faults.torn_write)
_DATA_LOSSES: Final = (faults.disk_deleted, faults.disk_truncated, faults.disk_damaged)


def victim(shop: SimulatedShop, clusters: list[str]) -> Host:
    cluster = shop.rng.choice(clusters)
    return shop.leader(cluster) if shop.rng.random() < 0.6 else shop.rng.choice(shop.clusters[cluster])


class Storm:
    """Overlapping faults. Each storm has only a few kinds, so that rare combinations repeat (swarm testing)."""

    def __init__(self, shop: SimulatedShop, changing: Collection[Host] = ()) -> None:
        """`changing` has the nodes that may be added or removed meanwhile."""
        self._shop = shop
        self._rng = shop.rng
        # Only these nodes lose data, so that each cluster stays within the failure model.
        lasting = [[node for node in shop.clusters[name] if node not in changing] for name in shop.raft_clusters]
        self._fragile = [self._rng.choice(nodes) for nodes in lasting if len(nodes) >= 3 and shop.setup.recovers]

    async def blow(self, duration_s: float) -> None:
        with faults.together(self._background_faults()):
            await self._blow(duration_s)

    def _background_faults(self) -> Iterator[Fault]:
        """These last for the whole storm. They have their own generator, so they change no other storm."""
        shop = self._shop
        rng = random.Random(f"background {shop.seed}")
        if rng.random() < _BACKGROUND_CHANCE:
            yield faults.pausing(shop, random_pauses(shop.loop, rng))
        if rng.random() < _BACKGROUND_CHANCE:
            sockets = faults.busy_sockets(shop)
            for socket in rng.sample(sockets, min(len(sockets), rng.randint(1, _SWALLOWING_MAX))):
                yield faults.swallowing(shop, socket)

    async def _blow(self, duration_s: float) -> None:
        kinds = self._rng.sample(self._kinds(), self._rng.randint(2, 8))
        interval_s = self._rng.choice((0.7, 2.0))
        aimed_share = self._rng.choice(_AIMED_SHARES)
        aimed_faults = [*aimed.possible_in(self._shop), *[aimed.after_a_step] * 5]
        end_s = self._shop.now_s + duration_s
        async with asyncio.TaskGroup() as group:
            group.create_task(aimed.after_a_rare_step(self._shop, duration_s))
            while self._shop.now_s < end_s:
                group.create_task(self._inject(self._rng.choice(kinds)))
                if self._rng.random() < aimed_share:
                    group.create_task(self._rng.choice(aimed_faults)(self._shop))
                await asyncio.sleep(min(self._rng.expovariate(1 / interval_s), duration_s / 3))

    async def _inject(self, kind: Callable[[], Fault]) -> None:
        # An order takes milliseconds, so a fault at a random moment would rarely interrupt one.
        self._shop.customers.add_visitor(is_varied=True)
        await asyncio.sleep(self._rng.uniform(0, 0.015 + 20 * self._shop.setup.latency_us / 1e6))
        with kind():
            await asyncio.sleep(self._rng.uniform(0, self._rng.choice(_FAULT_S_MAX)))

    def _kinds(self) -> list[Callable[[], Fault]]:
        shop = self._shop
        kinds: list[Callable[[], Fault]] = [self._blackout, self._dead_machine, self._partition, self._postgres_outage]
        kinds += [partial(self._on_any_node, fault) for fault in (*CLEAN_FAULTS, *_LIMPING_FAULTS, *_WRITE_FAULTS)]
        if self._fragile:
            kinds += [partial(self._on_fragile_node, fault) for fault in _DATA_LOSSES]
        kinds += [partial(self._bad_links, kind) for kind in LinkFault]
        kinds.append(partial(faults.dns_down, shop))
        kinds.append(partial(self._on_any_node, faults.clock_stepped))
        if PAYMENT not in shop.raft_clusters:
            kinds.append(self._lost_journal)
        return kinds

    def _any_node(self) -> Host:
        return victim(self._shop, list(self._shop.clusters))

    def _on_any_node(self, fault: HostFault) -> Fault:
        return fault(self._any_node())

    def _on_fragile_node(self, fault: HostFault) -> Fault:
        return fault(self._rng.choice(self._fragile))

    def _lost_journal(self) -> Fault:
        payment = self._shop.leader(PAYMENT)
        return faults.together([faults.dead(payment), faults.disk_deleted(payment)])

    def _blackout(self) -> Fault:
        return faults.together(map(faults.silent, self._shop.nodes))

    def _dead_machine(self) -> Fault:
        """A machine has one node of each cluster."""
        nodes = [victim(self._shop, [cluster]) for cluster in self._shop.replicated]
        return faults.together(map(faults.silent, nodes))

    def _some_hosts(self) -> list[Host]:
        hosts = [*self._shop.nodes, self._shop.orchestrator]
        return self._rng.sample(hosts, self._rng.randint(2, len(hosts)))

    def _partition(self) -> Fault:
        return faults.partition(self._shop, self._any_node(), self._some_hosts())

    def _bad_links(self, kind: LinkFault) -> Fault:
        node = self._any_node()
        others = [host.name for host in self._some_hosts()]
        if self._rng.random() < 0.5:
            return faults.links(self._shop, [(node.name, it) for it in others], kind, f"links from {node} to {others}")
        return faults.links(self._shop, [(it, node.name) for it in others], kind, f"links from {others} to {node}")

    @contextlib.contextmanager
    def _postgres_outage(self) -> Iterator[None]:
        with faults.postgres_down(self._shop, self._rng.choice(list(LinkFault))):
            # Only a backup could bring back the orders that the queue has evicted.
            if "QUEUE_REMEMBERED_MAX" not in self._shop.setup.environment and self._rng.random() < 0.5:
                self._shop.events.add("PostgreSQL", "FAULT lost data")
                self._shop.postgres.lose_data()
            yield
