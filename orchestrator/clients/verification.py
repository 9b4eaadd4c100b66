"""The client for the three verification services. Each run uses one replica of each service.

| fault | this run | later runs, including the order's retry |
|---|---|---|
| a required replica is down or silent | fails within 2 s | use another replica of that service |
| the required replicas cannot reach each other, or one hangs | fails at its deadline | use another pair |
| the suggestions replica is down, silent or slow | has no suggestions | use another suggestions replica |
| its model or PostgreSQL is slow | has the fallback's suggestions | use the same replica |
| a name has never resolved | treats that service as down | use the first replica that appears |
"""

import asyncio
import enum
import math
import time
from collections import deque
from collections.abc import Collection, Mapping
from concurrent.futures import CancelledError, Future
from typing import Any, Final, NamedTuple, TypeVar

import msgspec
from msgspec.structs import asdict, replace

from orchestrator.clients.groups import OrderGroups
from orchestrator.clients.runtime_tasks import RuntimeTasks
from orchestrator.model.stages import PricedCheckout
from utils.clocks.history import HistoryEvent
from utils.clocks.vector_clock import VectorClock
from utils.cluster.topology import split_addresses
from utils.domain.order import Book, PaymentInstrument, PaymentMethod, Reason
from utils.observe import tracing
from utils.observe.logging import get_logger
from utils.pb import (
    fraud_detection_pb2,
    fraud_detection_pb2_grpc,
    suggestions_pb2,
    suggestions_pb2_grpc,
    transaction_verification_pb2,
    transaction_verification_pb2_grpc,
    verification_pb2,
    verification_pb2_grpc,
)
from utils.pb.verification_pb2 import RunStart
from utils.rpc import convert
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel, UnaryMethod
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unavailable
from utils.rpc.replicas import DNS_PREFIX, ReplicaChannel
from utils.verification import wire

log = get_logger()

_Notice = TypeVar("_Notice", verification_pb2.StopRequest, verification_pb2.ForgetRequest)
_Response = TypeVar("_Response")

SUGGESTIONS_MAX: Final = 5
# The timeout of the Stop and Forget RPCs. A service that misses these RPCs lets the run expire.
_NOTICE_TIMEOUT_S: Final = 2.0
# Forget requests are piggybacked on the next order. If none arrives within this time, they are sent as separate RPCs.
FORGET_AFTER_S: Final = 0.5
# Just after a start, a run waits this long for each service's first DNS response.
_FIRST_LOOKUP_S: Final = 0.5


class Service(enum.StrEnum):
    """The verification services. The values are their names in vector clocks and logs."""

    TRANSACTION_VERIFICATION = "transaction_verification"
    FRAUD_DETECTION = "fraud_detection"
    SUGGESTIONS = "suggestions"


# An order cannot be accepted without these services.
REQUIRED: Final = (Service.TRANSACTION_VERIFICATION, Service.FRAUD_DETECTION)


class VerificationRun(msgspec.Struct, frozen=True):
    """One attempt to verify an order."""

    order_id: str
    # This id has 16 random hex digits. It distinguishes this verification from a retry through another orchestrator.
    run: str
    clock: VectorClock
    timeout_s: float
    # The client fills this in when the run's first call starts. A service that has no address maps to None.
    replicas: dict[Service, Channel | None] = msgspec.field(default_factory=dict)
    # Done once the order needs no further response.
    ended: Future[None] = msgspec.field(default_factory=Future)
    # See `SuggestBooksRequest.wait_ms`.
    suggestions_wait_s: float = 0.0
    # See `RunStart.without_model`.
    without_model: bool = False

    def cancel_calls(self) -> None:
        """Cancels the RPCs that have no response yet, including any that a thread is about to start."""
        self.ended.set_result(None)


class ServiceResult(msgspec.Struct, frozen=True):
    """The result of one service's part of a run. `reasons` holds the rejection reasons of all its events."""

    clock: VectorClock
    reasons: tuple[Reason, ...] = ()
    # Whether the service stopped before finishing all its steps. If so and `reasons` is empty, the cause was a failure
    # in another service.
    stopped: bool = False
    # The events that happened at the service, in order.
    events: tuple[HistoryEvent, ...] = ()
    # The service's response to each Forget request that was piggybacked on this run.
    within_final: tuple[bool, ...] = ()
    # See `VerificationPeer.announce_model`.
    uses_model: bool = False


