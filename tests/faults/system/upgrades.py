"""Runs the previous release beside this checkout, with random upgrades, downgrades and crashes.

Half of the runs end by returning to that release. The others finish the upgrade, and meet further faults.
"""

import asyncio
import contextlib
import random
from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Final

from bookstore.cli import upgrade
from tests.faults.system import aimed, faults, seeds, thresholds, transfers
from tests.faults.system.customers import Order
from tests.faults.system.guarantees import RECOVERY_S_MAX, check_guarantees, until_repaired
from tests.faults.system.lasting import Cell
from tests.faults.system.run import Scenario
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.host import Host
from tests.faults.system.world.releases import CURRENT, Release
from tests.faults.system.world.system import QUEUE, Setup
from utils.pb.change_pb2 import ChangeOrderRequest
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.rpc.errors import ServiceError

_STEPS: Final = 5
_FAULTS_AFTER_FINISH: Final = 3
_IMPORT_BYTES: Final = 200_000


def plan(seed: int, release: Release) -> tuple[Scenario, Setup]:
    """Every second seed also imports books, so that large messages travel between the releases."""
    setup = replace(seeds.usual_setup(seed), release=release)
    if seed % 2:
        return partial(_play, imports=True), thresholds.allow_large_data(setup)
    return partial(_play, imports=False), setup


def half_upgraded(cell: Cell, release: Release) -> tuple[Scenario, Setup]:
    """Plays a cell of the table while half of the nodes, chosen at random, still run `release`."""

    async def play(shop: SimulatedShop) -> None:
        await until_repaired(shop)
        rng = random.Random(f"{cell.name} {shop.rng.random()}")
        await switch(shop, rng.sample(shop.nodes, len(shop.nodes) // 2), CURRENT)
        await cell.play(shop)

    return play, replace(cell.setup, release=release)


async def switch(shop: SimulatedShop, nodes: Iterable[Host], release: Release) -> None:
    """Restarts the nodes together with the code of `release`, and waits until the shop has recovered."""
    before = {node: node.process for node in nodes}
    for node in before:
        shop.install(node, release)
        node.terminate()
    await shop.until(lambda: all(node.process not in (None, old) for node, old in before.items()), "nodes restart", 30)
    await until_repaired(shop)


async def stop_and_install(shop: SimulatedShop, nodes: list[Host], release: Release) -> None:
    """Stops all the nodes before it starts any with `release`. Unlike `switch`, it does not wait until they work."""
    with faults.together(map(faults.dead, nodes)):
        for node in nodes:
            shop.install(node, release)
        await asyncio.sleep(1)


async def finish(shop: SimulatedShop) -> None:
    await upgrade.finish(shop.addresses(QUEUE))
    shop.has_finished_upgrade = True


async def erase(shop: SimulatedShop, order: Order) -> None:
    """Uses the feature of level 16."""
    request = ChangeOrderRequest(order_id=order.order_id, change='{"type": "erase_all"}', operator="owner")
    async with shop.stub(ChangeServiceStub, QUEUE) as queue:
        await queue.ChangeOrder(request, timeout=10)


async def erasable_order(shop: SimulatedShop) -> Order:
    order = await shop.customers.buy(discount_code="ADA-40")
    await shop.customers.refund(order)
    return order


async def _play(shop: SimulatedShop, *, imports: bool) -> None:
    """A node that meets a format which it cannot read exits, and that fails the run."""
    rng, earlier = shop.rng, shop.setup.release
    await until_repaired(shop)
    shop.customers.start(3, is_varied=True)
    for _ in range(_STEPS):
        nodes = rng.sample(shop.nodes, rng.randint(1, len(shop.nodes)))
        await switch(shop, nodes, rng.choice((CURRENT, CURRENT, earlier)))
        with contextlib.suppress(ServiceError):
            await erase(shop, await erasable_order(shop))
        if imports:
            await _import_books(shop)
        await _survive_a_fault(shop)
    if rng.random() < 0.5:
        await switch(shop, shop.nodes, earlier)
    else:
        await switch(shop, shop.nodes, CURRENT)
        await finish(shop)
        # The clusters change their formats one after another, and then have logs with both.
        for _ in range(_FAULTS_AFTER_FINISH):
            await _survive_a_fault(shop)
    await check_guarantees(shop)


async def _survive_a_fault(shop: SimulatedShop) -> None:
    fault = _crash if shop.rng.random() < 0.6 else shop.rng.choice(aimed.possible_in(shop))
    await fault(shop)
    await until_repaired(shop)


async def _import_books(shop: SimulatedShop) -> None:
    books = transfers.new_books(shop, _IMPORT_BYTES)
    async with shop.within(RECOVERY_S_MAX, "an import completes"):
        await transfers.store(shop, books)
        await transfers.check_stored(shop, books)


async def _crash(shop: SimulatedShop) -> None:
    rng = shop.rng
    node = rng.choice(shop.clusters[rng.choice(shop.raft_clusters)])
    with rng.choice((faults.dead, faults.silent))(node):
        # A node without its disk needs the log or a snapshot from a leader, which may run the other release.
        if rng.random() < 0.3:
            node.disk.delete()
        await asyncio.sleep(rng.uniform(0, 2))
