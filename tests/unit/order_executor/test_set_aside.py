"""Orders that are set aside complete soon after their cause has ended, because that cause may be a mere outage."""

import asyncio

import pytest

from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import World, order_id, queued_order


@pytest.mark.parametrize(("orders", "failing_s", "recovery_s"), [(10, 30.0, 1.5), (30, 0.2, 0.9)])
async def test_orders_that_all_failed_complete_promptly(orders: int, failing_s: float, recovery_s: float) -> None:
    world = World({"Book A": orders})
    world.payment.poison = frozenset(map(order_id, range(orders)))
    world.queue.put(*map(queued_order, range(orders)))
    setup = Setup(world)
    async with setup.running():
        await asyncio.sleep(failing_s)
        assert world.queue.results == {}
        world.payment.poison = frozenset()
        await asyncio.sleep(recovery_s)
        assert len(world.queue.results) == orders
        await setup.all_complete()
