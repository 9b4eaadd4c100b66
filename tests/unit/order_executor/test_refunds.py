"""An operator's refund is carried out once and to its end, whoever is away, dies or is deposed on the way."""

import asyncio

import pytest
import structlog

from order_executor import refunds
from tests.support.waiting import eventually_async
from tests.unit.order_executor.setup import Setup
from tests.unit.order_executor.world import ParticipantDouble, QueueDouble, World, order_id, queued_order


def world_with_approved(*numbers: int) -> World:
    world = World()
    world.queue.put(*(queued_order(number) for number in numbers))
    return world


async def all_refunded(world: World) -> None:
    await eventually_async(lambda: None not in world.queue.refunds.values(), "all refunds end")
    world.assert_books_agree()


async def test_payment_refunds_and_the_copies_are_back_unless_they_are_lost() -> None:
    world = world_with_approved(1, 2, 3)
    setup = Setup(world)
    async with setup.running():
        await setup.all_end()
        world.queue.request_refund(order_id(1))
        world.queue.request_refund(order_id(2), restock=False)
        await all_refunded(world)
    assert world.till.refunded == {order_id(1), order_id(2)}
    assert world.shelf.restocked == {order_id(1)}


@pytest.mark.parametrize("away", ["payment", "database", "queue"])
async def test_a_refund_waits_for_who_is_away(away: str) -> None:
    world = world_with_approved(1)
    setup = Setup(world)
    absent: ParticipantDouble | QueueDouble = getattr(world, away)
    asked = asyncio.Event()

    async def leave(order: str) -> None:
        absent.is_away = True
        asked.set()

    world.payment.on_compensation = leave
    async with setup.running():
        await setup.all_end()
        world.queue.request_refund(order_id(1))
        await asyncio.wait_for(asked.wait(), 20)
        world.payment.on_compensation = None
        # Longer than a refund takes when all are there.
        await asyncio.sleep(0.1)
        assert world.queue.refunds == {order_id(1): None}
        absent.is_away = False
        await all_refunded(world)


async def test_what_was_never_captured_is_an_alarm_and_holds_no_other_refund_up() -> None:
    lost = [order_id(number) for number in range(1, 41)]
    world = world_with_approved(*range(1, 42))
    setup = Setup(world)
    async with setup.running():
        await setup.all_end()
        # Payment came back with a loss.
        for order in lost:
            del world.till.captured[order]
        with structlog.testing.capture_logs() as logs:
            for order in (*lost, order_id(41)):
                world.queue.request_refund(order)
            await eventually_async(lambda: world.queue.refunds[order_id(41)] is not None, "the other refund ends")
            await eventually_async(lambda: any(entry["log_level"] == "error" for entry in logs), "somebody is told")
    assert {order for order, code in world.queue.refunds.items() if code is None} == set(lost)
    assert world.till.refunded == world.shelf.restocked == {order_id(41)}


async def test_refunds_in_hand_are_bounded_and_all_end(monkeypatch: pytest.MonkeyPatch) -> None:
    refunds_max = 16
    monkeypatch.setattr(refunds, "REFUNDS_MAX", refunds_max)
    numbers = range(1, 3 * refunds_max)
    world = world_with_approved(*numbers)
    setup = Setup(world)
    at_once, most = 0, 0
    gate = asyncio.Event()

    async def enter(order: str) -> None:
        nonlocal at_once, most
        at_once += 1
        most = max(most, at_once)
        await gate.wait()

    async def leave(order: str) -> None:
        nonlocal at_once
        at_once -= 1

    world.payment.on_compensation, world.payment.on_compensated = enter, leave
    async with setup.running():
        await setup.all_end()
        for number in numbers:
            world.queue.request_refund(order_id(number))
        await eventually_async(lambda: at_once == refunds_max, "as many as may be are in hand")
        gate.set()
        await all_refunded(world)
    assert most == refunds_max
