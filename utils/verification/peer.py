"""Performs one service's verification events, in causal order with those of the other two services.

peer = VerificationPeer(FRAUD_DETECTION)
peer.add_to(server)
outcome = await peer.perform(request.start, [Check(Event.D, work=check_user), Check(Event.E, work=check_card)])
response.outcome.CopyFrom(outcome_to_proto(outcome))
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from utils.clocks.vector_clock import VectorClock
from utils.domain.order import REASONS_MAX, Reason
from utils.observe import recording, tracing
from utils.observe.logging import debug_is_on, get_logger
from utils.pb import verification_pb2 as pb, verification_pb2_grpc
from utils.pb.servicers import add_servicers
from utils.rpc.containment import isolated, report_bug
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument, ResourceExhausted, Unavailable
from utils.rpc.server import RpcServer
from utils.verification import wire
from utils.verification.events import PREREQUISITES, Event, events_of
from utils.verification.notifier import Notifier
from utils.verification.run_state import ImpossibleNotificationError, RunOutcome
from utils.verification.runs import LocalRun, RunId, RunLimits, RunTable
from utils.wire.convert import clock_to_proto

log = get_logger()


class RejectionError(Exception):
    """Raised by a check's `work` to reject the order."""

    def __init__(self, reasons: Sequence[Reason]) -> None:
        assert reasons, "a rejection needs a reason"
        super().__init__(reasons[0].code)
        self.reasons = tuple(reasons)


@dataclass(frozen=True)
class Check:
    """Describes one event. If the event fails, the order is rejected, and no event that waits for it happens.

    `work` starts after the prerequisites. The event happens when `work` returns, and fails if it raises
    RejectionError. Stopping the run cancels `work`.

    `reasons` is for a stateless check, whose result is known in advance. Any reason makes the event fail. These reasons
    are reported even if the event is never reached, so that a customer sees all mistakes in the form together.

    `prepare` is for work that cannot reject the order, and need not wait for the prerequisites. It gets the run,
    so that it can wait for an earlier event. Stopping the run cancels it too.
    """

    event: Event
    reasons: Sequence[Reason] = ()
    work: Callable[[], Awaitable[object]] | None = None
    prepare: Callable[[LocalRun], Awaitable[object]] | None = None


