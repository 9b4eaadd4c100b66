"""Verifies an order by calling three services concurrently. The first failure stops all three calls.

Pool threads start the calls, and the request's own thread waits for the responses.
"""

import secrets
import time
from collections.abc import Mapping
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass
from queue import Empty, SimpleQueue
from typing import Final

from orchestrator.clients.verification import (
    REQUIRED,
    Finding,
    Service,
    ServiceResult,
    VerificationClient,
    VerificationRun,
)
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.model.stages import PricedCheckout
from utils.clocks.history import EventHistory, HistoryEvent, pack
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import REASONS_MAX, Book, PaymentInstrument, Reason
from utils.observe import metrics, recording, tracing
from utils.observe.logging import get_logger
from utils.rpc.errors import DeadlineExceeded, ResourceExhausted, ServiceError, Unavailable

log = get_logger()

# After one verification service fails, the others have this long to return their own rejection reasons.
COLLECT_S: Final = 0.3
# Suggestions are optional. A verified order waits only this long for them.
SUGGESTIONS_S: Final = 0.5


@dataclass(frozen=True)
class Verdict:
    """The result of verification. The order passed if `reasons` is empty.

    In that case all five checks (events A to E) succeeded, and books were suggested (event F) unless the suggestions
    service was unavailable.
    """

    reasons: tuple[Reason, ...]
    risk_score: int
    clock: VectorClock
    instrument: PaymentInstrument | None
    books: tuple[Book, ...]
    # The "received" event, followed by all events that the services reported.
    history: EventHistory = ()
    # See `QueuedOrder.review_reasons`.
    review_reasons: tuple[Reason, ...] = ()


class _Collected:
    """The responses and errors that one run has received so far."""

    def __init__(self) -> None:
        self.findings: dict[Service, Finding] = {}
        self.failures: dict[Service, BaseException] = {}
        self.first_failure: str | None = None

    def take(self, service: Service, call: Future[Finding]) -> None:
        """Records the result of a completed call."""
        error = call.exception() if not call.cancelled() else CancelledError()
        if error is not None:
            self.failures[service] = error
            cause = "unavailable" if service in REQUIRED else None
        else:
            finding = self.findings[service] = call.result()
            reasons = finding.outcome.reasons
            cause = reasons[0].code if reasons else "stopped" if finding.outcome.stopped else None
        self.first_failure = self.first_failure or cause

    @property
    def verified(self) -> bool:
        """Whether all required services have approved the order."""
        return self.first_failure is None and all(service in self.findings for service in REQUIRED)

    def reasons(self) -> tuple[Reason, ...]:
        """Returns the reasons of all services without duplicates, in the order of the events."""
        found = (self.findings[service].outcome.reasons for service in Service if service in self.findings)
        return tuple(dict.fromkeys(reason for reasons in found for reason in reasons))[:REASONS_MAX]

    def history(self, start: HistoryEvent) -> EventHistory:
        """Returns `start` and the events that the services reported, in causal order."""
        events = [event for finding in self.findings.values() for event in finding.outcome.events]
        events.sort(key=lambda event: sum(event.clock.entries.values()))
        return tuple(pack(event) for event in (start, *events))

    def clock(self, start: VectorClock) -> VectorClock:
        for finding in self.findings.values():
            start = start.merge(finding.outcome.clock)
        return start


