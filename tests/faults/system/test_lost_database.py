"""What the owner sees when the whole database returns to an older copy, or a refund cannot complete."""

import asyncio
import re

import pytest

from db_node.keyspace import COPIES_MAX
from tests.faults.system import faults
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.system import DATABASE, QUEUE, Setup
from utils.pb.billing_pb2 import SetLiveRequest
from utils.pb.billing_pb2_grpc import BillServiceStub
from utils.pb.witness_pb2 import AcceptStoreLossRequest
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.settings import stored

STOCK = "stock:plenty"


def test_an_order_that_the_database_has_lost_can_be_cancelled() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        shop.events.expected_alarms.add("alarm: a store has lost data")
        nodes = shop.clusters[DATABASE]
        before = await shop.database.read(STOCK, timeout_s=5)
        images = [node.disk.image() for node in nodes]
        order = await shop.customers.buy()
        with faults.together(map(faults.dead, nodes)):
            for node, image in zip(nodes, images, strict=True):
                node.disk.restore(image)
        await asyncio.sleep(3)
        assert "The database has lost its latest changes" in await shop.status()
        async with shop.stub(CrossCheckServiceStub, QUEUE) as queue:
            await queue.AcceptStoreLoss(AcceptStoreLossRequest(stores=[DATABASE]), timeout=10)
        async with shop.within(10, "the refund completes"):
            await shop.customers.refund(order)
        assert await shop.database.read(STOCK, timeout_s=5) == before
        assert await shop.status() == ""

    simulate(scenario)


@pytest.mark.parametrize(("is_live", "methods"), [(True, ()), (False, ("card", "bankTransfer"))])
def test_a_live_shop_that_loses_its_settings_accepts_no_test_card(is_live: bool, methods: tuple[str, ...]) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        shop.events.expected_alarms.add("alarm: a store has lost data")
        nodes = shop.clusters[DATABASE]
        images = [node.disk.image() for node in nodes]
        await shop.customers.buy()
        async with shop.stub(BillServiceStub, QUEUE) as queue:
            await queue.SetLive(SetLiveRequest(live=is_live), timeout=10)
        with faults.together(map(faults.dead, nodes)):
            for node, image in zip(nodes, images, strict=True):
                node.disk.restore(image)
        await asyncio.sleep(3)
        async with shop.stub(CrossCheckServiceStub, QUEUE) as queue:
            accepted = await queue.AcceptStoreLoss(AcceptStoreLossRequest(stores=[DATABASE]), timeout=10)
        entries = await shop.database.read_all(stored.PREFIX, timeout_s=5)
        settings = stored.decode({entry.key: entry.value for entry in entries})
        assert (settings.payment_methods, settings.is_catching_up, accepted.must_catch_up) == (
            methods,
            is_live,
            is_live,
        )

    simulate(scenario)


def test_with_bully_an_older_copy_stops_the_shop_until_its_loss_is_accepted() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        shop.events.expected_alarms.add("alarm: a store has lost data")
        nodes = shop.clusters[DATABASE]
        await asyncio.sleep(1)
        images = [node.disk.image() for node in nodes]
        await shop.database.write("price:plenty", 999, timeout_s=5)
        assert await shop.status() == ""
        with faults.together(map(faults.dead, shop.nodes)):
            for node, image in zip(nodes, images, strict=True):
                node.disk.restore(image)
        await asyncio.sleep(5)
        assert "The database has lost its latest changes" in await shop.status()
        async with shop.stub(CrossCheckServiceStub, QUEUE) as queue:
            await queue.AcceptStoreLoss(AcceptStoreLossRequest(stores=[DATABASE]), timeout=10)
        async with shop.within(10, "the shop sells"):
            await shop.customers.buy()

    simulate(scenario, Setup(bully=True))


def test_status_names_a_step_for_as_long_as_it_fails() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        shop.events.expected_alarms.add("alarm: a step failed with a non-transient error")
        order = await shop.customers.buy()
        await shop.database.write(STOCK, COPIES_MAX, timeout_s=5)
        refund = asyncio.create_task(shop.customers.refund(order))
        await asyncio.sleep(4)
        warning = f'({order.order_id}) waits, because the step "undo at database" keeps failing: {STOCK} would be'
        assert re.search(r"Order \d{3}-\d{3} " + re.escape(warning), await shop.status())
        await shop.database.write(STOCK, 1, timeout_s=5)
        await refund
        assert await shop.status() == ""

    simulate(scenario)
