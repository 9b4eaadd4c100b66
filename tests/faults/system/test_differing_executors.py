"""Some executors lack a participant or the shop. `status` names them, and the others do the work."""

import asyncio
import contextlib

import pytest

from bookstore.operation.executor_setups import added_participants
from order_executor import node as executor_node
from order_executor.extension import Extension
from tests.faults.system import faults
from tests.faults.system.added_participant import NAME, AddedParticipant
from tests.faults.system.guarantees import check_guarantees
from tests.faults.system.lasting import FAILOVER_S_MAX
from tests.faults.system.run import simulate
from tests.faults.system.shop import CommandFailed, SimulatedShop
from tests.faults.system.world.host import Host
from tests.faults.system.world.loop import current_process
from tests.faults.system.world.system import EXECUTORS, Setup
from utils.extensions import SHOP_IS_MISSING

elections = pytest.mark.parametrize(
    "setup", [Setup(), pytest.param(Setup(bully=True), marks=pytest.mark.slow)], ids=["Raft", "Bully"]
)


@pytest.fixture
def without_shop(monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """The executors with these names lack the shop from their next start on."""
    names: set[str] = set()
    with_shop = executor_node._Extension

    def load() -> Extension:
        return Extension() if current_process().environment["NODE_ID"] in names else with_shop()

    monkeypatch.setattr(executor_node, "_Extension", load)
    return names


async def restart_and_elect(shop: SimulatedShop, node: Host) -> None:
    """With Bully, the node is elected only if it is the highest."""
    node.kill()
    await asyncio.sleep(3)
    if not shop.setup.bully:
        # The command fails if the node passes the leadership on before the command has seen it lead.
        with contextlib.suppress(CommandFailed):
            await shop.cluster("transfer", EXECUTORS, node.name)


async def has_seat(shop: SimulatedShop, seats: AddedParticipant) -> bool:
    async with shop.within(FAILOVER_S_MAX, "an order completes"):
        order = await shop.customers.buy()
    return order.order_id in await seats.sold()


@elections
def test_an_executor_that_lacks_a_participant_approves_no_order_without_it(setup: Setup) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        seats = AddedParticipant(shop)
        await seats.add()
        first, second, highest = shop.clusters[EXECUTORS]
        del highest.environment["PARTICIPANTS"]
        await restart_and_elect(shop, highest)
        assert await has_seat(shop, seats)
        assert f"PARTICIPANTS: {NAME} on {first} and {second}; none on {highest}." in await shop.status()
        assert await added_participants(shop.addresses(EXECUTORS)) == [NAME]

    simulate(scenario, setup)


@pytest.mark.slow
@elections
def test_a_participant_is_added_and_removed_one_node_at_a_time(setup: Setup) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        seats = AddedParticipant(shop)
        seats.host.start()
        for value in (f"{NAME}={seats.host.address}", ""):
            for node in reversed(shop.clusters[EXECUTORS]):
                node.environment["PARTICIPANTS"] = value
                await restart_and_elect(shop, node)
                is_asked = await has_seat(shop, seats)
            assert is_asked == bool(value)
        with faults.dead(shop.leader(EXECUTORS)):
            assert not await has_seat(shop, seats)
        await check_guarantees(shop)

    simulate(scenario, setup)


@elections
@pytest.mark.parametrize("count", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_executors_without_the_shop_leave_the_lead_to_one_that_carries_out_refunds(
    setup: Setup, count: int, without_shop: set[str]
) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        for node in shop.clusters[EXECUTORS][-count:]:
            without_shop.add(node.name)
            await restart_and_elect(shop, node)
        async with shop.within(FAILOVER_S_MAX, "a refund completes"):
            await shop.customers.refund(await shop.customers.buy())
        assert f"bookstore/shop is missing on {' and '.join(sorted(without_shop))}," in await shop.status()
        assert shop.leader(EXECUTORS).name not in without_shop

    simulate(scenario, setup)


@pytest.mark.slow
@elections
def test_orders_wait_until_an_executor_has_the_shop(setup: Setup, without_shop: set[str]) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        executors = shop.clusters[EXECUTORS]
        with faults.together(map(faults.dead, executors)):
            without_shop.update(node.name for node in executors)
        buying = asyncio.create_task(shop.customers.buy())
        await asyncio.sleep(6)
        assert SHOP_IS_MISSING in await shop.status()
        assert not buying.done()
        without_shop.remove(executors[0].name)
        executors[0].kill()
        async with shop.within(FAILOVER_S_MAX, "the order completes"):
            assert (await buying).is_approved

    simulate(scenario, setup)
