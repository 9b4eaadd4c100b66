"""Tests how the executors' leader handles many concurrent orders, and a slow or unavailable queue or participant."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from functools import partial

import pytest
import structlog

from order_executor import leader_epoch
from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import Message, World, order_id, queued_order
from tests.support.waiting import eventually_async
from utils.rpc.errors import DeadlineExceeded
from utils.runtime.retries import Backoff
from utils.two_phase_commit.messages import Transaction
from utils.two_phase_commit.watermark import Watermark


async def test_only_the_leader_dequeues() -> None:
    world = World()
    world.queue.put(queued_order(1))
    # The follower has a queue of its own, so that any poll there is the follower's.
    watched = World().queue
    leader, follower = Setup(world), Setup(world, channel=watched)
    follower.node.become(term=1, ready=False)
    async with follower.running(), leader.running():
        await leader.all_complete()
        assert watched.polls == []
        follower.node.become(term=2, ready=True)
        await eventually_async(lambda: watched.polls, "the new leader polls")


async def test_both_participants_prepare_in_parallel_and_then_get_the_logged_decision() -> None:
    world = World(declined=[2])
    world.queue.put(queued_order(1), queued_order(2))
    setup = Setup(world)
    asked = {world.database: asyncio.Event(), world.payment: asyncio.Event()}

    async def wait_for_both(own: asyncio.Event, _method: str, _messages: Sequence[Message]) -> None:
        own.set()
        await asyncio.gather(*(event.wait() for event in asked.values()))

    for participant, event in asked.items():
        participant.on_arrival = partial(wait_for_both, event)
    async with setup.running():
        await setup.all_complete()
    decisions = [setup.decisions.decision(order_id(number)) for number in (1, 2)]
    assert [decision and decision.commit for decision in decisions] == [True, False]
    assert world.ledger.captured.keys() == {order_id(1)}


async def test_orders_share_calls_and_proposals() -> None:
    world = World()
    world.queue.put(*(queued_order(number) for number in range(64)))
    setup = Setup(world)
    async with setup.running():
        await setup.all_complete()
    # Without batching, there would be 128 calls to each participant and 128 proposals.
    assert world.database.calls < 32
    assert world.payment.calls < 32
    assert len(setup.node.commands) < 32


async def test_undecided_orders_are_bounded_and_each_poll_lists_the_held_ones() -> None:
    world = World()
    world.payment.is_down = True
    world.queue.put(*(queued_order(number) for number in range(50)))
    setup = Setup(world, in_flight_max=8)
    async with setup.running():
        await eventually_async(lambda: len(world.queue.handed_out) == 8, "as many as it may hold")
        await asyncio.sleep(0.1)
        assert len(world.queue.handed_out) == 8
        world.payment.is_down = False
        await setup.all_complete()
    assert len(world.queue.handed_out) == len(set(world.queue.handed_out)) == 50


async def test_an_order_in_flight_that_is_dequeued_again_is_not_started_twice() -> None:
    world = World()
    world.payment.is_down = True
    world.queue.put(queued_order(1))
    world.queue.loses_claims = True
    setup = Setup(world)
    async with setup.running():
        await eventually_async(
            lambda: world.queue.handed_out.count(order_id(1)) > 3, "it is handed out again and again"
        )
        assert setup.executor.orders_in_flight == 1
        prepared = [message.attempt for message in world.database.received if isinstance(message, Transaction)]
        assert len(prepared) == len(set(prepared))
        world.payment.is_down = False
        await setup.all_complete()


async def test_an_unavailable_participant_delays_orders_but_never_rejects_them() -> None:
    world = World()
    world.payment.is_down = True
    world.queue.put(queued_order(1))
    setup = Setup(world)
    async with setup.running():
        await eventually_async(lambda: world.payment.calls > 5, "payment was tried again and again")
        assert world.queue.results == {}
        await eventually_async(lambda: world.database.memory.in_doubt == (), "an abandoned attempt releases its copies")
        world.payment.is_down = False
        await setup.all_complete()
    assert world.queue.results[order_id(1)].approved


async def test_the_leader_tries_a_prepare_three_times_and_a_decision_until_it_arrives(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(leader_epoch, "BACKOFF", Backoff(longest_s=0.001))
    world = World()
    world.queue.put(queued_order(1))
    setup = Setup(world)
    tries: Counter[tuple[str, int]] = Counter()

    async def fail(method: str, messages: Sequence[Message]) -> None:
        tries.update((method, message.attempt.number) for message in messages)
        is_lost = messages[0].attempt.number == 1 if method == "prepare" else tries["decide", 2] < 5
        if is_lost:
            raise DeadlineExceeded("payment took too long")

    world.payment.on_arrival = fail
    async with setup.running():
        await setup.all_complete()
    assert (tries["prepare", 1], tries["prepare", 2], tries["decide", 2]) == (3, 1, 5)


async def test_a_stuck_order_does_not_block_other_orders() -> None:
    """One order's call hangs and another order is malformed, but the remaining orders complete."""
    world = World()
    setup = Setup(world)
    stuck, poisoned = order_id(1), order_id(2)

    async def hang(method: str, messages: Sequence[Message]) -> None:
        if messages[0].attempt.order_id == stuck:
            await asyncio.Event().wait()

    world.database.on_arrival = hang
    world.payment.poison = frozenset({poisoned})
    world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: world.database.calls == 1, "the stuck call is under way")
        world.queue.put(*(queued_order(number) for number in range(2, 60)))
        others = {order_id(number) for number in range(3, 60)}
        await eventually_async(lambda: world.queue.results.keys() == others, "all but the two complete")
        world.payment.poison = frozenset()
        await eventually_async(
            lambda: poisoned in world.queue.results, "the malformed order completes once it is accepted"
        )
        assert stuck not in world.queue.results


