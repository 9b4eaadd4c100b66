"""Verifies an order by calling three services concurrently. The first failure stops all three calls.

Concurrent orders travel as a group (clients/groups.py). For each service, a worker of a thread pool sends the group's
calls, and hands each response to its order. The request's own thread waits for those, and merges them into a verdict.

| fault | the order | the rest of its group |
|---|---|---|
| a service is slow for one order | waits until its deadline | gets each response when it arrives |
| a required service hangs | is unavailable at its deadline, and cancels its calls | likewise, which frees the workers |
| the suggestions service hangs | passes without books after SUGGESTIONS_S | likewise |
| a required service restarts | is unavailable, and checkout.py retries it alone | likewise |
| the client has left | is verified all the same | notices nothing |
| the code raises for one order's call | gets that error as the call's response | notices nothing |
"""

import secrets
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from orchestrator.clients.groups import OrderGroups
from orchestrator.clients.verification import REQUIRED, Finding, VerificationRun, VerificationService
from orchestrator.clients.verification_calls import Response, failure_of
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.model.stages import PricedCheckout
from utils.clocks.history import EventHistory, HistoryEvent, pack
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import REASONS_MAX, Book, PaymentInstrument, Reason
from utils.observe import metrics, recording, tracing
from utils.observe.logging import get_logger
from utils.rpc.errors import DeadlineExceeded, ResourceExhausted, Unavailable

log = get_logger()

# This many orders are verified concurrently, which is all that admission control lets in by default. Their workers
# start on demand, and must fit the container's limit on threads.
ORDERS_MAX: Final = 64
# After one verification service fails, the others have this long to return their own rejection reasons.
COLLECT_S: Final = 0.3
# Suggestions are optional. Unless a generative model chooses them, a verified order waits only this long. The request
# says so, and the service fits its work and its fallback into that time.
SUGGESTIONS_S: Final = 0.5
# Any other error of a service, such as InvalidArgument, indicates a bug.
_OUTAGES: Final = (Unavailable, DeadlineExceeded, ResourceExhausted)
_NO_TIME: Final = "No time was left to verify the order; nothing was ordered. Please try again."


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
    # To be called if the order passed but is then refused, so that it does not count against other customers.
    retract: Callable[[], None] = field(default=lambda: None, compare=False)


class Verification:
    """Runs an order through the three verification services, and merges their findings into a Verdict. Thread-safe."""

    def __init__(
        self,
        client: VerificationClient,
        *,
        node_id: str,
        timeout_s: float,
        live_shop_uses_model: bool = False,
        groups: OrderGroups | None = None,
    ) -> None:
        """Without `live_shop_uses_model`, the services send a generative model nothing about a real order."""
        self._client = client
        self._groups = groups or OrderGroups()
        self._node_id = node_id
        self._timeout_s = timeout_s
        self._live_shop_uses_model = live_shop_uses_model
        self._pool = ThreadPoolExecutor(ORDERS_MAX * len(VerificationService), thread_name_prefix="verification")
        self._reservations = threading.BoundedSemaphore(ORDERS_MAX)

    def close(self) -> None:
        self._pool.shutdown()

    def verify(self, order: PricedCheckout, *, timeout_s: float) -> Verdict:
        """Raises ComponentUnavailable, instead of rejecting the order, if a required service does not respond."""
        began_at = time.monotonic()
        with self._reserved_workers(timeout_s):
            run = self._new_run(order, deadline=began_at + timeout_s)
            responses = self._call_services(order, run)
        findings = _findings(order.order_id, responses)
        duration_s = time.monotonic() - began_at
        metrics.record("bookstore.verification.duration", duration_s)
        duration_ms = round(duration_s * 1_000, 1)
        clocks = {"received": run.clock.counts}
        log.info(
            "verification ended", order_id=order.order_id, run=run.run, duration_ms=duration_ms, event_clocks=clocks
        )

        received = HistoryEvent(self._node_id, "received", run.clock)
        verdict = _verdict(received, findings, retract=self._client.retraction(run))
        self._client.forget(run, verdict.clock, findings.keys())
        if not verdict.reasons:
            _require_approval(responses)
        elif not failure_of(responses[VerificationService.FRAUD_DETECTION]):
            # A check that fraud detection did not wait for has failed, so that service takes the order for a good one.
            verdict.retract()
        return verdict

    def _call_services(self, order: PricedCheckout, run: VerificationRun) -> dict[VerificationService, Response]:
        """Has a worker call each service, and waits for as long as the order needs their responses."""
        calls = self._client.prepare(order, run)
        try:
            # One order of each group starts the workers for all of them.
            if group := self._groups.join(calls.order_id, "verification", calls):
                for service in VerificationService:
                    self._pool.submit(self._client.call, service, group)
            log.info("work handed to threads", order_id=order.order_id, run=run.run, services=list(VerificationService))
            if cause := calls.first_failure():
                self._client.stop(run, cause)
                calls.wait_for_all(COLLECT_S)
        finally:
            # A running thread cannot be cancelled, but its RPCs can. So a hung service keeps no worker after the runs.
            calls.cancel()
        return calls.responses()

    @contextmanager
    def _reserved_workers(self, timeout_s: float) -> Iterator[None]:
        """Reserves three workers together, in case the order travels alone.

        The services wait for each other's events, so a pool that was full of partly started orders would deadlock.
        """
        if not self._reservations.acquire(timeout=timeout_s):
            raise ComponentUnavailable(_NO_TIME)
        try:
            yield
        finally:
            self._reservations.release()

    def _new_run(self, order: PricedCheckout, *, deadline: float) -> VerificationRun:
        timeout_s = min(deadline - time.monotonic(), self._timeout_s)
        if timeout_s <= 0:
            raise ComponentUnavailable(_NO_TIME)
        clock = VectorClock(tracing.clock_entry()).tick(self._node_id)
        recording.happened("received", order_id=order.order_id)
        request = order.request
        may_use_model = self._live_shop_uses_model if request.is_real else not request.is_simulated_customer
        return VerificationRun(
            order_id=order.order_id,
            run=secrets.token_hex(8),
            clock=clock,
            timeout_s=timeout_s,
            suggestions_wait_s=SUGGESTIONS_S,
            without_model=not may_use_model,
        )


