"""Seeded chaos: lost, duplicated and late messages, leader changes, and proposals with unknown outcomes."""

import asyncio
import random
from collections.abc import Mapping, Sequence

import pytest

from orchestrator.status.shiviz import shiviz_log
from order_executor.executor import Executor
from tests.support.order_executor.setup import Fate, Setup
from tests.support.order_executor.world import Message, ParticipantDouble, World, queued_order
from tests.support.shiviz import parse
from tests.support.waiting import eventually_async
from utils.clocks.history import unpack
from utils.domain.order_result import OrderResult
from utils.two_phase_commit.messages import Decision, Transaction

ORDERS = 60
FATES: list[Fate] = ["refused", "lost", "unknown", "late"]
TERMS = 6


class Troublemaker:
    """Drops a third of the calls to a participant, and replays earlier messages.

    A call may be dropped before or after it takes effect.
    """

    def __init__(self, chance: random.Random, participant: ParticipantDouble) -> None:
        self._chance = chance
        self._participant = participant
        self._received: list[Message] = []
        self.replayed = 0
        participant.on_arrival = self._arrival
        participant.on_response = self._answer

    async def _arrival(self, _method: str, messages: Sequence[Message]) -> None:
        self._received += messages
        self._participant.is_down = self._chance.random() < 0.15
        await asyncio.sleep(self._chance.random() * 0.02)

    async def _answer(self, _method: str, _messages: Sequence[Message]) -> None:
        self._participant.is_down = self._chance.random() < 0.15
        for message in self._chance.sample(self._received, min(3, len(self._received))):
            self.replayed += 1
            if isinstance(message, Decision):
                self._participant.core.decide(message)
            else:
                self._participant.core.prepare(message.attempt, message.position, message, message.clock)


def resolve_in_doubt(executor: Executor, participant: ParticipantDouble) -> None:
    """Resolves the attempts that a late Prepare left in doubt, as a real participant would."""
    for attempt in participant.memory.in_doubt:
        resolution = executor.resolve(attempt)
        if resolution.kind != "undecided":
            participant.core.decide(Decision(attempt, resolution.kind == "committed", clock=resolution.clock))


def assert_histories_are_causal(results: Mapping[str, OrderResult]) -> None:
    """Uses vector clocks to check that in each order, votes precede the decision, which precedes completion."""
    assert len(results) == ORDERS
    for result in results.values():
        history = [unpack(event) for event in result.history]
        parse(shiviz_log(history, lambda event: event.name))
        [decided] = [event for event in history if event.name.endswith("decided")]
        attempt = [event for event in history if (event.epoch, event.number) == (decided.epoch, decided.number)]
        ends = [event for event in attempt if event.name in ("committed", "aborted")]
        assert all(decided.clock.happened_before(event.clock) for event in ends)
        # A rejection does not need every participant's vote.
        votes = [
            event for event in attempt if event.name == "declined" or (result.approved and event.name == "prepared")
        ]
        received = [event for event in votes if event.clock.happened_before(decided.clock)]
        # The leader receives every vote before it decides. The one exception is a participant that responds "busy" to a
        # Prepare, and then declines a duplicate of that Prepare.
        was_busy = {event.host for event in attempt if event.name == "busy"}
        assert all(event.name == "declined" and event.host in was_busy for event in votes if event not in received)
        assert received or not votes
        assert not result.approved or (len(votes), len(ends)) == (2, 2)


@pytest.mark.parametrize("seed", range(8))
async def test_all_agree_on_the_decision_despite_lost_duplicated_and_late_messages(seed: int) -> None:
    chance = random.Random(seed)
    world = World({"Book A": 25, "Book B": 1_000}, declined=chance.sample(range(ORDERS), 6))
    setup = Setup(world, in_flight_max=16)
    node, decisions, executor = setup.node, setup.decisions, setup.executor
    node.fates.extend(chance.choices(FATES, k=40))
    trouble = [Troublemaker(chance, world.database), Troublemaker(chance, world.payment)]
    world.queue.put(*(queued_order(number, title=chance.choice(["Book A", "Book B"])) for number in range(ORDERS)))

    def half_prepared() -> bool:
        return any(
            attempt.order_id not in world.payment.memory.by_order_id and decisions.decision(attempt.order_id) is None
            for attempt in world.database.memory.in_doubt
        )

    task = asyncio.create_task(executor.run())
    unfinished = 0
    try:
        for term in range(2, TERMS + 1):
            # Depose the leader at two points in turn: while it delivers a decision, and when only one vote has arrived.
            moment = (lambda: bool(decisions.unfinished())) if term % 2 else half_prepared
            await eventually_async(
                lambda moment=moment: moment() or world.queue.is_done, "something is under way", is_brief=True
            )
            node.become(term=term, ready=False)
            await eventually_async(lambda: executor.orders_in_flight == 0, "the deposed leader lets go")
            unfinished += len(decisions.unfinished())
            node.become(term=term, ready=True)
        await eventually_async(lambda: world.queue.is_done and not decisions.unfinished(), "all orders complete")
        resolve_in_doubt(executor, world.database)
        resolve_in_doubt(executor, world.payment)
        world.assert_consistent()
        assert_histories_are_causal(world.queue.results)
    finally:
        task.cancel()
        await asyncio.wait((task,))
    assert task.cancelled()
    # Check that the run injected enough faults to be meaningful.
    assert sum(one.replayed for one in trouble) > ORDERS / 4
    attempts = {message.attempt for message in world.database.received if isinstance(message, Transaction)}
    assert len(attempts) > ORDERS
    assert unfinished > 0
