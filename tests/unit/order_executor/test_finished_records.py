"""The record that an order is fully acknowledged shares the next decision's log entry, unless something awaits it."""

import asyncio

import pytest

from order_executor import leader_epoch
from order_executor.steps import FINISHED_DELAY_S
from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import World, queued_order
from tests.support.waiting import eventually_async

SOON_S = FINISHED_DELAY_S / 2


@pytest.mark.parametrize("group", [1, 64])
async def test_each_group_of_orders_takes_one_log_entry(group: int) -> None:
    setup = Setup(World({"Book A": 1_000}))
    async with setup.running():
        for first in range(0, 5 * group, group):
            setup.world.queue.put(*map(queued_order, range(first, first + group)))
            await asyncio.sleep(0.3)
        assert len(setup.node.commands) == 5
        await setup.all_complete()


async def test_a_stop_does_not_wait_for_the_delay() -> None:
    setup = Setup(World())
    setup.world.queue.put(queued_order(1))
    setup.node.transfer_fails.set()
    async with setup.running(), asyncio.timeout(SOON_S):
        await asyncio.sleep(SOON_S / 2)
        assert setup.world.queue.is_done
        await setup.executor.retire()
    assert setup.decisions.finished_count == 1


async def test_a_rotation_does_not_wait_for_the_delay() -> None:
    setup = Setup(World(), rotate_after=1)
    setup.world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: setup.node.transfers, "it hands over", SOON_S)
    assert setup.decisions.finished_count == 1


async def test_a_leader_without_room_does_not_wait_for_the_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leader_epoch, "HELD_FACTOR", 1)
    setup = Setup(World(), in_flight_max=1)
    setup.world.queue.put(queued_order(1), queued_order(2))
    async with setup.running():
        await eventually_async(lambda: setup.world.queue.is_done, "both orders complete", SOON_S)
