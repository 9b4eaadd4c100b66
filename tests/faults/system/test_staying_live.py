"""The queue knows that a shop is live, and the settings follow it."""

import asyncio

from tests.faults.system.guarantees import until_repaired
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.upgrades import stop_and_install
from tests.faults.system.world.releases import CURRENT, OLD_AT_16
from tests.faults.system.world.system import QUEUE, Setup
from utils.db_client.client import Operation
from utils.pb.billing_pb2 import SetLiveRequest
from utils.pb.billing_pb2_grpc import BillServiceStub
from utils.settings import stored
from utils.settings.schema import ShopSettings

IN_TEST_MODE = ShopSettings(name="Moor Books")
# The queue compares the stores every five seconds.
ROUND_S = 6


async def set_live(shop: SimulatedShop, *values: bool) -> None:
    async with shop.stub(BillServiceStub, QUEUE) as queue:
        for live in values:
            await queue.SetLive(SetLiveRequest(live=live), timeout=10)


async def store_test_mode(shop: SimulatedShop) -> None:
    operations = [Operation(key, value) for key, value in stored.encode(IN_TEST_MODE).items()]
    await shop.database.transact(operations, timeout_s=5)


async def settings_of(shop: SimulatedShop) -> ShopSettings:
    entries = await shop.database.read_all(stored.PREFIX, timeout_s=5)
    return stored.decode({entry.key: entry.value for entry in entries})


def test_a_shop_that_an_old_release_returned_to_test_mode_is_live_after_the_upgrade() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await store_test_mode(shop)
        await set_live(shop, True, False)
        order = await shop.customers.buy()
        assert not (await shop.customers.look_up(order, from_leader=True)).is_test

        await stop_and_install(shop, shop.nodes, CURRENT)
        await until_repaired(shop)
        await asyncio.sleep(ROUND_S)

        settings = await settings_of(shop)
        assert (settings.name, settings.is_live, settings.payment_methods) == ("Moor Books", True, ())
        assert (await shop.customers.look_up(order, from_leader=True)).is_test

    simulate(scenario, Setup(release=OLD_AT_16))


def test_a_shop_accepts_no_test_card_if_going_live_stops_before_the_settings_are_stored() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await store_test_mode(shop)
        await asyncio.sleep(ROUND_S)
        assert await settings_of(shop) == IN_TEST_MODE
        await set_live(shop, True)
        await asyncio.sleep(ROUND_S)
        assert (await settings_of(shop)).payment_methods == ()

    simulate(scenario)
