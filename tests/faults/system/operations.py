"""Scenarios in which the owner acts: membership changes, and the loss of more than a minority."""

import asyncio
import contextlib
from typing import Final

from tests.faults.system import faults
from tests.faults.system.guarantees import until_repaired
from tests.faults.system.shop import CommandFailed, SimulatedShop
from tests.faults.system.world.disk import DiskImage
from tests.faults.system.world.host import Host
from utils.cluster.witnesses import NAMES

LOST_STORE: Final = "alarm: a store has lost data"
_COMMAND_S_MAX: Final = 90.0
_NOTICED_S: Final = 6.0


async def add_and_remove_a_node(shop: SimulatedShop, cluster: str) -> None:
    """A new node joins, perhaps leads, and is removed again. Other faults may be going on."""
    node = shop.add_node(cluster, f"{cluster}_new")
    node.start()
    await add_for_sure(shop, cluster, node)
    with contextlib.suppress(CommandFailed):
        await shop.cluster("transfer", cluster, node.name)
    await asyncio.sleep(shop.rng.uniform(0, 3))
    await remove_for_sure(shop, cluster, node)
    # The removed node keeps running, which must do no harm.
    shop.clusters[cluster].remove(node)


async def replace_a_node(shop: SimulatedShop, cluster: str) -> None:
    node = shop.rng.choice(shop.clusters[cluster])
    with faults.silent(node):
        node.disk.delete()
        await shop.cluster("remove", cluster, node.name)
    await shop.cluster("replace", cluster, node.name)


async def recover_from_one_node(shop: SimulatedShop, cluster: str) -> None:
    """All followers lose their disks. The leader's log is complete, so `cluster recover` must lose nothing."""
    shop.events.expected_alarms.add(LOST_STORE)
    await shop.until(lambda: shop.leader(cluster).leading_term, f"{cluster} has a leader")
    followers = shop.followers(cluster)
    with faults.together(map(faults.dead, followers)):
        for node in followers:
            node.disk.delete()
        await asyncio.sleep(3)
    await asyncio.sleep(3)
    status = await shop.status()
    assert f"cluster recover {cluster}" in status, f"status does not advise a recovery: {status!r}"
    await shop.cluster("recover", cluster, "--yes")


async def start_without_disks(shop: SimulatedShop, cluster: str) -> None:
    """A cluster starts with its disks unmounted. The shop must stop until they return, one by one."""
    nodes = shop.clusters[cluster]
    with faults.together(map(faults.dead, nodes)):
        intact = _images(nodes)
        for node in nodes:
            node.disk.delete()
    await _expect_halt(shop, cluster)
    # Another election gives the empty cluster a higher term.
    shop.leader(cluster).kill()
    await asyncio.sleep(2)
    for node in shop.rng.sample(nodes, len(nodes)):
        _restart_from({node: intact[node]})
        await asyncio.sleep(shop.rng.uniform(0, 3))


async def start_from_old_copies(shop: SimulatedShop, cluster: str) -> None:
    """All nodes of a cluster return to an earlier state. The shop must stop until they get their own disks back."""
    nodes = shop.clusters[cluster]
    old = _images(nodes)
    await shop.customers.buy()
    await until_repaired(shop)
    intact = _images(nodes)
    _restart_from(old)
    await _expect_halt(shop, cluster)
    _restart_from(intact)


async def _expect_halt(shop: SimulatedShop, cluster: str) -> None:
    shop.events.expected_alarms.add(LOST_STORE)
    lost_at_s = shop.now_s
    await asyncio.sleep(_NOTICED_S)
    status = await shop.status()
    orders = shop.customers.verified_orders
    sold = [order.order_id for order in orders if order.placed_at_s > lost_at_s and order.outcome]
    assert not sold, f"guarantee 1: the shop completed {sold} without the data of {cluster}"
    assert f"--accept-loss {cluster}" in status, f"status does not say that {NAMES[cluster]} lost data: {status!r}"


def _images(nodes: list[Host]) -> dict[Host, DiskImage]:
    return {node: node.disk.image() for node in nodes}


def _restart_from(images: dict[Host, DiskImage]) -> None:
    with faults.together(map(faults.dead, images)):
        for node, image in images.items():
            node.disk.restore(image)


async def add_for_sure(shop: SimulatedShop, cluster: str, node: Host) -> None:
    await _insist(shop, "add", cluster, node.name, node.address)


async def remove_for_sure(shop: SimulatedShop, cluster: str, node: Host) -> None:
    await _insist(shop, "remove", cluster, node.name, done_if=f"{node.name} is not a member: the members are")


async def _insist(shop: SimulatedShop, *words: str, done_if: str | None = None) -> None:
    """Repeats a command until it succeeds, or its error shows that an earlier attempt did."""
    async with shop.within(_COMMAND_S_MAX, f"`cluster {' '.join(words)}` succeeds"):
        while True:
            try:
                await shop.cluster(*words)
            except CommandFailed as error:
                if done_if is not None and done_if in str(error):
                    return
                await asyncio.sleep(1)
            else:
                return