class Finding(msgspec.Struct, frozen=True):
    """One service's response about an order."""

    outcome: ServiceResult
    # Set only by transaction verification, after it has checked the payment details (event C).
    instrument: PaymentInstrument | None = None
    # Set only by fraud detection.
    risk_score: int = 0
    # Set only by the suggestions service.
    books: tuple[Book, ...] = ()
    # Set only by fraud detection, if the order passes but needs a manual review.
    review_reasons: tuple[Reason, ...] = ()


class _Unsent(NamedTuple):
    channel: Channel
    request: verification_pb2.ForgetRequest
    due_at: float


class VerificationClient:
    """Calls the three verification services.

    The services also call each other. Each request carries the replicas' addresses, so that a run stays on them.
    """

    def __init__(
        self, runtime: BlockingRuntime, addresses: Mapping[Service, str], groups: OrderGroups | None = None
    ) -> None:
        """Each value of `addresses` is a comma-separated list of `ReplicaChannel` entries."""
        self._runtime = runtime
        self._groups = groups or OrderGroups()
        self._addresses = {service: split_addresses(setting) for service, setting in addresses.items()}
        # The Forget requests that have not been sent yet, by service. Any thread appends, and only the loop pops.
        self._unsent: dict[Service, deque[_Unsent]] = {service: deque() for service in Service}
        self._is_flush_scheduled = False
        self._tasks = RuntimeTasks(runtime)
        # How many pairs of the required services' replicas have been left since a run last had both results.
        self._pairs_left = 0
        self._services = {service: runtime.open(ReplicaChannel, each) for service, each in self._addresses.items()}

    def call(self, service: Service, order: PricedCheckout, run: VerificationRun) -> Finding:
        """Blocks until the service responds, or the run times out or is cancelled. Raises ServiceError.

        The three calls of a run must be concurrent, because the services wait for each other's events.
        """
        response = self._send(service, order, run)
        run.ended.add_done_callback(lambda _: response.cancel())
        try:
            return response.result()
        except CancelledError:
            raise DeadlineExceeded(f"{service} took too long") from None

    def stop(self, run: VerificationRun, cause: str) -> None:
        """Tells all three services to stop the run after a failure. Returns immediately and never raises."""
        self._tasks.start(self._stop(run, cause))

    def forget(self, run: VerificationRun, final_clock: VectorClock, services: Collection[Service]) -> None:
        """Tells all three services to discard their state for this run. Returns immediately and never raises.

        `services` lists the services whose results were merged into the final clock. Each listed service checks its own
        clock against the final clock, and its response is logged. If a service is missing, later runs use other
        replicas.
        """
        clock = convert.clock_to_proto(final_clock.entries)
        for service in Service:
            if (channel := run.replicas.get(service)) is not None:
                # Send the final clock only to the services whose results were merged, because it may not include the
                # events of the other services.
                final = clock if service in services else None
                request = verification_pb2.ForgetRequest(run_id=_run_id(run), final_clock=final)
                self._unsent[service].append(_Unsent(channel, request, time.monotonic() + FORGET_AFTER_S))
        if not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            self._tasks.start(self._flush_later())
        # Leaving never waits, so it needs no owner, and takes effect before the next run chooses its replicas.
        if any(service not in services for service in REQUIRED):
            self._runtime.submit(self._leave_pair(run))
            return
        self._pairs_left = 0
        if Service.SUGGESTIONS not in services:
            self._runtime.submit(self._leave_suggestions(run))

    def close(self) -> None:
        self._runtime.run(self._flush())
        self._tasks.close()

    def _send(self, service: Service, order: PricedCheckout, run: VerificationRun) -> Future[Finding]:
        return self._runtime.submit(self._call(service, order, run))

    async def _call(self, service: Service, order: PricedCheckout, run: VerificationRun) -> Finding:
        run = replace(run, timeout_s=run.timeout_s - await self._groups.wait(run.order_id, "verification"))
        if not run.replicas:
            chosen = {each: await self._choose(each) for each in Service}
            # Another call of this run may have chosen while this one waited for DNS.
            if not run.replicas:
                run.replicas.update(chosen)
        if (channel := run.replicas[service]) is None:
            raise Unavailable(f"{service} has no address")
        calls = {
            Service.TRANSACTION_VERIFICATION: self._verify_transaction,
            Service.FRAUD_DETECTION: self._detect_fraud,
            Service.SUGGESTIONS: self._suggest_books,
        }
        over = self._pop_unsent(service, channel)
        within_final: tuple[bool, ...] = ()
        try:
            finding = await calls[service](channel, order, self._start(run, over), run)
            within_final = finding.outcome.within_final
            return finding
        finally:
            for request, is_within in zip(over, within_final, strict=False):
                _log_comparison(service, request, within_final=is_within)
            # The call has failed, or the service is an older version. Forget is idempotent, so it can be sent again.
            for request in over[len(within_final) :]:
                self._tasks.start(self._forget(service, channel, request))

    async def _choose(self, service: Service) -> Channel | None:
        try:
            return await self._services[service].choose(timeout_s=_FIRST_LOOKUP_S)
        except ServiceError:
            return None

    async def _leave_suggestions(self, run: VerificationRun) -> None:
        self._services[Service.SUGGESTIONS].leave(run.replicas.get(Service.SUGGESTIONS))

    async def _leave_pair(self, run: VerificationRun) -> None:
        """Moves on after a failed run, unless a replica has failed visibly or a concurrent run has already moved on.

        Either replica, or only the link between them, may be at fault. Leaving both and leaving one in turns tries all
        four pairs of two replicas each, and usually succeeds on the first move.
        """
        if not all(self._services[service].is_current(run.replicas.get(service)) for service in REQUIRED):
            return
        self._pairs_left += 1
        for service in REQUIRED:
            if self._services[service].leave(run.replicas[service]) and self._pairs_left % 2 == 0:
                return

    async def _stop(self, run: VerificationRun, cause: str) -> None:
        request = verification_pb2.StopRequest(run_id=_run_id(run), cause=cause)
        reached = [(service, channel) for service, channel in run.replicas.items() if channel is not None]
        await asyncio.gather(*(self._notify(service, _peer(channel).Stop, request) for service, channel in reached))

    async def _flush_later(self) -> None:
        # While orders keep arriving, they take each request before it is due.
        while (wait_s := self._first_due_at() - time.monotonic()) > 0:  # noqa: ASYNC110 it waits for a time
            await asyncio.sleep(wait_s)
        self._is_flush_scheduled = False
        await self._flush()

    def _first_due_at(self) -> float:
        return min((unsent[0].due_at for unsent in self._unsent.values() if unsent), default=-math.inf)

    async def _flush(self) -> None:
        """Sends the Forget requests that were not piggybacked on an order. Each is tried once, so none pile up."""
        rest = [(service, unsent.popleft()) for service, unsent in self._unsent.items() for _ in range(len(unsent))]
        await asyncio.gather(*(self._forget(service, one.channel, one.request) for service, one in rest))

    async def _forget(self, service: Service, channel: Channel, request: verification_pb2.ForgetRequest) -> None:
        response = await self._notify(service, _peer(channel).Forget, request)
        if response is not None:
            _log_comparison(service, request, within_final=response.within_final)

    def _pop_unsent(self, service: Service, channel: Channel) -> list[verification_pb2.ForgetRequest]:
        """Removes and returns the oldest requests, as long as they are for this replica."""
        unsent = self._unsent[service]
        taken: list[verification_pb2.ForgetRequest] = []
        while unsent and unsent[0].channel is channel and len(taken) < wire.OVER_MAX:
            taken.append(unsent.popleft().request)
        return taken

    async def _notify(
        self, service: Service, method: UnaryMethod[_Notice, _Response], request: _Notice
    ) -> _Response | None:
        """Returns the response, or None if the call fails."""
        try:
            return await method(request, timeout=_NOTICE_TIMEOUT_S)
        except ServiceError as error:
            order_id = request.run_id.order_id
            log.warning("a Stop or Forget call failed", order_id=order_id, peer=service, error=error.message)
            return None

    async def _verify_transaction(
        self, channel: Channel, order: PricedCheckout, start: RunStart, run: VerificationRun
    ) -> Finding:
        stub = transaction_verification_pb2_grpc.TransactionVerificationServiceStub(channel)
        response = await stub.VerifyTransaction(
            transaction_verification_pb2.VerifyTransactionRequest(
                start=start,
                **self._order_fields(order, Service.TRANSACTION_VERIFICATION),
                unknown_titles=order.unknown_titles,
                terms_accepted=order.request.terms_accepted,
                collect=order.request.delivery.collect,
            ),
            timeout=run.timeout_s,
        )
        instrument = convert.instrument_from_proto(response.instrument) if response.HasField("instrument") else None
        return Finding(_outcome(Service.TRANSACTION_VERIFICATION, response.outcome), instrument=instrument)

    async def _detect_fraud(
        self, channel: Channel, order: PricedCheckout, start: RunStart, run: VerificationRun
    ) -> Finding:
        response = await fraud_detection_pb2_grpc.FraudDetectionServiceStub(channel).DetectFraud(
            fraud_detection_pb2.DetectFraudRequest(
                start=start,
                **self._order_fields(order, Service.FRAUD_DETECTION),
                amount_cents=order.amount_cents,
                currency=order.currency,
            ),
            timeout=run.timeout_s,
        )
        return Finding(
            _outcome(Service.FRAUD_DETECTION, response.outcome),
            risk_score=response.risk_score,
            review_reasons=_review_reasons(response),
        )

    async def _suggest_books(
        self, channel: Channel, order: PricedCheckout, start: RunStart, run: VerificationRun
    ) -> Finding:
        response = await suggestions_pb2_grpc.SuggestionsServiceStub(channel).SuggestBooks(
            suggestions_pb2.SuggestBooksRequest(
                start=start,
                titles=[item.title for item in order.items],
                customer_hash=order.customer_hash,
                limit=SUGGESTIONS_MAX,
                wait_ms=round(run.suggestions_wait_s * 1_000),
            ),
            timeout=run.timeout_s,
        )
        books = tuple(convert.book_from_proto(book) for book in response.books)
        return Finding(_outcome(Service.SUGGESTIONS, response.outcome), books=books)

    def _order_fields(self, order: PricedCheckout, service: Service) -> dict[str, Any]:
        """The request fields that are sent to both transaction verification and fraud detection."""
        request = order.request
        by_card = request.payment_method is PaymentMethod.CARD
        by_transfer = request.payment_method is PaymentMethod.BANK_TRANSFER
        with_cvv = service is Service.TRANSACTION_VERIFICATION
        return {
            "customer": asdict(request.customer),
            "billing_address": asdict(request.billing_address),
            "shipping_address": asdict(request.delivery.address) if request.delivery.billing_address else None,
            "items": [asdict(item) for item in order.requested],
            "payment_method": convert.payment_method_to_proto(request.payment_method),
            "card": convert.card_to_proto(request.card, with_cvv=with_cvv) if by_card else None,
            "bank_account": asdict(request.bank_account) if by_transfer else None,
        }

    def _start(self, run: VerificationRun, over: list[verification_pb2.ForgetRequest]) -> RunStart:
        return RunStart(
            run_id=_run_id(run),
            clock=convert.clock_to_proto(run.clock.entries),
            deadline_ms=max(1, int(run.timeout_s * 1_000 * wire.DEADLINE_SHARE)),
            # The services require an address for each peer. If none is known, they get the name that did not resolve.
            peers={
                str(name): channel.address if channel else self._addresses[name][0].removeprefix(DNS_PREFIX)
                for name, channel in run.replicas.items()
            },
            over=over,
            without_model=run.without_model,
        )


