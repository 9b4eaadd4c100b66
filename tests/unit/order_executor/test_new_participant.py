"""Tests adding a participant to a bookstore that already has orders, and removing a participant."""

import asyncio
from collections.abc import Sequence

from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import (
    PRICE_CENTS,
    Ledger,
    Message,
    ParticipantDouble,
    World,
    order_id,
    queued_order,
)
from tests.support.waiting import eventually_async
from utils.clocks.history import EVENTS_MAX, unpack
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import RecordDecision, encode
from utils.two_phase_commit.messages import Attempt, Transaction
from utils.wire.convert import packed_history_from_proto


class Points(Ledger):
    """A sample participant that awards loyalty points to customers and returns a code for the points."""

    def commit(self, attempt: Attempt, work: Transaction) -> str:
        return f"POINTS-{super().commit(attempt, work)}"


def decided_before(world: World, setup: Setup, *participants: str) -> None:
    """Prepares order 1 at both participants. Records the commit decision, but does not deliver it."""
    order, attempt = queued_order(1), Attempt(order_id(1), 6, 1)
    world.queue.put(order)
    transaction = Transaction(attempt, 1, order.items, order.amount_cents, order.instrument)
    for participant in (world.database, world.payment):
        participant.core.prepare(attempt, 1, transaction)
    decision = OrderDecision(attempt, 1, commit=True, participants=participants)
    setup.decisions.apply(1, encode([RecordDecision(decision)]))


async def test_an_order_committed_before_a_participant_joined_completes_without_it() -> None:
    world, points = World(), ParticipantDouble(Points())
    setup = Setup(world, term=7, joined={"points": points})
    decided_before(world, setup, "database", "payment")
    async with setup.running():
        await setup.all_complete()
    assert points.received == []


async def test_a_new_participant_takes_part_and_the_code_of_the_payment_stays() -> None:
    world, points = World(), ParticipantDouble(Points())
    payment_has_decision = asyncio.Event()

    async def last(method: str, _messages: Sequence[Message]) -> None:
        """Delays the loyalty points participant, so that it acknowledges after the payment service."""
        if method == "decide":
            await payment_has_decision.wait()

    async def first(method: str, _messages: Sequence[Message]) -> None:
        if method == "decide":
            asyncio.get_running_loop().call_later(0.05, payment_has_decision.set)

    points.on_response, world.payment.on_response = last, first
    world.queue.put(queued_order(1))
    setup = Setup(world, joined={"points": points})
    async with setup.running():
        await setup.all_complete()
    assert isinstance(points.resource_manager, Points)
    assert points.resource_manager.captured == {order_id(1): PRICE_CENTS}
    assert world.queue.results[order_id(1)].confirmation_code == "CODE-0001"


async def test_an_order_waits_for_a_participant_that_is_not_configured_any_more() -> None:
    world = World()
    setup = Setup(world, term=7)
    decided_before(world, setup, "database", "payment", "points")
    async with setup.running():
        await eventually_async(lambda: len(world.ledger.captured) == 1, "the others are told")
        world.queue.put(queued_order(2))
        await eventually_async(lambda: order_id(2) in world.queue.results, "other orders go on")
        assert order_id(1) not in world.queue.results


async def test_the_queue_takes_the_result_of_an_order_that_many_participants_tried_many_times() -> None:
    """An order's event history grows with every participant and every retry.

    The history must stay within the queue's limit, or the queue would never accept the result.
    """
    world = World()
    joined = {name: ParticipantDouble(Points()) for name in ("points", "gifts")}
    world.payment.is_down = True
    world.queue.put(queued_order(1))
    setup = Setup(world, joined=joined)
    async with setup.running():
        await eventually_async(lambda: attempts(joined["gifts"]) > EVENTS_MAX, "it is tried again and again")
        world.payment.is_down = False
        await setup.all_complete()
    history = world.queue.results[order_id(1)].history
    assert packed_history_from_proto(history) == history
    assert {unpack(event).name for event in history} >= {"commit decided", "committed"}


def attempts(participant: ParticipantDouble) -> int:
    return max((message.attempt.number for message in participant.received), default=0)
