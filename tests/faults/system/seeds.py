"""The random mode. A seed chooses the setup, a plot, its faults and every delay."""

import asyncio
import random
from dataclasses import replace
from functools import partial
from typing import Final

from tests.faults.system import aimed, failovers, faults, operations, resizing, starvation, thresholds, transfers
from tests.faults.system.added_participant import add_fail_and_remove
from tests.faults.system.failing_orders import fail_any_order
from tests.faults.system.guarantees import RECOVERY_S_MAX, check_guarantees, until_repaired
from tests.faults.system.lasting import FAILOVER_S_MAX
from tests.faults.system.run import Scenario
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.storm import CLEAN_FAULTS, Storm, victim
from tests.faults.system.world.system import PAYMENT, Setup

_STORM_S: Final = 12.0
_FAILOVERS: Final = 3
_ORDER_INTERVAL_S: Final = 1.5
_SIZES: Final = (1, 2, 3, 3, 3, 4, 5)
_CLOCK_DRIFTS: Final = (0.0, 0.001, 0.1)
_CLOCK_SKEWS_S: Final = (0.0, 2.0, 86_400.0)


def plan(seed: int) -> tuple[Scenario, Setup]:
    """Any 58 consecutive seeds have every plot."""
    plot = _plot_of(seed)
    rng = random.Random(f"sizes {seed}")
    setup = usual_setup(seed)
    sizes = [size for size in _SIZES if size >= _SIZES_MIN.get(plot, 1)]
    setup = replace(setup, queue_nodes=rng.choice(sizes), database_nodes=rng.choice(sizes), executors=rng.choice(sizes))
    if setup.payment_nodes > 1:
        setup = replace(setup, payment_nodes=rng.choice(sizes))
    if plot is resizing.grow_and_shrink:
        setup = resizing.prepare(setup, rng)
    if plot in _WITH_LARGE_DATA:
        setup = thresholds.allow_large_data(setup)
    if plot is fail_any_order:
        setup = thresholds.leave_room_beside_a_stuck_order(setup)
    if plot is add_fail_and_remove:
        setup = thresholds.leave_room_while_payment_hangs(setup)
    return partial(_play, plot), setup


def usual_setup(seed: int) -> Setup:
    """Returns a setup in which each cluster survives the loss of a node."""
    plot = _plot_of(seed)
    rng = random.Random(f"setup {seed}")
    times_failovers = plot in _WITH_TIMED_FAILOVERS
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
        latency_us=rng.choice((100, 500) if times_failovers else (100, 500, 3_000, 15_000)),
        iteration_us=rng.choice((2, 20, 200)),
        clock_drift=rng.choice(_CLOCK_DRIFTS),
        clock_skew_s=rng.choice(_CLOCK_SKEWS_S),
    )
    # A refused customer pauses, which would count as a slow failover. So would a longer election timeout.
    setup = thresholds.shrink(setup, seed, may_refuse=not times_failovers)
    return thresholds.make_uneven(setup) if not times_failovers and rng.random() < 0.5 else setup


def _plot_of(seed: int) -> Scenario:
    return _PLOTS[seed % len(_PLOTS)]


async def _play(plot: Scenario, shop: SimulatedShop) -> None:
    await until_repaired(shop)
    shop.customers.start(_ORDER_INTERVAL_S, is_varied=True)
    await plot(shop)
    await check_guarantees(shop)


async def _storm(shop: SimulatedShop) -> None:
    await Storm(shop).blow(_STORM_S)


async def _slow_storm(shop: SimulatedShop) -> None:
    """Faults interrupt large transfers on slow links, perhaps on a slow CPU too."""
    books = transfers.new_books(shop, transfers.BATCH_BYTES)
    starved = shop.rng.choice(([], shop.nodes))
    with faults.slow_network(shop, transfers.any_speed(shop)):
        importing = asyncio.create_task(transfers.store(shop, books))
        with faults.starved(shop, starved, starvation.any_quota(shop)):
            await Storm(shop).blow(_STORM_S)
        async with shop.within(2 * RECOVERY_S_MAX, "an interrupted import completes, although the links stay slow"):
            await importing
            await transfers.until_replicated(shop)
            await shop.customers.buy()
    await until_repaired(shop)
    await transfers.check_stored(shop, books)


