"""The upgrade gate, with the real code of earlier releases. A node that exits at a format fails its test."""

import asyncio

import pytest

from bookstore.backup.cut import download
from bookstore.cli import upgrade
from order_queue.shop import machine
from payment.level_follower import POLL_S
from tests.faults.system import faults, upgrades
from tests.faults.system.guarantees import check_guarantees, until_repaired
from tests.faults.system.operations import LOST_STORE
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.upgrades import erasable_order, erase, switch
from tests.faults.system.world.releases import CURRENT, EARLIER, RELEASE_1_0, RELEASE_1_1, RELEASE_1_2, RELEASE_1_4
from tests.faults.system.world.system import DATABASE, PAYMENT, QUEUE, Setup
from utils.cluster.upgrades import active_level
from utils.db_client.client import Operation
from utils.db_client.keys import details_key
from utils.pb.backup_pb2 import CaptureStateRequest
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.pb.upgrade_pb2_grpc import UpgradeServiceStub
from utils.pb.witness_pb2 import AcceptStoreLossRequest
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.errors import FailedPrecondition
from utils.storage.format_levels import NEWEST_LEVEL

COMMAND = "`bookstore upgrade finish`"


async def journal_version(shop: SimulatedShop) -> int:
    """Returns the version that payment has after its next poll."""
    await asyncio.sleep(POLL_S + 1)
    async with shop.stub(BackupServiceStub, PAYMENT) as payment:
        capture = await payment.CaptureState(CaptureStateRequest(), timeout=5)
        content = b"".join([piece async for piece in download(payment, capture)])
    # This is `user_version` in SQLite's header.
    return int.from_bytes(content[60:64])


async def level(shop: SimulatedShop) -> int:
    async with shop.stub(UpgradeServiceStub, QUEUE) as queue:
        return await active_level(queue, timeout_s=5)


async def lose_queue_and_accept(shop: SimulatedShop) -> None:
    shop.events.expected_alarms.add(LOST_STORE)
    with faults.together(map(faults.dead, shop.clusters[QUEUE])):
        for node in shop.clusters[QUEUE]:
            node.disk.delete()
    async with shop.stub(CrossCheckServiceStub, QUEUE) as queue:
        await queue.AcceptStoreLoss(AcceptStoreLossRequest(stores=[QUEUE]), timeout=30)


async def refusal(shop: SimulatedShop) -> str:
    with pytest.raises(FailedPrecondition) as refused:
        await upgrade.finish(shop.addresses(QUEUE))
    return refused.value.message


@pytest.mark.parametrize(("release", "seed"), [("1.0", 0), ("1.0", 1), ("1.1", 2), ("1.2", 3)])
def test_the_guarantees_hold_through_random_upgrades_and_downgrades(release: str, seed: int) -> None:
    simulate(*upgrades.plan(seed, EARLIER[release]), seed=seed)


@pytest.mark.parametrize("payment_nodes", [1, 3])
def test_release_1_0_can_return_until_the_upgrade_is_finished(
    payment_nodes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "_FLAT_PAGES_MAX", -1)

    async def scenario(shop: SimulatedShop) -> None:
        order = await erasable_order(shop)
        await switch(shop, shop.nodes, CURRENT)
        with pytest.raises(FailedPrecondition, match=COMMAND):
            await erase(shop, order)
        # An empty disk is no sign of a new shop.
        with faults.dead(node := shop.leader(PAYMENT)), faults.disk_deleted(node):
            await asyncio.sleep(1)
        assert await journal_version(shop) == 5
        assert COMMAND in await shop.status()
        for cluster in shop.raft_clusters:
            await shop.cluster("snapshot", cluster)
        await switch(shop, shop.nodes, RELEASE_1_0)
        await check_guarantees(shop)

    simulate(scenario, Setup(release=RELEASE_1_0, payment_nodes=payment_nodes))