def _findings(order_id: str, responses: Mapping[VerificationService, Response]) -> dict[VerificationService, Finding]:
    """Leaves out the services that did not respond."""
    findings = {}
    for service, response in responses.items():
        if isinstance(response, Finding):
            findings[service] = response
        elif isinstance(response, _OUTAGES):
            message = response.message
            log.warning("a verification service did not respond", order_id=order_id, peer=service, error=message)
        else:
            # The order may pass without this service, or be rejected by another, so nothing else reports the bug.
            log.error("a verification call failed", order_id=order_id, peer=service, exc_info=response)
    return findings


def _verdict(
    received: HistoryEvent, findings: Mapping[VerificationService, Finding], retract: Callable[[], None]
) -> Verdict:
    """Merges the services' clocks, reasons and events."""
    clock = received.clock
    reasons: list[Reason] = []
    events: list[HistoryEvent] = []
    for service, finding in findings.items():
        clock = clock.merge(finding.outcome.clock)
        reasons += finding.outcome.reasons
        events += [HistoryEvent(service, event.value, at) for event, at in finding.outcome.events.items()]
    distinct_reasons = tuple(dict.fromkeys(reasons))
    # If one event happened before another, its clock has the smaller sum.
    events.sort(key=lambda event: sum(event.clock.entries.values()))

    transaction = findings.get(VerificationService.TRANSACTION_VERIFICATION)
    fraud = findings.get(VerificationService.FRAUD_DETECTION)
    suggestions = findings.get(VerificationService.SUGGESTIONS)
    return Verdict(
        reasons=distinct_reasons[:REASONS_MAX],
        risk_score=fraud.risk_score if fraud else 0,
        clock=clock,
        instrument=transaction.instrument if transaction else None,
        books=suggestions.books if suggestions else (),
        history=tuple(pack(event) for event in (received, *events)),
        review_reasons=fraud.review_reasons[:REASONS_MAX] if fraud else (),
        retract=retract,
    )


def _require_approval(responses: Mapping[VerificationService, Response]) -> None:
    """Raises unless every required service has approved the order."""
    if not any(failure_of(responses[service]) for service in REQUIRED):
        return
    errors = {service: error for service in REQUIRED if isinstance(error := responses[service], BaseException)}
    for error in errors.values():
        if not isinstance(error, _OUTAGES):
            raise error
    missing = ", ".join(service.replace("_", " ") for service in errors) or "verification"
    raise ComponentUnavailable(
        f"The order could not be verified ({missing} is not available); nothing was ordered. Please try again."
    )
