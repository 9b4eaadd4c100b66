"""The executors' leader delivers its predecessors' decisions, dequeues orders, and runs two-phase commit for them."""

import asyncio
import contextlib
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import msgspec

from order_executor.failing_steps import FailingSteps
from order_executor.order_clock import OrderClock, logged_clocks
from order_executor.ports import BackgroundWork, Claimed, Election, OrderQueue
from order_executor.recorder import record_decision
from order_executor.retry_policy import BACKOFF, DRAIN_TIMEOUT_S, POLL_WAIT_S, until_answered
from order_executor.rotation import Rotation
from utils.clocks.history import EventHistory, PackedClock, last_clock, pack_clock, unpack_clock
from utils.domain.order import QueuedOrder
from utils.domain.order_result import OrderResult
from utils.observe import metrics, tracing
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.batching import ITEMS_MAX, Batcher
from utils.rpc.errors import ServiceError, Unavailable
from utils.runtime.retries import is_worth_logging
from utils.two_phase_commit import actions
from utils.two_phase_commit.actions import Action, OrderDecision
from utils.two_phase_commit.coordinator import Coordinator
from utils.two_phase_commit.decision_log import Command, PublishFinished, RecordDecision, RecordFinished
from utils.two_phase_commit.io.participant_service import Participant
from utils.two_phase_commit.io.spans import annotate_decision, annotate_vote
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, Transaction, Vote

log = get_logger()

# Decided orders that are waiting for an unavailable participant do not count towards `in_flight_max`. But once the
# leader holds HELD_FACTOR * `in_flight_max` orders in total, it stops dequeuing, because more orders would only make
# the outage worse.
HELD_FACTOR = 16
# Old decisions are garbage-collected in batches that span at least this many queue positions. A position is an index in
# the queue's log, and each order adds up to three entries to that log.
PUBLISH_POSITIONS = 256
# No customer waits for the record that an order is fully acknowledged, so it may wait this long to share the log entry
# of the next decision. If the leader crashes meanwhile, its successor delivers the decision again, which is idempotent.
FINISHED_DELAY_S = 0.5
# A log entry has room for a full batch of decisions, beside the records that have waited for them.
_COMMANDS_PER_ENTRY = 2 * ITEMS_MAX


@dataclass(frozen=True)
class _Order:
    """An order in flight, from its dequeue until every participant has acknowledged its decision."""

    coordinator: Coordinator
    position: int
    # This field is None if an earlier leader has already decided the order, because a decided order is not prepared
    # again.
    order: QueuedOrder | None
    clock: OrderClock

    def transaction(self, attempt: Attempt) -> Transaction:
        assert self.order is not None
        order = self.order
        clock = self.clock.prepare(attempt)
        payment = (order.amount_cents, order.instrument)
        return Transaction(attempt, self.position, order.items, *payment, clock, order.customer_hash)


def _step_name(action: Action) -> str:
    name = type(action).__name__
    return f"{name} to {action.participant}" if isinstance(action, actions.SendPrepare | actions.SendDecision) else name