async def test_an_unavailable_queue_gets_the_results_after_it_recovers() -> None:
    world = World()
    world.queue.put(*(queued_order(number) for number in range(5)))
    setup = Setup(world)

    async def go_down(_results: object) -> None:
        world.queue.is_down = True

    world.queue.on_complete = go_down
    async with setup.running():
        await eventually_async(lambda: len(world.ledger.captured) == 5, "all are captured")
        assert world.queue.results == {}
        assert len(setup.decisions.unfinished()) == 5
        world.queue.on_complete = None
        world.queue.is_down = False
        await setup.all_complete()


async def test_the_last_copy_goes_to_whoever_can_pay() -> None:
    """While an undecided order has the last copy reserved, other orders for that book must be retried, not rejected."""
    world = World({"Book A": 1}, declined=[1])
    setup = Setup(world)
    declining = asyncio.Event()

    async def hold(_method: str, messages: Sequence[Message]) -> None:
        if any(message.attempt.order_id == order_id(1) for message in messages):
            await declining.wait()

    world.payment.on_arrival = hold
    world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: world.inventory.reserved.keys() == {order_id(1)}, "the last copy is reserved")
        world.queue.put(queued_order(2))
        await eventually_async(
            lambda: any(
                message.attempt.order_id == order_id(2) and message.attempt.number > 2
                for message in world.database.received
            ),
            "the competitor tries again and again",
        )
        assert world.inventory.reserved.keys() == {order_id(1)}
        assert world.queue.results == {}
        declining.set()
        await setup.all_complete()
    assert [reason.code for reason in world.queue.results[order_id(1)].reasons] == ["payment_declined"]
    assert world.queue.results[order_id(2)].approved


async def test_fully_acknowledged_orders_are_garbage_collected_everywhere(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leader_epoch, "PUBLISH_POSITIONS", 10)
    world = World({"Book A": 30, "Book B": 1_000}, declined=[5, 25])
    world.queue.put(*(queued_order(number, title="Book A" if number < 40 else "Book B") for number in range(100)))
    setup = Setup(world)
    async with setup.running():
        await setup.all_complete()
        # Participants receive the new watermark with the next Prepare.
        await eventually_async(lambda: setup.decisions.finished.below > 90, "the watermark advances")
        world.queue.put(queued_order(100, title="Book B"))
        await setup.all_complete()
    assert setup.decisions.finished_count == 101
    assert len(world.database.memory.by_order_id) < 12
    assert len(world.payment.memory.by_order_id) < 12
    assert setup.decisions.decision(order_id(50)) is None


async def test_a_deposed_leader_that_prepares_a_fully_acknowledged_order_raises_no_alarm(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = World()
    world.queue.put(queued_order(1))
    setup = Setup(world)
    deposed = asyncio.Event()

    async def finished_by_others(method: str, messages: Sequence[Message]) -> None:
        """Simulates a new leader that completes the order and advances the watermark while our Prepare is in flight."""
        if method == "prepare":
            world.database.memory.finish(Watermark(5))
            world.payment.memory.finish(Watermark(5))
            setup.node.become(term=2, ready=False)
            deposed.set()

    world.database.on_arrival = finished_by_others
    with structlog.testing.capture_logs() as logs:
        async with setup.running():
            async with asyncio.timeout(20):
                await deposed.wait()
            await eventually_async(lambda: setup.executor.orders_in_flight == 0, "the epoch has ended")
    assert not [entry for entry in logs if "alarm" in entry["event"]]
