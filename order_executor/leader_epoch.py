"""The executors' leader delivers its predecessors' decisions, dequeues orders, and runs two-phase commit for them.

| what happens to one order | the order | its holds |
|---|---|---|
| A peer is down or slow. | It keeps its place, and is retried promptly. | They are released after three timeouts. |
| Code raises before the decision. | It is set aside, and gets a new attempt later. | They are released immediately. |
| A participant keeps voting BUSY. | It gives up its place, and is later set aside. | Each attempt releases them. |
| Code raises after the decision. | It is set aside, and that step is retried. | Each stays until its step succeeds. |

In each case, `failing` has the step and its error for `status`, and the watermark passes the order after a while.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from order_executor.failing_steps import FailingSteps
from order_executor.order_clock import OrderClock, logged_clocks
from order_executor.order_in_flight import OrderInFlight
from order_executor.ports import BackgroundWork, Claimed, Election, OrderQueue
from order_executor.recorder import record_decision
from order_executor.retry_policy import BACKOFF, DRAIN_TIMEOUT_S, POLL_WAIT_S, until_answered
from order_executor.rotation import Rotation
from order_executor.set_aside import SetAside
from order_executor.steps import Step, StepSender, step_name
from order_executor.waits import obstacle
from utils.clocks.history import ORDER_EXECUTOR, PackedClock, last_clock, pack_clock, unpack_clock
from utils.domain.order import QueuedOrder
from utils.observe import metrics, tracing
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.containment import isolated, report_bug
from utils.rpc.errors import PEER_ERRORS, FailedPrecondition, ServiceError
from utils.runtime.retries import is_worth_logging, keep_running
from utils.two_phase_commit import actions
from utils.two_phase_commit.actions import Action
from utils.two_phase_commit.coordinator import Coordinator
from utils.two_phase_commit.decision_log import PublishFinished
from utils.two_phase_commit.io.participant_service import Participant
from utils.two_phase_commit.messages import Attempt
from utils.two_phase_commit.watermark import StoredWatermark

log = get_logger()

# Decided orders that are waiting for an unavailable participant do not count towards `in_flight_max`. But once the
# leader holds HELD_FACTOR * `in_flight_max` orders in total, it stops dequeuing, because more orders would only make
# the outage worse.
HELD_FACTOR = 16
# The orders that are set aside do not count towards that total. Every poll lists them, and the queue accepts this many
# ids. By default, it holds no more pending orders than that either.
LISTED_MAX = 10_000
# Orders that compete for the last copies make each other retry a few times. After that, an order gives up its place, so
# that the buyers of one book cannot take all places. Many more refusals mean that it is stuck.
PLACED_ATTEMPTS_MAX = 3
REFUSED_ATTEMPTS_MAX = 10
# Old decisions are garbage-collected in batches that span at least this many queue positions. A position is an index in
# the queue's log, and each order adds up to three entries to that log.
PUBLISH_POSITIONS = 256
# The watermark passes an unfinished order once it is this many positions old. A healthy order never is, so usually the
# watermark has no exceptions.
STUCK_POSITIONS = 1_024
_TAKE = "take the order"


class LeaderEpoch:
    """The executors' leader for the length of one epoch: it runs one `Coordinator` for each order in flight.

    `_poll` dequeues orders, and `take` starts a coordinator for each. `perform` runs every action that a coordinator
    asks for as a task, in which a `StepSender` makes the call and passes the response back. Nothing here is durable:
    the next leader continues from the decision log and the queue.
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
        self.is_running = False
        self.is_handing_over = False
        self.participants = participants
        self.set_aside = SetAside()
        self.failing = failing or FailingSteps()
        # Another leader may have completed the steps of this node's previous epoch.
        self.failing.clear()
        self._election = election
        self._decisions = election.decisions
        self._queue = queue
        self._background = background
        self._in_flight_max = in_flight_max
        self._rotation = Rotation(rotate_after)
        self._orders: dict[str, OrderInFlight] = {}
        # The orders that have one of the `in_flight_max` places: they are undecided, and making progress.
        self._placed: set[str] = set()
        # The claimed orders that could not even be started, each with the task that tries again.
        self._postponed: dict[str, asyncio.Task[None]] = {}
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._is_empty = asyncio.Event()
        self._is_empty.set()
        self._is_draining = False
        self._is_retiring = False
        self._polling: asyncio.Task[None] | None = None

    @property
    def orders_in_flight(self) -> int:
        """The orders that are set aside do not count."""
        return sum(order_id not in self.set_aside for order_id in list(self._orders))

    def order(self, order_id: str) -> OrderInFlight | None:
        return self._orders.get(order_id)

    def is_decided(self, order_id: str) -> bool:
        return self._decisions.decision(order_id) is not None

    def has_abandoned(self, attempt: Attempt) -> bool:
        """Returns whether this leader abandoned the attempt before proposing a decision for it."""
        order = self._orders.get(attempt.order_id)
        return attempt.epoch == self.epoch and order is not None and order.coordinator.has_abandoned(attempt)

    async def run(self) -> None:
        """Runs until it is cancelled. Only a bug in the handling of failed steps raises an exception."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            self._steps = StepSender(
                self.epoch,
                election=self._election,
                queue=self._queue,
                participants=self.participants,
                tasks=tasks,
                set_aside=self.set_aside,
                needs_room=lambda: self._is_draining or self._holds_too_many,
            )
            unfinished = self._decisions.unfinished()
            log.info("leading", epoch=self.epoch, unfinished=len(unfinished))
            for decision in unfinished:
                record_decision("decision found", decision)
                self.take(decision.order_id, decision.position, None, pack_clock(last_clock(decision.history)))
            if not self._is_retiring:
                self._polling = tasks.create_task(keep_running(self._poll))
            for work in self._background:
                tasks.create_task(keep_running(work.run, self.epoch))
            self.is_running = True
            try:
                # Even after polling has stopped, the leader keeps processing the orders it holds until the epoch ends.
                await asyncio.Event().wait()
            finally:
                self.is_running = False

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
                self.take(one.order.order_id, one.position, one.order, one.clock)
            for order_id, error in claimed.unusable.items():
                # Once its claim is released, the queue hands the order out again.
                self._postpone(order_id, error, then=lambda: None)
            self._rotation.took(len(claimed.orders))
            await self._publish_finished(claimed.ended)

    async def _dequeue(self) -> Claimed:
        room = self._rotation.room(self._in_flight_max - len(self._placed))
        return await self._queue.dequeue(self.epoch, [*self._orders, *self._postponed], room, POLL_WAIT_S)

    async def _publish_finished(self, ended: StoredWatermark) -> None:
        """Deletes the decisions that all participants have acknowledged, once enough of them have accumulated."""
        finished = self._decisions.finished_among(ended).passing_only(STUCK_POSITIONS)
        if finished.below - self._decisions.finished.below >= PUBLISH_POSITIONS:
            with contextlib.suppress(ServiceError):
                # If this command fails, the leader submits it again after its next poll of the queue.
                await self._steps.records.submit(PublishFinished(finished.stored))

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
            self._steps.records.hurry()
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

    def take(self, order_id: str, position: int, order: QueuedOrder | None, clock: PackedClock) -> None:
        """Starts a coordinator for the order. `order` is None if the log already has its decision."""
        if order_id in self._orders:
            log.warning("an order in flight was dequeued again", order_id=order_id, epoch=self.epoch)
            return
        if (postponed := self._postponed.pop(order_id, None)) is not None:
            postponed.cancel()
        try:
            self._start(order_id, position, order, clock)
        except Exception as bug:  # noqa: BLE001 - the other orders go on
            self._orders.pop(order_id, None)
            error = report_bug(bug, ORDER_EXECUTOR, order_id)
            self._postpone(order_id, error, then=partial(self.take, order_id, position, order, clock))
        else:
            self.failing.succeeded(order_id, _TAKE)

    def _start(self, order_id: str, position: int, order: QueuedOrder | None, clock: PackedClock) -> None:
        coordinator = Coordinator(
            order_id,
            position,
            epoch=self.epoch,
            participants=tuple(self.participants),
            recorded_decision=self._decisions.decision,
        )
        taken = OrderInFlight(order_id, coordinator, position, order, OrderClock(self.epoch, clock))
        self._orders[order_id] = taken
        self._placed.add(order_id)
        with tracing.of_clock(unpack_clock(clock).entries):
            if order is not None:
                tracing.past("wait in the queue", order.accepted_at_ms)
                metrics.record("bookstore.order.wait.duration", max(0.0, time.time() - order.accepted_at_ms / 1_000))
            with tracing.consumed("take order", {"bookstore.order_id": order_id, "bookstore.epoch": self.epoch}):
                self.perform(taken, coordinator.start())

    def _postpone(self, order_id: str, error: ServiceError, *, then: Callable[[], None]) -> None:
        """Sets aside an order that could not be started. It stays claimed until its turn comes, which calls `then`."""

        async def wait_for_turn() -> None:
            await self.set_aside.wait_for_turn(order_id)
            del self._postponed[order_id]
            then()

        self.failing.failed(order_id, _TAKE, error)
        self.set_aside.add_failure(order_id)
        self._postponed[order_id] = self._tasks.create_task(wait_for_turn())
        self._placed.discard(order_id)
        self._update_room()

    def perform(self, order: OrderInFlight, following: Sequence[Action]) -> None:
        """Starts the actions that the order's coordinator has just returned."""
        coordinator, order_id = order.coordinator, order.order_id
        if self._orders.get(order_id) is not order:
            # Ignore a late response if all participants have already acknowledged the order's decision.
            return
        for action in following:
            if isinstance(action, actions.Alarm):
                self._raise_alarm(order, action)
                continue
            if isinstance(action, actions.TryAgain):
                self._note_abandoned(order, action)
            self._tasks.create_task(self._carry_out(order, action))
        if coordinator.is_recorded or order_id in self.set_aside or order.refused_attempts >= PLACED_ATTEMPTS_MAX:
            self._placed.discard(order_id)
        if coordinator.is_recorded and not order.is_delivering:
            order.is_delivering = True
            # The failed steps of its attempts no longer delay the order.
            self.failing.forget(order_id)
        if coordinator.is_finished:
            del self._orders[order_id]
            self._placed.discard(order_id)
            self.set_aside.discard(order_id)
            self.failing.forget(order_id)
        self._update_room()

    def _raise_alarm(self, order: OrderInFlight, alarm: actions.Alarm) -> None:
        count("executor.alarms")
        order.alarms += 1
        if is_worth_logging(order.alarms):
            log.error("alarm: the order cannot be completed", order_id=order.order_id, epoch=self.epoch, why=alarm.what)

    def _note_abandoned(self, order: OrderInFlight, action: actions.TryAgain) -> None:
        with isolated(ORDER_EXECUTOR, order.order_id):
            clocks = logged_clocks(order.clock.history)
            log.info("attempt abandoned", **action.attempt.log_fields, why=action.why, event_clocks=clocks)
        votes = order.coordinator.votes
        have_all_responded = all(votes.get(participant) for participant in self.participants)
        order.refused_attempts = order.refused_attempts + 1 if have_all_responded else 0
        if order.refused_attempts >= REFUSED_ATTEMPTS_MAX:
            self.set_aside.add_failure(order.order_id)

    def _update_room(self) -> None:
        if len(self._placed) < self._in_flight_max and not self._holds_too_many:
            self._has_room.set()
        else:
            self._has_room.clear()
        if self._orders:
            self._is_empty.clear()
        else:
            self._is_empty.set()

    @property
    def _holds_too_many(self) -> bool:
        listed = len(self._orders) + len(self._postponed)
        if listed + self._in_flight_max > LISTED_MAX:
            return True
        return listed - len(self.set_aside) >= HELD_FACTOR * self._in_flight_max

    async def _carry_out(self, order: OrderInFlight, step: Step) -> None:
        """Executes one action, and starts the resulting ones. An exception fails only this step."""
        try:
            following = list(await self._try(order, step))
        except ServiceError as error:
            following = self._after_failure(order, step, error)
        except Exception as bug:  # noqa: BLE001 - the other orders go on
            following = self._after_failure(order, step, report_bug(bug, ORDER_EXECUTOR, order.order_id))
        self.perform(order, following)

    async def _try(self, order: OrderInFlight, step: Step) -> list[Action]:
        if step.tries:
            if order.order_id in self.set_aside:
                await self.set_aside.wait_for_turn(order.order_id)
            else:
                await asyncio.sleep(BACKOFF.delay_s(step.tries))
            metrics.record("bookstore.retries")
        is_client = isinstance(step, actions.SendPrepare | actions.SendDecision | actions.Complete)
        with tracing.span(type(step).__name__, is_client=is_client):
            following = await self._steps.send(order, step)
        if why := obstacle(order.coordinator, step):
            self.failing.failed(order.order_id, step_name(step), FailedPrecondition(why))
        elif order.order_id in self.failing:
            self.failing.succeeded(order.order_id, step_name(step))
        return following

    def _after_failure(self, order: OrderInFlight, step: Step, error: ServiceError) -> list[Action]:
        if self._orders.get(order.order_id) is not order:
            return []
        try:
            return list(self._handle_failure(order, step, error))
        except Exception as bug:  # noqa: BLE001 - repeating a step is always safe
            self.failing.failed(order.order_id, step_name(step), report_bug(bug, ORDER_EXECUTOR, order.order_id))
            self.set_aside.add_failure(order.order_id)
            return [replace(step, tries=step.tries + 1)]

    def _handle_failure(self, order: OrderInFlight, step: Step, error: ServiceError) -> list[Action]:
        coordinator = order.coordinator
        if coordinator.is_obsolete(step):
            return []
        self.failing.failed(order.order_id, step_name(step), error)
        is_outage = isinstance(error, PEER_ERRORS)
        failures = step.tries + 1 if is_outage else self.set_aside.add_failure(order.order_id)
        if is_worth_logging(failures):
            fields = coordinator.attempt.log_fields | {"participant": getattr(step, "participant", None)}
            log.warning("a step failed", step=type(step).__name__, **fields, tries=failures, error=str(error))
        if isinstance(step, actions.TryAgain):
            return [replace(step, tries=step.tries + 1)]
        return order.handle(coordinator.failed if is_outage else coordinator.raised, step)
