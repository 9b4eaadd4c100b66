"""A refund completes exactly once, even if services are unavailable or the leader crashes or is deposed."""

import asyncio

import pytest
import structlog

from bookstore.shop.extensions.order_executor import refunds
from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import ObservedQueue, ParticipantDouble, World, order_id, queued_order
from tests.support.waiting import eventually_async


def world_with_approved(*numbers: int) -> World:
    world = World()
    world.queue.put(*(queued_order(number) for number in numbers))
    return world


async def all_refunded(world: World) -> None:
    await eventually_async(lambda: None not in world.queue.refunds.values(), "all refunds complete")
    world.assert_consistent()


async def test_a_refund_returns_the_payment_and_restocks_if_requested() -> None:
    world = world_with_approved(1, 2, 3)
    setup = Setup(world)
    async with setup.running():
        await setup.all_complete()
        world.queue.request_refund(order_id(1))
        world.queue.request_refund(order_id(2), restock=False)
        await all_refunded(world)
    assert world.ledger.refunded == {order_id(1), order_id(2)}
    assert world.inventory.restocked == {order_id(1)}


@pytest.mark.parametrize("down", ["payment", "database", "queue"])
async def test_a_refund_waits_for_an_unavailable_service(down: str) -> None:
    world = world_with_approved(1)
    setup = Setup(world)
    absent: ParticipantDouble | ObservedQueue = getattr(world, down)
    asked = asyncio.Event()

    async def leave(order: str) -> None:
        absent.is_down = True
        asked.set()

    world.payment.on_compensation = leave
    async with setup.running():
        await setup.all_complete()
        world.queue.request_refund(order_id(1))
        await asyncio.wait_for(asked.wait(), 20)
        world.payment.on_compensation = None
        # The sleep is longer than a refund takes when all services are available.
        await asyncio.sleep(0.1)
        assert world.queue.refunds == {order_id(1): None}
        absent.is_down = False
        await all_refunded(world)


async def test_refunding_an_uncaptured_payment_raises_an_alarm_and_blocks_no_other_refund() -> None:
    lost = [order_id(number) for number in range(1, 41)]
    world = world_with_approved(*range(1, 42))
    setup = Setup(world)
    async with setup.running():
        await setup.all_complete()
        # Simulate a payment service that has lost its data.
        for order in lost:
            del world.ledger.captured[order]
        with structlog.testing.capture_logs() as logs:
            for order in (*lost, order_id(41)):
                world.queue.request_refund(order)
            await eventually_async(lambda: world.queue.refunds[order_id(41)] is not None, "the other refund completes")
            await eventually_async(lambda: any(entry["log_level"] == "error" for entry in logs), "an alarm is logged")
    assert {order for order, code in world.queue.refunds.items() if code is None} == set(lost)
    assert world.ledger.refunded == world.inventory.restocked == {order_id(41)}


async def test_concurrent_refunds_are_bounded_and_all_complete(monkeypatch: pytest.MonkeyPatch) -> None:
    refunds_max = 16
    monkeypatch.setattr(refunds, "REFUNDS_MAX", refunds_max)
    numbers = range(1, 3 * refunds_max)
    world = world_with_approved(*numbers)
    setup = Setup(world)
    concurrent, most = 0, 0
    gate = asyncio.Event()

    async def enter(order: str) -> None:
        nonlocal concurrent, most
        concurrent += 1
        most = max(most, concurrent)
        await gate.wait()

    async def leave(order: str) -> None:
        nonlocal concurrent
        concurrent -= 1

    world.payment.on_compensation, world.payment.on_compensated = enter, leave
    async with setup.running():
        await setup.all_complete()
        for number in numbers:
            world.queue.request_refund(order_id(number))
        await eventually_async(lambda: concurrent == refunds_max, "the limit of concurrent refunds is reached")
        gate.set()
        await all_refunded(world)
    assert most == refunds_max