class Verification:
    """Runs an order through the three verification services, and merges their findings into a Verdict. Thread-safe."""

    def __init__(self, client: VerificationClient, *, node_id: str, timeout_s: float) -> None:
        self._client = client
        self._node_id = node_id
        self._timeout_s = timeout_s
        # Pool threads only start calls and never block on a response, so three are enough for all orders.
        self._pool = ThreadPoolExecutor(len(Service), thread_name_prefix="verification")

    def close(self) -> None:
        self._pool.shutdown(cancel_futures=True)

    def verify(self, order: PricedCheckout, *, timeout_s: float) -> Verdict:
        """Raises ComponentUnavailable, instead of rejecting the order, if a required service does not respond."""
        began_at = time.monotonic()
        run = VerificationRun(
            order_id=order.order_id,
            run=secrets.token_hex(8),
            clock=VectorClock(tracing.clock_entry()).tick(self._node_id),
            timeout_s=min(timeout_s, self._timeout_s),
        )
        if run.timeout_s <= 0:
            raise ComponentUnavailable("No time was left to verify the order; nothing was ordered. Please try again.")
        recording.happened("received", order_id=order.order_id)
        begun = {
            service: self._pool.submit(copy_context().run, self._client.begin, service, order, run)
            for service in Service
        }
        log.info("work handed to threads", order_id=order.order_id, run=run.run, services=list(Service))
        collected = self._collect({future.result(): service for service, future in begun.items()}, run)
        duration_s = time.monotonic() - began_at
        metrics.record("bookstore.verification.duration", duration_s)
        log.info("verification ended", order_id=order.order_id, run=run.run, duration_ms=round(duration_s * 1_000, 1))
        self._client.forget(run, final_clock := collected.clock(run.clock), collected.findings.keys())
        history = collected.history(HistoryEvent(self._node_id, "received", run.clock))
        return _verdict(order.order_id, collected, final_clock, history)

    def _collect(self, running: dict[Future[Finding], Service], run: VerificationRun) -> _Collected:
        collected = _Collected()
        # This deadline is only a fallback, because each RPC already has its own timeout.
        ends_at = time.monotonic() + run.timeout_s + COLLECT_S
        completed: SimpleQueue[Future[Finding]] = SimpleQueue()
        for call in running:
            call.add_done_callback(completed.put)
        while running:
            try:
                call = completed.get(timeout=max(0.0, ends_at - time.monotonic()))
            except Empty:
                for call, service in running.items():
                    call.cancel()
                    collected.failures[service] = DeadlineExceeded(f"{service} took too long")
                break
            had_failed, was_verified = collected.first_failure, collected.verified
            collected.take(running.pop(call), call)
            if collected.first_failure is not None and had_failed is None:
                # Send Stop before cancelling, so that the other services can still return their own rejection reasons.
                self._client.stop(run, collected.first_failure)
                ends_at = min(ends_at, time.monotonic() + COLLECT_S)
            elif collected.verified and not was_verified:
                ends_at = min(ends_at, time.monotonic() + SUGGESTIONS_S)
        return collected


def _verdict(order_id: str, collected: _Collected, final_clock: VectorClock, history: EventHistory) -> Verdict:
    for service, error in collected.failures.items():
        log.warning("a verification service did not respond", order_id=order_id, peer=service, error=_message(error))
    reasons = collected.reasons()
    if not reasons and not collected.verified:
        _raise_defect(collected.failures)
        missing = ", ".join(service.replace("_", " ") for service in REQUIRED if service not in collected.findings)
        raise ComponentUnavailable(
            f"The order could not be verified ({missing or 'verification'} is not available); "
            "nothing was ordered. Please try again."
        )
    nothing = Finding(ServiceResult(final_clock))
    transaction, fraud, suggestions = (collected.findings.get(service, nothing) for service in Service)
    return Verdict(
        reasons=reasons,
        risk_score=fraud.risk_score,
        clock=final_clock,
        instrument=transaction.instrument,
        books=suggestions.books,
        history=history,
        review_reasons=fraud.review_reasons[:REASONS_MAX],
    )


def _raise_defect(failures: Mapping[Service, BaseException]) -> None:
    """Re-raises a non-retryable error, such as InvalidArgument, which indicates a bug."""
    for service in REQUIRED:
        error = failures.get(service)
        if error and not isinstance(error, Unavailable | DeadlineExceeded | ResourceExhausted | CancelledError):
            raise error


def _message(error: BaseException) -> str:
    return error.message if isinstance(error, ServiceError) else type(error).__name__