def test_finishing_needs_every_member_up_and_upgraded() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await erasable_order(shop)
        await switch(shop, shop.nodes, CURRENT)
        followers = sorted((shop.followers(cluster)[0] for cluster in shop.clusters), key=str)
        with faults.together(map(faults.dead, followers)):
            assert sorted((await refusal(shop)).split("; ")) == [f"{node} does not respond" for node in followers]
        # No service has this member in its settings.
        added = shop.add_node(DATABASE, "db-node4")
        added.start()
        await until_repaired(shop)
        assert await refusal(shop) == "db-node4 runs an earlier release"
        await switch(shop, [added], CURRENT)
        assert await upgrade.needs_finishing(shop.addresses(QUEUE))
        await upgrade.finish(shop.addresses(QUEUE))
        await erase(shop, order)
        assert await journal_version(shop) == 6
        assert COMMAND not in await shop.status()

    simulate(scenario, Setup(release=RELEASE_1_0, payment_nodes=3))


def test_a_shop_that_release_1_1_ran_keeps_its_features_and_can_return_to_it() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        order = await erasable_order(shop)
        await switch(shop, shop.nodes, CURRENT)
        await asyncio.sleep(2)
        await erase(shop, order)
        assert await level(shop) == 16
        assert COMMAND in await shop.status()
        await switch(shop, shop.nodes, RELEASE_1_1)
        await check_guarantees(shop)

    simulate(scenario, Setup(release=RELEASE_1_1))


def test_the_queue_does_not_follow_payment_while_one_of_its_nodes_is_old() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        old = shop.followers(QUEUE)[0]
        with faults.dead(old):
            for node in shop.nodes:
                if node is not old:
                    shop.install(node, CURRENT)
                    node.terminate()
            # Payment's first poll may still reach an old executor.
            await asyncio.sleep(2 * POLL_S)
            assert await level(shop) == 15
        await switch(shop, [old], CURRENT)
        await asyncio.sleep(POLL_S)
        assert await level(shop) == 16

    simulate(scenario, Setup(release=RELEASE_1_1))


def test_a_shop_of_release_1_2_keeps_its_level_without_its_queue_and_can_still_return() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await shop.customers.buy()
        await switch(shop, shop.nodes, CURRENT)
        await lose_queue_and_accept(shop)
        assert await level(shop) == 17
        await switch(shop, shop.nodes, RELEASE_1_2)
        async with shop.within(10, "the shop sells"):
            await shop.customers.buy()

    simulate(scenario, Setup(release=RELEASE_1_2))


def test_a_shop_of_release_1_4_upgrades_node_by_node_completes_its_stuck_order_and_goes_back() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await shop.database.transact([Operation(details_key("last"), r'{"title": "A\u0000B"}')], timeout_s=5)
        stuck = asyncio.create_task(shop.customers.buy({"last": 10}))
        await asyncio.sleep(4)
        assert "must not hold a NUL character" in await shop.status()
        for release in (CURRENT, RELEASE_1_4):
            for node in shop.nodes:
                await switch(shop, [node], release)
                await shop.customers.buy()
            assert stuck.done()
        await check_guarantees(shop)

    simulate(scenario, Setup(release=RELEASE_1_4))


def test_an_upgrade_stays_finished_if_the_queue_is_lost_immediately() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await shop.customers.buy()
        await switch(shop, shop.nodes, CURRENT)
        await upgrade.finish(shop.addresses(QUEUE))
        await lose_queue_and_accept(shop)
        assert await level(shop) == NEWEST_LEVEL

    simulate(scenario, Setup(release=RELEASE_1_1))


@pytest.mark.parametrize("recovery", ["on", "off"])
def test_a_new_shop_starts_finished(recovery: str) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        assert not await upgrade.needs_finishing(shop.addresses(QUEUE))
        assert await journal_version(shop) == 6

    simulate(scenario, Setup(environment={"RAFT_RECOVERY": recovery}))
