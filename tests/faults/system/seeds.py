"""The random mode. A seed chooses the setup, a plot, its faults and every delay."""

import asyncio
import contextlib
import random
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

from tests.faults.system import aimed, faults, operations, thresholds
from tests.faults.system.faults import Fault, HostFault
from tests.faults.system.guarantees import RECOVERY_S_MAX, check_guarantees, until_repaired
from tests.faults.system.lasting import FAILOVER_S_MAX
from tests.faults.system.run import Scenario
from tests.faults.system.shop import Shop
from tests.faults.system.world.host import Host
from tests.faults.system.world.network import LinkFault
from tests.faults.system.world.system import PAYMENT, Setup

_STORM_S: Final = 12.0
_FAULT_S_MAX: Final = (0.1, 1.0, 3.0, 7.0)
_FAILOVERS: Final = 3
_ORDER_INTERVAL_S: Final = 1.5
_AIMED_SHARES: Final = (0.0, 0.2, 0.5)
_CLEAN_FAULTS: Final = (faults.dead, faults.silent, faults.stopped, faults.hung)
_LIMPING_FAULTS: Final = (faults.slow, faults.erroring, faults.disk_slow, faults.disk_hung)
_WRITE_FAULTS: Final = (faults.disk_erroring, faults.disk_full, faults.torn_write)
_DATA_LOSSES: Final = (faults.disk_deleted, faults.disk_truncated, faults.disk_damaged)


def plan(seed: int) -> tuple[Scenario, Setup]:
    """Ten consecutive seeds have every plot."""
    plot = _PLOTS[seed % len(_PLOTS)]
    rng = random.Random(f"setup {seed}")
    # One of the aimed faults needs Bully.
    bully = rng.random() < (0.5 if plot is _aimed_faults else 0.25)
    environment = {}
    if not bully and plot is _storm and rng.random() < 0.3:
        environment["LEADERSHIP_ROTATION"] = "every:5"
    setup = Setup(
        bully=bully,
        executors=rng.choice((3, 3, 3, 5)),
        payment_nodes=rng.choice((1, 1, 3)),
        environment=environment,
        # The limit on a failover is for a local network.
        latency_us=rng.choice((100, 500) if plot is _failovers else (100, 500, 3_000, 15_000)),
        iteration_us=rng.choice((2, 20, 200)),
    )
    # A refused customer pauses, which would count as a slow failover.
    return partial(_play, plot), thresholds.shrink(setup, seed, may_refuse=plot is not _failovers)


async def _play(plot: Scenario, shop: Shop) -> None:
    await until_repaired(shop)
    shop.customers.start(_ORDER_INTERVAL_S, is_varied=True)
    await plot(shop)
    await check_guarantees(shop)


async def _storm(shop: Shop) -> None:
    await _Storm(shop).blow(_STORM_S)


async def _aimed_faults(shop: Shop) -> None:
    """Each aimed fault meets a working shop, because in a storm its moment often never comes."""
    plots = [*aimed.possible_in(shop), aimed.after_a_step]
    shop.rng.shuffle(plots)
    for plot in plots:
        await recover_from(plot, shop)
    # The final check then sees only what the snapshots and the logs have kept.
    with faults.together(map(faults.silent, shop.nodes)):
        pass


async def recover_from(plot: Scenario, shop: Shop) -> None:
    """The waiting orders must complete now, because the next fault's failover could rescue one that is stuck."""
    await plot(shop)
    async with shop.within(RECOVERY_S_MAX, f"guarantee 1: the shop recovers from {plot.__name__}"):
        await asyncio.gather(shop.customers.until_served(), shop.customers.buy())


async def _membership_change(shop: Shop) -> None:
    cluster = shop.rng.choice(shop.raft_clusters)
    await asyncio.gather(_Storm(shop).blow(_STORM_S / 2), operations.add_and_remove_a_node(shop, cluster))
    await until_repaired(shop)
    await operations.replace_a_node(shop, cluster)


async def _lost_majority(shop: Shop) -> None:
    await _Storm(shop).blow(_STORM_S / 4)
    await until_repaired(shop)
    await operations.recover_from_one_node(shop, shop.rng.choice(shop.raft_clusters))


async def _lost_cluster(shop: Shop) -> None:
    await asyncio.sleep(shop.rng.uniform(1, 4))
    # Payment refills itself from the other stores.
    cluster = shop.rng.choice([cluster for cluster in shop.raft_clusters if cluster != PAYMENT])
    lose = shop.rng.choice((operations.start_without_disks, operations.start_from_old_copies))
    await lose(shop, cluster)


async def _failovers(shop: Shop) -> None:
    """One node at a time fails and returns. A later failover meets the connections that an earlier one broke."""
    for _ in range(_FAILOVERS):
        await asyncio.sleep(shop.rng.uniform(1, 3))
        fault = shop.rng.choice((*_CLEAN_FAULTS, partial(faults.isolated, shop)))
        with fault(_victim(shop, shop.replicated)):
            shop.customers.add_visitor()
            await asyncio.sleep(FAILOVER_S_MAX + 1)
        await until_repaired(shop)
        stall_s = shop.customers.longest_stall_s(since_s=shop.customers.orders[1].placed_at_s)
        assert stall_s <= FAILOVER_S_MAX, f"no order completed for {stall_s:.1f} s while only one node was faulty"


_PLOTS: Final = (_failovers, _membership_change, _lost_majority, _lost_cluster, *[_storm] * 4, *[_aimed_faults] * 2)


def _victim(shop: Shop, clusters: list[str]) -> Host:
    cluster = shop.rng.choice(clusters)
    return shop.leader(cluster) if shop.rng.random() < 0.6 else shop.rng.choice(shop.clusters[cluster])


class _Storm:
    """Overlapping faults. Each storm has only a few kinds, so that rare combinations repeat (swarm testing)."""

    def __init__(self, shop: Shop) -> None:
        self._shop = shop
        self._rng = shop.rng
        # Only these nodes lose data, so that each cluster stays within the failure model.
        self._fragile = [self._rng.choice(shop.clusters[cluster]) for cluster in shop.raft_clusters]

    async def blow(self, duration_s: float) -> None:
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
        kinds += [partial(self._on_any_node, fault) for fault in (*_CLEAN_FAULTS, *_LIMPING_FAULTS, *_WRITE_FAULTS)]
        kinds += [partial(self._on_fragile_node, fault) for fault in _DATA_LOSSES]
        kinds += [partial(self._bad_links, kind) for kind in LinkFault]
        kinds.append(partial(faults.dns_down, shop))
        if PAYMENT not in shop.replicated:
            kinds.append(self._lost_journal)
        return kinds

    def _any_node(self) -> Host:
        return _victim(self._shop, list(self._shop.clusters))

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
        nodes = [_victim(self._shop, [cluster]) for cluster in self._shop.replicated]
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