async def _aimed_faults(shop: SimulatedShop) -> None:
    """Each aimed fault meets a working shop, because in a storm its moment often never comes."""
    plots = [*aimed.possible_in(shop), aimed.after_a_step]
    shop.rng.shuffle(plots)
    for plot in plots:
        await recover_from(plot, shop)
    # The final check then sees only what the snapshots and the logs have kept.
    with faults.together(map(faults.silent, shop.nodes)):
        pass


async def recover_from(plot: Scenario, shop: SimulatedShop) -> None:
    """The waiting orders must complete now, because the next fault's failover could rescue one that is stuck."""
    await plot(shop)
    async with shop.within(RECOVERY_S_MAX, f"guarantee 1: the shop recovers from {plot.__name__}"):
        await asyncio.gather(shop.customers.until_served(), shop.customers.buy())


async def _membership_change(shop: SimulatedShop) -> None:
    cluster = shop.rng.choice(shop.raft_clusters)
    await asyncio.gather(Storm(shop).blow(_STORM_S / 2), operations.add_and_remove_a_node(shop, cluster))
    await until_repaired(shop)
    await operations.replace_a_node(shop, cluster)


async def _lost_majority(shop: SimulatedShop) -> None:
    await Storm(shop).blow(_STORM_S / 4)
    await until_repaired(shop)
    await operations.recover_from_one_node(shop, shop.rng.choice(shop.raft_clusters))


async def _lost_cluster(shop: SimulatedShop) -> None:
    await asyncio.sleep(shop.rng.uniform(1, 4))
    # Payment refills itself from the other stores.
    cluster = shop.rng.choice([cluster for cluster in shop.raft_clusters if cluster != PAYMENT])
    lose = shop.rng.choice((operations.start_without_disks, operations.start_from_old_copies))
    await lose(shop, cluster)


async def _failovers(shop: SimulatedShop) -> None:
    """One node at a time fails and returns. A later failover meets the connections that an earlier one broke."""
    for _ in range(_FAILOVERS):
        await asyncio.sleep(shop.rng.uniform(1, 3))
        fault = shop.rng.choice((*CLEAN_FAULTS, partial(faults.isolated, shop)))
        with fault(victim(shop, shop.replicated)):
            shop.customers.add_visitor()
            await asyncio.sleep(FAILOVER_S_MAX + 1)
        await until_repaired(shop)
        stall_s = shop.customers.longest_stall_s(since_s=shop.customers.orders[1].placed_at_s)
        assert stall_s <= FAILOVER_S_MAX, f"no order completed for {stall_s:.1f} s while only one node was faulty"


def _fault_plots(*storms: Scenario) -> tuple[Scenario, ...]:
    return (
        *(_failovers, _membership_change, _lost_majority, _lost_cluster),
        *storms,
        *[_aimed_faults] * 2,
        *[resizing.grow_and_shrink] * 3,
    )


_FAULT_PLOTS: Final = (
    _fault_plots(*[_storm] * 4) + _fault_plots(_storm, fail_any_order, add_fail_and_remove, _storm) * 2
)
_SLOW_PLOTS: Final[tuple[Scenario, ...]] = (
    *(transfers.import_a_batch, transfers.catch_up, starvation.starve_all_hosts, _slow_storm) * 2,
    *(transfers.catch_up, transfers.read_the_books, starvation.starve_one_host, starvation.starve_all_hosts),
    _slow_storm,
)
_TIMED_PLOTS: Final[tuple[Scenario, ...]] = (
    *(failovers.during_pauses, failovers.swallowing_connections) * 2,
    *(failovers.during_pauses, failovers.on_a_calm_machine),
)
_PLOTS: Final = _FAULT_PLOTS + _SLOW_PLOTS + _TIMED_PLOTS
_WITH_TIMED_FAILOVERS: Final = (_failovers, starvation.starve_all_hosts, starvation.starve_one_host, *_TIMED_PLOTS)
_WITH_LARGE_DATA: Final = (transfers.import_a_batch, transfers.catch_up, transfers.read_the_books, _slow_storm)
# These plots need clusters with a follower, or with a majority that survives one node.
_SIZES_MIN: Final[dict[Scenario, int]] = {
    _failovers: 3,
    failovers.on_a_calm_machine: 3,
    failovers.during_pauses: 3,
    _membership_change: 3,
    _lost_majority: 2,
    transfers.catch_up: 3,
}
