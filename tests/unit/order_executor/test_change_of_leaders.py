"""Leader changes: what a new leader recovers, and how a deposed leader is fenced."""

import asyncio
from collections.abc import Sequence
from unittest.mock import AsyncMock

import pytest
import structlog
from msgspec.structs import replace

from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import Message, World, order_id, queued_order
from tests.support.waiting import eventually_async
from utils.domain.order import Reason
from utils.observe import bugs
from utils.raft.errors import TransferFailedError
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import PublishFinished, RecordDecision, encode
from utils.two_phase_commit.messages import Attempt, Decision, Transaction


async def test_a_new_leader_delivers_earlier_decisions_while_it_takes_new_orders() -> None:
    world = World()
    setup = Setup(world, term=7)
    old = [queued_order(number) for number in range(3)]
    world.queue.put(*old)
    # An earlier leader prepared orders 0 and 1, logged a commit for order 0 and a rejection for order 1, and crashed.
    for number in (0, 1):
        attempt = Attempt(order_id(number), 6, 2)
        transaction = Transaction(attempt, number, old[number].items, old[number].amount_cents, old[number].instrument)
        world.database.core.prepare(attempt, number, transaction)
        world.payment.core.prepare(attempt, number, transaction)
    commit = OrderDecision(Attempt(order_id(0), 6, 2), 0, commit=True)
    no = Reason("out_of_stock", "Sold out.")
    reject = OrderDecision(Attempt(order_id(1), 6, 2), 1, commit=False, reasons=(no,))
    # No participant has prepared order 2, so every attempt to deliver that order's commit raises an alarm.
    broken = OrderDecision(Attempt(order_id(2), 6, 1), 2, commit=True)
    setup.decisions.apply(1, encode([RecordDecision(decision) for decision in (commit, reject, broken)]))
    world.queue.put(queued_order(3), queued_order(4))
    async with setup.running():
        await eventually_async(lambda: len(world.queue.results) == 4, "all but the broken one complete")
        assert world.queue.polls[0] == {order_id(0), order_id(1), order_id(2)}
        assert world.queue.results[order_id(0)].approved
        assert world.queue.results[order_id(0)].confirmation_code == "CODE-0000"
        assert world.queue.results[order_id(1)].reasons == (no,)
        assert order_id(2) not in world.queue.results
        await eventually_async(
            lambda: setup.decisions.unfinished() == [broken], "completed orders are recorded as fully acknowledged"
        )


@pytest.mark.parametrize("declined", [[], [1]], ids=["COMMIT", "REJECT"])
async def test_a_decided_order_that_is_dequeued_again_keeps_its_decision(declined: list[int]) -> None:
    world = World(declined=declined)
    world.queue.put(queued_order(1))
    while_pending = world.queue.machine.snapshot()
    setup = Setup(world)
    async with setup.running():
        await setup.all_complete()
        # Simulate a queue that has lost the result.
        first = world.queue.results.pop(order_id(1))
        world.queue.machine.restore(while_pending)
        assert first.approved is not bool(declined)
        world.queue.put(queued_order(2))
        await setup.all_complete()
    again = world.queue.results[order_id(1)]
    assert set(again.history) == set(first.history)
    assert replace(again, history=()) == replace(first, history=())


async def test_an_order_from_a_queue_that_lost_its_data_raises_an_alarm() -> None:
    """All participants refuse the new order, because it reuses the queue position of a fully acknowledged order."""
    world = World()
    setup = Setup(world)
    setup.decisions.apply(1, encode([PublishFinished(300)]))
    world.queue.put(queued_order(1))
    with structlog.testing.capture_logs() as logs:
        async with setup.running():
            await eventually_async(lambda: len(world.queue.handed_out) > 1, "it comes again")
    alarms = [entry for entry in logs if entry["log_level"] == "error"]
    assert {entry["order_id"] for entry in alarms} == {order_id(1)}
    assert "it has lost its data" in alarms[0]["why"]


async def test_a_deposed_leader_stops_sending_and_the_next_term_fences_it() -> None:
    """The deposed leader's Prepare arrives after the next leader has started, and has no effect."""
    world = World()
    world.queue.put(queued_order(1))
    setup = Setup(world)
    late: list[Transaction] = []

    async def delay(method: str, messages: Sequence[Message]) -> None:
        if method == "prepare":
            late.extend(message for message in messages if isinstance(message, Transaction))
            await asyncio.Event().wait()

    world.payment.on_arrival = delay
    async with setup.running():
        await eventually_async(lambda: len(late) == 1, "the first leader's Prepare is under way")
        await eventually_async(lambda: len(world.database.memory.in_doubt) == 1, "and the database has voted")
        setup.node.become(term=2, ready=False)
        await eventually_async(lambda: setup.executor.orders_in_flight == 0, "the deposed leader drops its orders")
        received = len(world.database.received)
        await asyncio.sleep(0.2)
        assert len(world.database.received) == received
        world.payment.on_arrival = None
        setup.node.become(term=2, ready=True)
        await setup.all_complete()
    decision = setup.decisions.decision(order_id(1))
    assert decision is not None
    assert decision.attempt == Attempt(order_id(1), 2, 1)
    assert late[0].attempt == Attempt(order_id(1), 1, 1)
    world.payment.core.prepare(late[0].attempt, late[0].position, late[0])
    world.database.core.decide(Decision(late[0].attempt, commit=False))
    world.assert_consistent()


async def test_an_epoch_that_ended_is_not_led_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """A node forgets its attempt numbers when an epoch ends.

    If the node led the same epoch again, it could reuse those numbers. It exits if no other node takes over.
    """
    setup = Setup(World(), term=4)
    monkeypatch.setattr(setup.node, "transfer_leadership", AsyncMock(side_effect=TransferFailedError("no voter")))
    task = asyncio.create_task(setup.executor.run())
    await eventually_async(lambda: len(setup.world.queue.polls) > 0, "it leads")
    setup.node.become(term=4, ready=False)
    polls = len(setup.world.queue.polls)
    await asyncio.sleep(0.05)
    setup.node.become(term=4, ready=True)
    with pytest.raises(RuntimeError, match="epoch 4 had already ended"):
        await asyncio.wait_for(task, 10)
    assert len(setup.world.queue.polls) == polls


async def test_a_bug_that_concerns_no_single_order_is_reported_and_polling_resumes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = World()
    setup = Setup(world)
    world.queue.put(queued_order(0))
    monkeypatch.setattr(world.queue, "call", AsyncMock(side_effect=ZeroDivisionError))
    async with setup.running():
        await eventually_async(lambda: "ZeroDivisionError" in str(bugs.problems()), "the status names the bug")
        monkeypatch.undo()
        await setup.all_complete()
    assert world.queue.results[order_id(0)].approved
