"""Leadership transfer on rotation and on shutdown: the leader drains its orders first, and then stops polling."""

import asyncio
from collections.abc import Sequence

import pytest

from order_executor import leader_epoch
from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import Message, World, order_id, queued_order
from tests.support.waiting import eventually_async


async def hang(_method: str, _messages: Sequence[Message]) -> None:
    await asyncio.Event().wait()


@pytest.mark.parametrize("n", [1, 3])
async def test_leadership_is_transferred_after_n_orders_with_none_in_flight(n: int) -> None:
    world = World()
    world.queue.put(*(queued_order(number) for number in range(3 * n)))
    setup = Setup(world, rotate_after=n)
    async with setup.running():
        for term in range(1, 4):
            await eventually_async(lambda term=term: setup.node.transfers == term, "it hands over")
            assert setup.executor.orders_in_flight == 0
            assert len(world.queue.results) == n * term
            polls = len(world.queue.polls)
            # The transfer is still pending: it has neither succeeded nor failed.
            await asyncio.sleep(0.05)
            assert len(world.queue.polls) == polls
            setup.node.become(term=term + 1, ready=False)
            setup.node.become(term=term + 1, ready=True)
        await setup.all_complete()
    epochs = {result.order_id: result.epoch for result in world.queue.results.values()}
    assert sorted(epochs.values()) == [1] * n + [2] * n + [3] * n


async def test_a_drained_leader_polls_again_only_when_nobody_takes_over() -> None:
    world = World()
    world.queue.put(queued_order(1))
    setup = Setup(world, rotate_after=1)
    async with setup.running():
        await eventually_async(lambda: setup.node.transfers == 1, "it hands over")
        polls = len(world.queue.polls)
        world.queue.put(queued_order(2))
        await asyncio.sleep(0.05)
        assert len(world.queue.polls) == polls
        setup.node.transfer_fails.set()
        await eventually_async(lambda: setup.node.transfers == 2, "it leads on, and tries again after the next order")
        assert world.queue.results[order_id(2)].epoch == 1
        setup.node.become(term=2, ready=False)
    await setup.all_complete()


async def test_a_slow_order_postpones_rotation_and_blocks_no_other_order(monkeypatch: pytest.MonkeyPatch) -> None:
    """If rotation did not wait for a slow order, each new leader would restart that order from the beginning."""
    monkeypatch.setattr(leader_epoch, "DRAIN_TIMEOUT_S", 0.1)
    world = World()
    setup = Setup(world, rotate_after=1)
    answered = asyncio.Event()

    async def slow(method: str, messages: Sequence[Message]) -> None:
        if method == "prepare" and messages[0].attempt.order_id == order_id(1):
            await answered.wait()

    world.payment.on_arrival = slow
    world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: world.payment.calls == 1, "the slow order is under way")
        world.queue.put(*(queued_order(number) for number in range(2, 12)))
        await eventually_async(lambda: len(world.queue.results) == 10, "the others complete")
        assert setup.node.transfers == 0
        answered.set()
        await eventually_async(lambda: setup.node.transfers == 1, "leadership is transferred after the slow order")
        assert world.queue.results[order_id(1)].epoch == 1
        prepared = [message.attempt for message in world.payment.received if message.attempt.order_id == order_id(1)]
        assert {attempt.number for attempt in prepared} == {1}
    await setup.all_complete()


async def test_a_stopping_leader_drains_its_orders_and_takes_no_more() -> None:
    world = World()
    setup = Setup(world)
    votes = asyncio.Event()

    async def slow(method: str, _messages: Sequence[Message]) -> None:
        await votes.wait()

    world.payment.on_arrival = slow
    world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: world.payment.calls == 1, "an order is under way")
        retiring = asyncio.create_task(setup.executor.retire())
        await asyncio.sleep(0.05)
        world.queue.put(queued_order(2))
        assert setup.node.transfers == 0
        votes.set()
        await eventually_async(lambda: setup.node.transfers == 1, "it hands over")
        assert world.queue.results.keys() == {order_id(1)}
        setup.node.become(term=2, ready=False)
        await retiring
        # The node is elected again while it is shutting down.
        setup.node.become(term=3, ready=True)
        await asyncio.sleep(0.05)
        assert world.queue.handed_out == [order_id(1)]


async def test_a_leader_that_stops_leaves_a_slow_order_to_the_next_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leader_epoch, "DRAIN_TIMEOUT_S", 0.1)
    world = World()
    setup = Setup(world)
    world.payment.on_arrival = hang
    world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: world.payment.calls == 1, "an order is under way")
        setup.node.transfer_fails.set()
        await asyncio.wait_for(setup.executor.retire(), 10)
        assert setup.node.transfers == 1
        assert world.queue.results == {}


async def test_a_node_that_stops_as_it_begins_to_lead_takes_no_order() -> None:
    setup = Setup(World())
    setup.world.queue.put(queued_order(1))

    async def take_over() -> None:
        await eventually_async(lambda: setup.node.transfers == 1, "it hands over")
        setup.node.become(term=2, ready=False)

    async with setup.running(), asyncio.TaskGroup() as tasks:
        # The epoch has begun, but none of the epoch's tasks has run yet.
        await asyncio.sleep(0)
        tasks.create_task(take_over())
        await setup.executor.retire()
    assert setup.world.queue.handed_out == []


async def test_a_follower_stops_immediately() -> None:
    setup = Setup(World())
    setup.node.become(term=1, ready=False)
    async with setup.running():
        await asyncio.wait_for(setup.executor.retire(), 1)