class LeaderEpoch:
    """The executors' leader for the length of one epoch: the I/O around one `Coordinator` for each order in flight.

    `_poll` dequeues orders, and `_take` starts a coordinator for each. `_perform` runs every action that a coordinator
    asks for as a task, in which `_send` makes the call and passes the response back. Nothing here is durable: the next
    leader continues from the decision log and the queue. Messages to the same destination are batched.
    """

    def __init__(
        self,
        epoch: int,
        *,
        election: Election,
        queue: OrderQueue,
        participants: Mapping[str, Participant],
        in_flight_max: int,
        rotate_after: int | None = None,
        background: Sequence[BackgroundWork] = (),
        failing: FailingSteps | None = None,
    ) -> None:
        """The leadership is transferred after `rotate_after` orders, or never if it is None."""
        self.epoch = epoch
        self.is_handing_over = False
        self.failing = failing or FailingSteps()
        # Another leader may have completed the steps of this node's previous epoch.
        self.failing.clear()
        self._election = election
        self._decisions = election.decisions
        self._queue = queue
        self._participants = participants
        self._background = background
        self._in_flight_max = in_flight_max
        self._rotation = Rotation(rotate_after)
        self._orders: dict[str, _Order] = {}
        self._undecided: set[str] = set()
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._is_empty = asyncio.Event()
        self._is_empty.set()
        self._is_draining = False
        self._is_retiring = False
        self._polling: asyncio.Task[None] | None = None

    @property
    def orders_in_flight(self) -> int:
        return len(self._orders)

    def has_abandoned(self, attempt: Attempt) -> bool:
        """Returns whether this leader abandoned the attempt before proposing a decision for it."""
        order = self._orders.get(attempt.order_id)
        return attempt.epoch == self.epoch and order is not None and order.coordinator.has_abandoned(attempt)

    def history(self, order_id: str) -> tuple[Attempt, EventHistory] | None:
        """Returns the current attempt and the event history of an order in flight, or None for any other order."""
        order = self._orders.get(order_id)
        return None if order is None else (order.coordinator.attempt, order.clock.history)

    async def run(self) -> None:
        """Runs until it is cancelled. Any exception is a bug."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            self._prepares = {name: self._prepare_batcher(one) for name, one in self._participants.items()}
            self._deliveries: dict[str, Batcher[Decision, Acknowledgement]] = {
                name: Batcher(participant.decide, start=tasks.create_task)
                for name, participant in self._participants.items()
            }
            self._records: Batcher[Command, OrderDecision | None] = Batcher(
                lambda commands: self._election.record(commands, epoch=self.epoch),
                start=tasks.create_task,
                items_max=_COMMANDS_PER_ENTRY,
            )
            self._results: Batcher[OrderResult, None] = Batcher(self._queue.complete, start=tasks.create_task)
            unfinished = self._decisions.unfinished()
            log.info("leading", epoch=self.epoch, unfinished=len(unfinished))
            for decision in unfinished:
                record_decision("decision found", decision)
                self._take(decision.order_id, decision.position, None, pack_clock(last_clock(decision.history)))
            if not self._is_retiring:
                self._polling = tasks.create_task(self._poll())
            for work in self._background:
                tasks.create_task(work.run(self.epoch))
            # Even after polling has stopped, the leader keeps processing the orders it holds until the epoch ends.
            await asyncio.Event().wait()

    async def retire(self) -> None:
        """Stops dequeuing, briefly drains the orders in flight, and leaves the rest to the next leader."""
        self._is_retiring = True
        if self._polling is not None:
            self._polling.cancel()
        await self._drained()
        await self._hand_over()

    async def _poll(self) -> None:
        while True:
            if self._rotation.is_due(self._orders):
                await self._rotate()
                continue
            await self._has_room.wait()
            claimed = await until_answered("poll the queue", self._dequeue)
            for one in claimed.orders:
                self._take(one.order.order_id, one.position, one.order, one.clock)
            self._rotation.took(len(claimed.orders))
            await self._publish_finished(claimed.ended_below)

    async def _dequeue(self) -> Claimed:
        room = self._rotation.room(self._in_flight_max - len(self._undecided))
        return await self._queue.dequeue(self.epoch, list(self._orders), room, POLL_WAIT_S)

    async def _publish_finished(self, ended_below: int) -> None:
        """Deletes the decisions that all participants have acknowledged, once enough of them have accumulated."""
        publishable = self._decisions.all_finished_below(ended_below) - self._decisions.finished_below
        if publishable >= PUBLISH_POSITIONS:
            with contextlib.suppress(ServiceError):
                # If this command fails, the leader submits it again after its next poll of the queue.
                await self._records.submit(PublishFinished(ended_below))

    async def _rotate(self) -> None:
        """Drains the orders in flight, so that the next leader need not restart them, and transfers the leadership.

        Returns only if this node is still the leader, because an order was slow or no node took over.
        """
        if await self._drained():
            await self._hand_over()
            while not self._election.status.ready:
                await self._election.changed()
            self.is_handing_over = False
        else:
            log.info("rotation postponed: orders are slow", epoch=self.epoch, orders=len(self._orders))
        self._is_draining = False
        self._rotation.tried(self._orders)

    async def _drained(self) -> bool:
        """Returns whether all orders in flight were fully acknowledged within DRAIN_TIMEOUT_S."""
        self._is_draining = True
        if self._orders:
            self._records.hurry()
        try:
            async with asyncio.timeout(DRAIN_TIMEOUT_S):
                await self._is_empty.wait()
        except TimeoutError:
            return False
        return True

    async def _hand_over(self) -> None:
        self.is_handing_over = True
        try:
            await self._election.hand_over()
        except ServiceError as error:
            log.warning("leadership was not handed over", epoch=self.epoch, error=str(error))

    def _prepare_batcher(self, participant: Participant) -> Batcher[Transaction, Vote]:
        return Batcher(
            lambda transactions: participant.prepare(transactions, self._decisions.finished_below),
            start=self._tasks.create_task,
        )

    def _take(self, order_id: str, position: int, order: QueuedOrder | None, clock: PackedClock) -> None:
        """Starts a coordinator for the order. `order` is None if the log already has its decision."""
        if order_id in self._orders:
            log.warning("an order in flight was dequeued again", order_id=order_id, epoch=self.epoch)
            return
        coordinator = Coordinator(
            order_id,
            position,
            epoch=self.epoch,
            participants=tuple(self._participants),
            recorded_decision=self._decisions.decision,
        )
        taken = _Order(coordinator, position, order, OrderClock(self.epoch, clock))
        self._orders[order_id] = taken
        self._is_empty.clear()
        self._undecided.add(order_id)
        with tracing.of_clock(unpack_clock(clock).entries):
            if order is not None:
                tracing.past("wait in the queue", order.accepted_at_ms)
                metrics.record("bookstore.order.wait.duration", max(0.0, time.time() - order.accepted_at_ms / 1_000))
            with tracing.consumed("take order", {"bookstore.order_id": order_id, "bookstore.epoch": self.epoch}):
                self._perform(taken, coordinator.start())

    def _perform(self, order: _Order, following: Sequence[Action]) -> None:
        coordinator = order.coordinator
        if self._orders.get(coordinator.order_id) is not order:
            # Ignore a late response if all participants have already acknowledged the order's decision.
            return
        for action in following:
            if isinstance(action, actions.Alarm):
                count("executor.alarms")
                what = "alarm: the order cannot be completed"
                log.error(what, order_id=action.order_id, epoch=self.epoch, why=action.what)
            else:
                self._tasks.create_task(self._carry_out(order, action))
        if coordinator.is_recorded:
            self._undecided.discard(coordinator.order_id)
        if coordinator.is_finished:
            del self._orders[coordinator.order_id]
            self.failing.forget(coordinator.order_id)
            if not self._orders:
                self._is_empty.set()
        if len(self._undecided) < self._in_flight_max and not self._holds_too_many:
            self._has_room.set()
        else:
            self._has_room.clear()

    @property
    def _holds_too_many(self) -> bool:
        return len(self._orders) >= HELD_FACTOR * self._in_flight_max

    async def _carry_out(self, order: _Order, action: actions.Request | actions.TryAgain) -> None:
        """Executes the action, passes the response to the coordinator, and schedules the resulting actions."""
        if isinstance(action, actions.TryAgain):
            clocks = logged_clocks(order.clock.history)
            log.info("attempt abandoned", **action.attempt.log_fields, why=action.why, event_clocks=clocks)
        if action.tries:
            metrics.record("bookstore.retries")
            await asyncio.sleep(BACKOFF.delay_s(action.tries))
        try:
            with tracing.span(
                type(action).__name__,
                is_client=isinstance(action, actions.SendPrepare | actions.SendDecision | actions.Complete),
            ):
                following = await self._send(order, action)
        except ServiceError as error:
            assert not isinstance(action, actions.TryAgain)
            tries = action.tries + 1
            if is_worth_logging(tries):
                fields = order.coordinator.attempt.log_fields | {"participant": getattr(action, "participant", None)}
                log.warning("a step failed", step=type(action).__name__, **fields, tries=tries, error=str(error))
            if not order.coordinator.is_finished:
                self.failing.failed(order.coordinator.order_id, _step_name(action), error)
            following = order.coordinator.failed(action)
        else:
            if order.coordinator.order_id in self.failing:
                self.failing.succeeded(order.coordinator.order_id, _step_name(action))
        self._perform(order, following)

    async def _propose(self, decision: OrderDecision) -> OrderDecision | None:
        try:
            return await self._records.submit(RecordDecision(decision))
        except (ServiceError, asyncio.CancelledError):
            # The log no longer responds to a deposed leader. The proposal counts only if the next leader finds it.
            status = self._election.status
            if status.epoch != self.epoch or status.leader_id != status.node_id:
                record_decision("decision refused", decision)
            raise

    async def _send(self, order: _Order, action: actions.Request | actions.TryAgain) -> list[Action]:
        """Sends the action's request, and passes the response to the coordinator."""
        coordinator = order.coordinator
        clock = order.clock
        match action:
            case actions.SendPrepare(participant, attempt):
                tracing.annotate({"bookstore.participant": participant})
                vote = await self._prepares[participant].submit(order.transaction(attempt))
                clock.voted(vote.clock)
                annotate_vote(vote)
                return coordinator.voted(participant, vote)
            case actions.Propose(decision):
                recorded = await self._propose(clock.decide(decision))
                if recorded is None:
                    return coordinator.confirmed(self._decisions.finished_below)
                clocks = logged_clocks(recorded.history)
                log.info("decided", **recorded.attempt.log_fields, commit=recorded.commit, event_clocks=clocks)
                annotate_decision(recorded.attempt, commit=recorded.commit)
                return coordinator.recorded(recorded)
            case actions.SendDecision(participant, message):
                tracing.annotate({"bookstore.participant": participant})
                annotate_decision(message.attempt, commit=message.commit)
                if participant not in self._deliveries:
                    raise Unavailable(f"PARTICIPANTS does not name {participant}, which took part in this order")
                if (known := self._decisions.decision(coordinator.order_id)) is not None:
                    clock.recorded(known)
                message = msgspec.structs.replace(message, position=order.position, clock=clock.now)
                acknowledgement = await self._deliveries[participant].submit(message)
                clock.acknowledged(participant, acknowledgement.history)
                return coordinator.acknowledged(action, acknowledgement)
            case actions.Complete(order_id, approved, confirmation_code, reasons):
                result = OrderResult(
                    order_id, self.epoch, approved, confirmation_code, reasons, clock.history, clock.now
                )
                tracing.annotate_outcome(result.state.value, (reason.code for reason in reasons))
                await self._results.submit(result)
                return coordinator.completed()
            case actions.RecordAsFinished(order_id):
                is_awaited = self._is_draining or self._holds_too_many
                await self._records.submit(RecordFinished(order_id), delay_s=0.0 if is_awaited else FINISHED_DELAY_S)
                count("executor.orders_finished")
                return coordinator.finished()
            case actions.ConfirmFinished():
                # Only the current leader may raise an alarm, so first submit a no-op to confirm that this node is still
                # the leader.
                await self._records.submit(PublishFinished(0))
                following = coordinator.confirmed(self._decisions.finished_below)
                if coordinator.is_finished:
                    why = "the queue returned a fully acknowledged order: it has lost its data or was replaced"
                    following.append(actions.Alarm(coordinator.order_id, why))
                return following
            case actions.TryAgain(attempt):
                return coordinator.try_again(attempt)
