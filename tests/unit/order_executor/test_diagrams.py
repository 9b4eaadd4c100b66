"""The diagrams of two-phase commit equal runs of the real executor, decision log, queue and participant cores."""

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest

from order_executor.leader_epoch import LeaderEpoch
from order_executor.steps import StepSender
from tests.support.diagrams import assert_drawn
from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import Message, World, order_id, queued_order
from tests.support.waiting import eventually_async
from utils.two_phase_commit import actions
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.coordinator import Coordinator
from utils.two_phase_commit.messages import Attempt

PAGE = "docs/learn/two_phase_commit.md"


def numbered(name: str, attempt: Attempt) -> str:
    return f"{name} {attempt.epoch}.{attempt.number}"


def decided(decision: OrderDecision) -> str:
    return numbered("COMMIT" if decision.commit else "REJECT", decision.attempt)


def request(action: actions.Request) -> tuple[str, str]:
    """Returns the recipient and the label."""
    match action:
        case actions.SendPrepare(participant, attempt):
            return participant, numbered("Prepare", attempt)
        case actions.Propose(decision):
            return "decision_log", f"propose {decided(decision)}"
        case actions.SendDecision(participant, decision):
            return participant, numbered(f"Decide: {'commit' if decision.commit else 'abort'}", decision.attempt)
        case actions.Complete(_, approved):
            return "order_queue", f"Complete: {'approved' if approved else 'rejected'}"
    assert isinstance(action, actions.RecordAsFinished)
    return "decision_log", "fully acknowledged"


def record(world: World, patch: pytest.MonkeyPatch) -> list[str]:
    """Returns a list that gets each request and response of a leader, and each change in a participant's resources."""
    lines: list[str] = []
    take, send, voted = LeaderEpoch.take, StepSender.send, Coordinator.voted
    held = {"database": "0 reserved, 0 sold", "payment": "0 authorised, 0 captured"}

    def respond(participant: str, epoch: int, label: str) -> None:
        now = {
            "database": f"{len(world.inventory.reserved)} reserved, {len(world.inventory.sold)} sold",
            "payment": f"{len(world.ledger.held)} authorised, {len(world.ledger.captured)} captured",
        }[participant]
        if now != held[participant]:
            held[participant] = now
            lines.append(f"Note over {participant}: {now}")
        lines.append(f"{participant}-->>leader_{epoch}: {label}")

    def drawn_take(leader: LeaderEpoch, order_id: str, *arguments: Any) -> None:
        found = leader._decisions.decision(order_id)
        source, label = ("decision_log", f"found {decided(found)}") if found else ("order_queue", "the order")
        lines.append(f"{source}-->>leader_{leader.epoch}: {label}")
        take(leader, order_id, *arguments)

    def drawn_vote(coordinator: Coordinator, participant: str, vote: Any) -> list[actions.Action]:
        label = ", ".join((f"vote {vote.kind}", *(reason.code for reason in vote.reasons)))
        respond(participant, coordinator.attempt.epoch, label)
        return voted(coordinator, participant, vote)

    async def drawn_send(sender: StepSender, order: Any, action: actions.Request) -> list[actions.Action]:
        recipient, label = request(action)
        lines.append(arrow := f"leader_{sender._epoch}->>{recipient}: {label}")
        try:
            following = await send(sender, order, action)
        except asyncio.CancelledError:
            lines[lines.index(arrow)] = arrow.replace("->>", "-x")
            raise
        if isinstance(action, actions.Propose):
            lines.append(f"decision_log-->>leader_{sender._epoch}: recorded {decided(order.coordinator.decision)}")
        elif isinstance(action, actions.SendDecision):
            respond(recipient, sender._epoch, "acknowledged")
        return following

    patch.setattr(LeaderEpoch, "take", drawn_take)
    patch.setattr(StepSender, "send", drawn_send)
    patch.setattr(Coordinator, "voted", drawn_vote)
    # Payment responds later in virtual time, so that the order of the two responses is fixed.
    world.payment.on_response = lambda *_: asyncio.sleep(0.002)
    world.queue.put(queued_order(1))
    return lines


async def test_the_diagram_of_an_abort_shows_a_real_run(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(declined=[1])
    lines, leader = record(world, monkeypatch), Setup(world)
    async with leader.running():
        await leader.all_complete()
    assert_drawn(PAGE, "An abort", lines)


async def test_the_diagram_of_a_crashed_coordinator_shows_a_real_run(monkeypatch: pytest.MonkeyPatch) -> None:
    async def lose_the_decision(method: str, _messages: Sequence[Message]) -> None:
        if method == "decide":
            await asyncio.Event().wait()

    world = World()
    lines, first = record(world, monkeypatch), Setup(world)
    world.payment.on_arrival = lose_the_decision
    async with first.running():
        await eventually_async(lambda: lines and lines[-1].endswith("acknowledged"), "the database has committed")
    lines.append("Note over leader_1: crashes")
    assert [attempt.order_id for attempt in world.payment.memory.in_doubt] == [order_id(1)]
    lines += ["Note over payment: still in doubt", "Note over leader_2: elected"]
    world.payment.on_arrival = None
    second = Setup(world, term=2, decisions=first.decisions)
    async with second.running():
        await second.all_complete()
    assert_drawn(PAGE, "A crashed coordinator", lines)
