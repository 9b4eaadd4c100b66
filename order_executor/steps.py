"""Makes the call that a coordinator's action asks for, and passes the response back to that coordinator."""

import asyncio
from collections.abc import Callable, Mapping
from typing import TypeVar

import msgspec

from order_executor.order_clock import logged_clocks
from order_executor.order_in_flight import OrderInFlight
from order_executor.ports import Election, OrderQueue
from order_executor.recorder import record_decision
from order_executor.set_aside import SetAside
from utils.domain.order_result import OrderResult
from utils.observe import tracing
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.batching import ITEMS_MAX, Batcher
from utils.rpc.errors import ServiceError, Unavailable
from utils.two_phase_commit import actions
from utils.two_phase_commit.actions import Action, OrderDecision
from utils.two_phase_commit.decision_log import Command, PublishFinished, RecordDecision, RecordFinished
from utils.two_phase_commit.io.participant_service import Participant
from utils.two_phase_commit.io.spans import annotate_decision, annotate_vote
from utils.two_phase_commit.messages import Acknowledgement, Decision, Transaction, Vote

log = get_logger()

# No customer waits for the record that an order is fully acknowledged, so it may wait this long to share the log entry
# of the next decision. If the leader crashes meanwhile, its successor delivers the decision again, which is idempotent.
FINISHED_DELAY_S = 0.5
# A log entry has room for a full batch of decisions, beside the records that have waited for them.
_COMMANDS_PER_ENTRY = 2 * ITEMS_MAX

Step = actions.Request | actions.TryAgain
_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


def step_name(step: Step) -> str:
    name = type(step).__name__
    return f"{name} to {step.participant}" if isinstance(step, actions.SendPrepare | actions.SendDecision) else name


class StepSender:
    """The calls of one epoch to the participants, the decision log and the queue. Each destination gets batches."""

    def __init__(
        self,
        epoch: int,
        *,
        election: Election,
        queue: OrderQueue,
        participants: Mapping[str, Participant],
        tasks: asyncio.TaskGroup,
        set_aside: SetAside,
        needs_room: Callable[[], bool],
    ) -> None:
        """While the leader `needs_room`, an order is recorded as fully acknowledged without a delay."""
        self._epoch = epoch
        self._election = election
        self._decisions = election.decisions
        self._tasks = tasks
        self._set_aside = set_aside
        self._needs_room = needs_room
        self._prepares = {name: self._prepare_batcher(one) for name, one in participants.items()}
        self._deliveries: dict[str, Batcher[Decision, Acknowledgement]] = {
            name: Batcher(participant.decide, start=tasks.create_task) for name, participant in participants.items()
        }
        self._results: Batcher[OrderResult, None] = Batcher(queue.complete, start=tasks.create_task)
        self.records: Batcher[Command, OrderDecision | None] = Batcher(
            lambda commands: election.record(commands, epoch=epoch),
            start=tasks.create_task,
            items_max=_COMMANDS_PER_ENTRY,
        )

    async def send(self, order: OrderInFlight, step: Step) -> list[Action]:
        """Returns the coordinator's next actions. Raises ServiceError, or any other exception after a bug."""
        coordinator = order.coordinator
        clock = order.clock
        match step:
            case actions.SendPrepare(participant, attempt):
                tracing.annotate({"bookstore.participant": participant})
                vote = await self._call(order, self._prepares[participant], order.transaction(attempt))
                clock.voted(vote.clock)
                annotate_vote(vote)
                return order.handle(coordinator.voted, participant, vote)
            case actions.Propose(decision):
                recorded = await self._propose(order, clock.decide(decision))
                if recorded is None:
                    return order.handle(coordinator.confirmed, self._decisions.finished)
                clocks = logged_clocks(recorded.history)
                log.info("decided", **recorded.attempt.log_fields, commit=recorded.commit, event_clocks=clocks)
                annotate_decision(recorded.attempt, commit=recorded.commit)
                return order.handle(coordinator.recorded, recorded)
            case actions.SendDecision(participant, message):
                tracing.annotate({"bookstore.participant": participant})
                annotate_decision(message.attempt, commit=message.commit)
                if participant not in self._deliveries:
                    raise Unavailable(f"PARTICIPANTS does not name {participant}, which took part in this order")
                if (known := self._decisions.decision(order.order_id)) is not None:
                    clock.recorded(known)
                message = msgspec.structs.replace(message, position=order.position, clock=clock.now)
                acknowledgement = await self._call(order, self._deliveries[participant], message)
                clock.acknowledged(participant, acknowledgement.history)
                return order.handle(coordinator.acknowledged, step, acknowledgement)
            case actions.Complete(order_id, approved, confirmation_code, reasons):
                result = OrderResult(
                    order_id, self._epoch, approved, confirmation_code, reasons, clock.history, clock.now
                )
                tracing.annotate_outcome(result.state.value, (reason.code for reason in reasons))
                await self._call(order, self._results, result)
                return order.handle(coordinator.completed)
            case actions.RecordAsFinished(order_id):
                delay_s = 0.0 if self._needs_room() else FINISHED_DELAY_S
                await self._call(order, self.records, RecordFinished(order_id), delay_s=delay_s)
                count("executor.orders_finished")
                return order.handle(coordinator.finished)
            case actions.ConfirmFinished():
                # Only the current leader may raise an alarm, so first submit a no-op to confirm that this node is still
                # the leader.
                await self.records.submit(PublishFinished(0))
                following = order.handle(coordinator.confirmed, self._decisions.finished)
                if coordinator.is_finished:
                    why = "the queue returned a fully acknowledged order: it has lost its data or was replaced"
                    following.append(actions.Alarm(order.order_id, why))
                return following
            case actions.TryAgain(attempt):
                return order.handle(coordinator.try_again, attempt)

    async def _call(
        self, order: OrderInFlight, batcher: Batcher[_Item, _Result], item: _Item, *, delay_s: float = 0.0
    ) -> _Result:
        if order.order_id in self._set_aside:
            return await batcher.send_alone(item)
        return await batcher.submit(item, delay_s=delay_s)

    async def _propose(self, order: OrderInFlight, decision: OrderDecision) -> OrderDecision | None:
        try:
            return await self._call(order, self.records, RecordDecision(decision))
        except (ServiceError, asyncio.CancelledError):
            # The log no longer responds to a deposed leader. The proposal counts only if the next leader finds it.
            status = self._election.status
            if status.epoch != self._epoch or status.leader_id != status.node_id:
                record_decision("decision refused", decision)
            raise

    def _prepare_batcher(self, participant: Participant) -> Batcher[Transaction, Vote]:
        return Batcher(
            lambda transactions: participant.prepare(transactions, self._decisions.finished),
            start=self._tasks.create_task,
        )