def _peer(channel: Channel) -> verification_pb2_grpc.VerificationPeerStub:
    return verification_pb2_grpc.VerificationPeerStub(channel)


def _run_id(run: VerificationRun) -> verification_pb2.RunId:
    return verification_pb2.RunId(order_id=run.order_id, run=run.run)


def _log_comparison(service: Service, request: verification_pb2.ForgetRequest, *, within_final: bool) -> None:
    """Logs how a service's clock compares with the final clock, if the request had one."""
    if not request.HasField("final_clock"):
        return
    fields = {"order_id": request.run_id.order_id, "run": request.run_id.run, "peer": service}
    # The current trace belongs to a later order.
    with tracing.apart():
        if within_final:
            log.info("a service confirmed the final clock", **fields)
        else:
            final_clock = convert.clock_from_proto(request.final_clock)
            log.error("a service's clock exceeds the final clock", **fields, final_clock=final_clock)


def _review_reasons(response: fraud_detection_pb2.DetectFraudResponse) -> tuple[Reason, ...]:
    """The owner reads these reasons, so any advice to the customer is left out."""
    signals = response.signals if response.review else ()
    return tuple(Reason(signal.code, signal.message.partition("; please ")[0], signal.field) for signal in signals)


def _outcome(service: Service, message: verification_pb2.RunOutcome) -> ServiceResult:
    events = tuple(
        HistoryEvent(service, event.value, convert.bounded_clock_from_proto(clock))
        for event, clock in zip(wire.events(message.events), message.event_clocks, strict=False)
    )
    return ServiceResult(
        clock=convert.bounded_clock_from_proto(message.clock),
        reasons=tuple(convert.reason_from_proto(reason) for reason in message.reasons),
        stopped=message.stopped,
        events=events,
        within_final=tuple(message.within_final),
        uses_model=message.uses_model,
    )
