"""A participant joins a bookstore that has orders already, and another one leaves it."""

import asyncio
from collections.abc import Sequence

from tests.support.waiting import eventually_async
from tests.unit.order_executor.setup import Setup
from tests.unit.order_executor.world import (
    PRICE_CENTS,
    Message,
    ParticipantDouble,
    Till,
    World,
    order_id,
    queued_order,
)
from utils.clocks.history import EVENTS_MAX, unpack
from utils.pb.convert import packed_history_from_proto
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import RecordDecision, encode
from utils.two_phase_commit.messages import Attempt, Transaction


class Points(Till):
    """Customers earn points, and get a code for them."""

    def commit(self, attempt: Attempt, work: Transaction) -> str:
        return f"POINTS-{super().commit(attempt, work)}"


def decided_before(world: World, setup: Setup, *participants: str) -> None:
    """Order 1 was prepared by the database and payment, and its commit is in the log. Nobody has heard of it."""
    order, attempt = queued_order(1), Attempt(order_id(1), 6, 1)
    world.queue.put(order)
    transaction = Transaction(attempt, 1, order.items, order.amount_cents, order.instrument)
    for participant in (world.database, world.payment):
        participant.core.prepare(attempt, 1, transaction)
    decision = OrderDecision(attempt, 1, commit=True, participants=participants)
    setup.decisions.apply(1, encode([RecordDecision(decision)]))


async def test_an_order_that_was_committed_before_a_participant_joined_ends_without_it() -> None:
    world, points = World(), ParticipantDouble(Points())
    setup = Setup(world, term=7, joined={"points": points})
    decided_before(world, setup, "database", "payment")
    async with setup.running():
        await setup.all_end()
    assert points.heard == []


async def test_a_new_participant_takes_part_and_the_code_of_the_payment_stays() -> None:
    world, points = World(), ParticipantDouble(Points())
    payment_is_told = asyncio.Event()

    async def last(method: str, _messages: Sequence[Message]) -> None:
        """Points acknowledges after payment."""
        if method == "decide":
            await payment_is_told.wait()

    async def first(method: str, _messages: Sequence[Message]) -> None:
        if method == "decide":
            asyncio.get_running_loop().call_later(0.05, payment_is_told.set)

    points.on_answer, world.payment.on_answer = last, first
    world.queue.put(queued_order(1))
    setup = Setup(world, joined={"points": points})
    async with setup.running():
        await setup.all_end()
    assert isinstance(points.business, Points)
    assert points.business.captured == {order_id(1): PRICE_CENTS}
    assert world.queue.results[order_id(1)].confirmation_code == "CODE-0001"


async def test_an_order_waits_for_a_participant_that_is_not_configured_any_more() -> None:
    world = World()
    setup = Setup(world, term=7)
    decided_before(world, setup, "database", "payment", "points")
    async with setup.running():
        await eventually_async(lambda: len(world.till.captured) == 1, "the others are told")
        world.queue.put(queued_order(2))
        await eventually_async(lambda: order_id(2) in world.queue.results, "other orders go on")
        assert order_id(1) not in world.queue.results


async def test_the_queue_takes_the_result_of_an_order_that_many_participants_tried_many_times() -> None:
    """All of them tell their part of its story. The queue refuses a story that is too long, each time it comes."""
    world = World()
    joined = {name: ParticipantDouble(Points()) for name in ("points", "gifts")}
    world.payment.is_away = True
    world.queue.put(queued_order(1))
    setup = Setup(world, joined=joined)
    async with setup.running():
        await eventually_async(lambda: attempts(joined["gifts"]) > EVENTS_MAX, "it is tried again and again")
        world.payment.is_away = False
        await setup.all_end()
    story = world.queue.results[order_id(1)].story
    assert packed_history_from_proto(story) == story
    assert {unpack(event).name for event in story} >= {"commit decided", "committed"}


def attempts(participant: ParticipantDouble) -> int:
    return max((message.attempt.number for message in participant.heard), default=0)