class VerificationPeer(verification_pb2_grpc.VerificationPeerServicer):
    """One service's side of the causal protocol. Use the peer from a single event loop."""

    def __init__(self, service: str, *, limits: RunLimits | None = None) -> None:
        self.service = service
        self.runs = RunTable(service, limits or RunLimits())
        self._notifier = Notifier()

    def add_to(self, server: RpcServer) -> None:
        add_servicers(server, self)

    async def perform(self, start: pb.RunStart, checks: Sequence[Check]) -> RunOutcome:
        """Performs this service's events until all have happened, one fails, or the run is stopped.

        The deadline in `start` is relative to the time of this call. Raises Unavailable if the deadline passes, and
        FailedPrecondition if the run was evicted. May also raise InvalidArgument, AlreadyExists, ResourceExhausted, or
        any error but RejectionError from a check's `work`.
        """
        assert tuple(check.event for check in checks) == events_of(self.service)
        if len(start.over) > wire.OVER_MAX:
            raise InvalidArgument(f"`over` may list at most {wire.OVER_MAX} runs")
        within_final = self._forget_earlier_runs(start.over)
        peers = wire.peers_of(self.service, start.peers)
        with self.runs.begin(wire.run_id(start.run_id), wire.clock(start.clock), start.deadline_ms / 1_000) as run:
            run.peers = peers
            reasons = await self._perform(run, checks)
        outcome = RunOutcome(
            clock=run.clock,
            events=run.own_events,
            reasons=reasons,
            stopped=len(run.own_events) < len(checks),
            within_final=within_final,
            uses_model=run.uses_model,
        )
        log.info(
            "verification ended",
            **run.run_id._asdict(),
            events="".join(outcome.events),
            event_clocks={event.value: clock.counts for event, clock in outcome.events.items()},
            clock=outcome.clock.counts,
            reasons=[reason.code for reason in outcome.reasons],
            stop_cause=run.stop_cause,
        )
        return outcome

    def announce_model(self, start: pb.RunStart) -> None:
        """Fraud detection calls this before it asks a generative model.

        The suggestions service gets the clock now, so that it can send its own prompt concurrently. The orchestrator,
        which has no API key, learns from the outcome that it must wait for that prompt.
        """
        if (run := self.runs.get_or_create(wire.run_id(start.run_id))) is not None:
            self._notifier.notify_model(run)

    async def close(self) -> None:
        """Stops all runs and drops undelivered notifications."""
        self.runs.close()
        await self._notifier.close()

    async def Notify(self, request: pb.NotifyRequest, context: CallContext) -> pb.NotifyResponse:
        if len(request.notifications) > wire.NOTIFICATIONS_MAX:
            raise InvalidArgument(f"at most {wire.NOTIFICATIONS_MAX} notifications per request")
        response = pb.NotifyResponse()
        for position, notification in enumerate(request.notifications):
            # One invalid notification must not fail the rest of the batch, which belongs to other orders.
            try:
                self._receive(notification)
            except ResourceExhausted:
                response.send_again.append(position)
            except (InvalidArgument, ImpossibleNotificationError) as error:
                response.refused[position] = str(error)
            except Exception as error:  # noqa: BLE001 it is reported, and fails only its own order
                response.refused[position] = report_bug(error, self.service, notification.run_id.order_id).message
        return response

    async def Stop(self, request: pb.StopRequest, context: CallContext) -> pb.StopResponse:
        self._stop(wire.run_id(request.run_id), wire.cause(request.cause))
        return pb.StopResponse()

    async def Forget(self, request: pb.ForgetRequest, context: CallContext) -> pb.ForgetResponse:
        within_final, clock = self._forget(request)
        return pb.ForgetResponse(within_final=within_final, clock=clock_to_proto(clock.entries))

    def _forget_earlier_runs(self, requests: Sequence[pb.ForgetRequest]) -> tuple[bool, ...]:
        """The requests have come with another order, which a bug must not fail. Such a run expires instead."""
        within_final = [True] * len(requests)
        for position, request in enumerate(requests):
            with isolated(self.service, request.run_id.order_id):
                is_within, _ = self._forget(request)
                within_final[position] = bool(is_within)
        return tuple(within_final)

    def _forget(self, request: pb.ForgetRequest) -> tuple[bool, VectorClock]:
        """Evicts the run. Returns whether its clock is within the final one, and that clock. Raises InvalidArgument."""
        run_id, final_clock = wire.run_id(request.run_id), wire.clock(request.final_clock)
        clock = self.runs.evict(run_id)
        within_final = clock <= final_clock or not request.HasField("final_clock")
        if not within_final:
            clocks = {"clock": clock.counts, "final_clock": final_clock.counts}
            log.error("the clock exceeds the final clock", **run_id._asdict(), **clocks)
        if recording.is_on():
            clocks = {"clock": clock.counts, "final_clock": final_clock.counts}
            recording.happened("evicted", order_id=run_id.order_id, **clocks, is_ahead=not within_final)
        return within_final, clock

    def _receive(self, notification: pb.Notification) -> None:
        """Applies a peer's notification. Raises InvalidArgument, ImpossibleNotificationError or ResourceExhausted."""
        run_id = wire.run_id(notification.run_id)
        clock = wire.clock(notification.clock)
        cause = wire.cause(notification.stop_cause) if notification.stop_cause else None
        if (run := self.runs.get_or_create(run_id)) is not None:
            run.merge_notification(notification.sender, clock)
            run.uses_model |= notification.uses_model
            if cause is not None:
                self._stop(run_id, cause)

    def _stop(self, run_id: RunId, cause: str) -> None:
        """Stops the run unless it was evicted.

        An unknown run is created first, which raises ResourceExhausted if too many runs are pending.
        """
        if (run := self.runs.get_or_create(run_id)) is not None and run.stop(cause):
            log.info("verification stopped", **run_id._asdict(), cause=cause)

    async def _perform(self, run: LocalRun, checks: Sequence[Check]) -> tuple[Reason, ...]:
        """Returns this service's reasons to reject the order."""
        try:
            async with asyncio.timeout_at(run.deadline) as scope:
                failure = await self._take_steps(run, checks)
        except BaseException as error:
            if isinstance(error, asyncio.CancelledError):
                run.stop("cancelled")  # The orchestrator cancelled the call and notifies the peers itself.
            elif isinstance(error, TimeoutError) and scope.expired():
                run.stop("unavailable")  # The peers reach the same deadline, so they need no notification.
                raise _unavailable(run, checks) from None
            elif run.stop("failed"):
                self._notifier.notify_stop(run)
            raise
        stateless = (reason for check in checks for reason in check.reasons)
        # A dict removes duplicates but, unlike a set, keeps the reasons in the order of the checkout form's fields.
        return tuple(dict.fromkeys((*failure, *stateless)))[:REASONS_MAX]

    async def _take_steps(self, run: LocalRun, checks: Sequence[Check]) -> Sequence[Reason]:
        """Returns when all events have happened, or the run is stopped. Returns the reasons of an event that failed."""
        for check in checks:
            with tracing.span(f"event {check.event}"):
                if check.prepare is not None and not run.stopped.is_set():
                    await run.until_stopped(check.prepare(run))
                await run.prerequisites(check.event)
                if run.stopped.is_set():
                    break
                if reasons := check.reasons or await _work(run, check):
                    tracing.annotate_outcome("rejected", (reason.code for reason in reasons))
                    run.stop(reasons[0].code)
                    self._notifier.notify_stop(run)
                    return reasons
                if run.stopped.is_set():
                    break
                run.happen(check.event)
                _record(run, check.event)
                self._notifier.notify_event(run, check.event)
        return ()


async def _work(run: LocalRun, check: Check) -> Sequence[Reason]:
    """Does the check's work, if it has any. Returns the reasons for which the work rejects the order."""
    if check.work is not None:
        try:
            await run.until_stopped(check.work())
        except RejectionError as rejection:
            return rejection.reasons
    return ()


def _record(run: LocalRun, event: Event) -> None:
    clock = run.own_events[event]
    if recording.is_on():
        recording.happened("verified", order_id=run.run_id.order_id, event=event.value, clock=clock.counts)
    if debug_is_on():
        log.debug("event happened", **run.run_id._asdict(), event_name=event, clock=clock.counts)


def _unavailable(run: LocalRun, checks: Sequence[Check]) -> Unavailable:
    event = checks[len(run.own_events)].event
    missing = [prerequisite for prerequisite in PREREQUISITES[event] if not run.knows(prerequisite)]
    if not missing:
        return Unavailable(f"event {event} was not done by the deadline")
    return Unavailable(f"event {event} waits for {' and '.join(missing)}, which did not happen by the deadline")
