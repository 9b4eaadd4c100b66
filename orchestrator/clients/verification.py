"""The client for the three verification services."""

import asyncio
import contextlib
import enum
from collections import deque
from collections.abc import Collection, Mapping
from concurrent.futures import Future
from typing import Any, Final

import msgspec
from msgspec.structs import asdict

from orchestrator.model.schemas import PricedCheckout
from utils.clocks.history import HistoryEvent
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Book, PaymentInstrument, PaymentMethod, Reason
from utils.observe.logging import get_logger
from utils.pb import (
    fraud_detection_pb2,
    fraud_detection_pb2_grpc,
    order_pb2,
    suggestions_pb2,
    suggestions_pb2_grpc,
    transaction_verification_pb2,
    transaction_verification_pb2_grpc,
    verification_pb2,
    verification_pb2_grpc,
)
from utils.rpc import convert
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError
from utils.verification import wire

log = get_logger()

SUGGESTIONS_MAX: Final = 5
# The timeout of the Stop and Forget RPCs. A service that misses these RPCs lets the run expire.
_NOTICE_TIMEOUT_S: Final = 2.0
# Forget requests are piggybacked on the next order. If none arrives within this time, they are sent as separate RPCs.
FORGET_AFTER_S: Final = 0.2


class Service(enum.StrEnum):
    """The verification services. The values are their names in vector clocks and logs."""

    TRANSACTION_VERIFICATION = "transaction_verification"
    FRAUD_DETECTION = "fraud_detection"
    SUGGESTIONS = "suggestions"


class VerificationRun(msgspec.Struct, frozen=True):
    """One attempt to verify an order."""

    order_id: str
    # This id has 16 random hex digits. It distinguishes this verification from a retry through another orchestrator.
    run: str
    clock: VectorClock
    timeout_s: float


class ServiceResult(msgspec.Struct, frozen=True):
    """The result of one service's part of a run. `reasons` holds the rejection reasons of all its events."""

    clock: VectorClock
    reasons: tuple[Reason, ...] = ()
    # Whether the service stopped before finishing all its steps. If so and `reasons` is empty, the cause was a failure
    # in another service.
    stopped: bool = False
    # The events that happened at the service, in order.
    events: tuple[HistoryEvent, ...] = ()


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


class VerificationClient:
    """Calls the three verification services.

    The services also call each other. Each request carries `addresses`, so that an order stays on the same replicas.
    """

    def __init__(self, runtime: BlockingRuntime, addresses: Mapping[Service, str]) -> None:
        self._runtime = runtime
        self._addresses = dict(addresses)
        # The Forget requests that have not been sent yet, by service. Any thread may append and pop.
        self._unsent: dict[Service, deque[verification_pb2.ForgetRequest]] = {service: deque() for service in Service}
        self._is_flush_scheduled = False
        self._scheduled_flush: Future[None] | None = None
        runtime.run(self._open())

    async def _open(self) -> None:
        self._channels = {service: Channel(address) for service, address in self._addresses.items()}
        channels: dict[Service, Any] = dict(self._channels)
        self._peers = {
            service: verification_pb2_grpc.VerificationPeerStub(channel) for service, channel in channels.items()
        }
        self._transaction_verification = transaction_verification_pb2_grpc.TransactionVerificationServiceStub(
            channels[Service.TRANSACTION_VERIFICATION]
        )
        self._fraud_detection = fraud_detection_pb2_grpc.FraudDetectionServiceStub(channels[Service.FRAUD_DETECTION])
        self._suggestions = suggestions_pb2_grpc.SuggestionsServiceStub(channels[Service.SUGGESTIONS])

    def begin(self, service: Service, order: PricedCheckout, run: VerificationRun) -> "Future[Finding]":
        """Starts one service's part of a run. Cancelling the future cancels the RPC.

        The future completes with a Finding or a `utils.rpc.errors.ServiceError` within the run's timeout.
        """
        calls = {
            Service.TRANSACTION_VERIFICATION: self._verify_transaction,
            Service.FRAUD_DETECTION: self._detect_fraud,
            Service.SUGGESTIONS: self._suggest_books,
        }
        return self._runtime.submit(calls[service](order, run))

    def stop(self, run: VerificationRun, cause: str) -> None:
        """Tells all three services to stop the run after a failure. Returns immediately and never raises."""
        self._runtime.submit(self._stop(run, cause))

    def forget(self, run: VerificationRun, final_clock: VectorClock, services: Collection[Service]) -> None:
        """Tells all three services to discard their state for this run. Returns immediately and never raises.

        `services` lists the services whose results were merged into the final clock. Each listed service checks its own
        clock against the final clock.
        """
        clock = convert.clock_to_proto(final_clock.entries)
        for service, unsent in self._unsent.items():
            # Send the final clock only to the services whose results were merged, because it may not include the events
            # of the other services.
            unsent.append(
                verification_pb2.ForgetRequest(run_id=_run_id(run), final_clock=clock if service in services else None)
            )
        if not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            self._scheduled_flush = self._runtime.submit(self._flush_later())

    def close(self) -> None:
        if self._scheduled_flush is not None:
            self._scheduled_flush.cancel()
        self._runtime.run(self._close())

    async def _close(self) -> None:
        await self._flush()
        await asyncio.gather(*(channel.close() for channel in self._channels.values()))

    async def _stop(self, run: VerificationRun, cause: str) -> None:
        request = verification_pb2.StopRequest(run_id=_run_id(run), cause=cause)
        await asyncio.gather(
            *(self._notify(service, run.order_id, peer.Stop, request) for service, peer in self._peers.items())
        )

    async def _flush_later(self) -> None:
        await asyncio.sleep(FORGET_AFTER_S)
        self._is_flush_scheduled = False
        await self._flush()

    async def _flush(self) -> None:
        """Sends the Forget requests that were not piggybacked on an order."""
        while rest := [(service, request) for service in Service for request in self._pop_unsent(service)]:
            await asyncio.gather(
                *(
                    self._notify(service, request.run_id.order_id, self._peers[service].Forget, request)
                    for service, request in rest
                )
            )

    def _pop_unsent(self, service: Service) -> list[verification_pb2.ForgetRequest]:
        taken: list[verification_pb2.ForgetRequest] = []
        with contextlib.suppress(IndexError):
            while len(taken) < wire.OVER_MAX:
                taken.append(self._unsent[service].popleft())
        return taken

    async def _notify(self, service: Service, order_id: str, method: Any, request: Any) -> None:
        try:
            await method(request, timeout=_NOTICE_TIMEOUT_S)
        except ServiceError as error:
            log.warning("a Stop or Forget call failed", order_id=order_id, peer=service, error=error.message)

    async def _verify_transaction(self, order: PricedCheckout, run: VerificationRun) -> Finding:
        delivery = order.request.delivery
        response = await self._transaction_verification.VerifyTransaction(
            transaction_verification_pb2.VerifyTransactionRequest(
                **self._order_fields(order, run, Service.TRANSACTION_VERIFICATION),
                unknown_titles=order.unknown_titles,
                terms_accepted=order.request.terms_accepted,
                shipping_address=order_pb2.Address(**asdict(delivery.address)) if delivery.billing_address else None,
                collect=delivery.collect,
            ),
            timeout=run.timeout_s,
        )
        instrument = convert.instrument_from_proto(response.instrument) if response.HasField("instrument") else None
        return Finding(_outcome(Service.TRANSACTION_VERIFICATION, response.outcome), instrument=instrument)

    async def _detect_fraud(self, order: PricedCheckout, run: VerificationRun) -> Finding:
        response = await self._fraud_detection.DetectFraud(
            fraud_detection_pb2.DetectFraudRequest(
                **self._order_fields(order, run, Service.FRAUD_DETECTION),
                amount_cents=order.amount_cents,
                currency=order.currency,
                device_language=order.request.device_language,
            ),
            timeout=run.timeout_s,
        )
        return Finding(
            _outcome(Service.FRAUD_DETECTION, response.outcome),
            risk_score=response.risk_score,
            review_reasons=_review_reasons(response),
        )

    async def _suggest_books(self, order: PricedCheckout, run: VerificationRun) -> Finding:
        response = await self._suggestions.SuggestBooks(
            suggestions_pb2.SuggestBooksRequest(
                start=self._start(run, Service.SUGGESTIONS),
                titles=[item.title for item in order.items],
                customer_hash=order.customer_hash,
                limit=SUGGESTIONS_MAX,
            ),
            timeout=run.timeout_s,
        )
        books = tuple(convert.book_from_proto(book) for book in response.books)
        return Finding(_outcome(Service.SUGGESTIONS, response.outcome), books=books)

    def _order_fields(self, order: PricedCheckout, run: VerificationRun, service: Service) -> dict[str, Any]:
        """The request fields that are sent to both transaction verification and fraud detection."""
        request = order.request
        by_card = request.payment_method is PaymentMethod.CARD
        by_transfer = request.payment_method is PaymentMethod.BANK_TRANSFER
        with_cvv = service is Service.TRANSACTION_VERIFICATION
        return {
            "start": self._start(run, service),
            "customer": asdict(request.customer),
            "billing_address": asdict(request.billing_address),
            "items": [asdict(item) for item in order.requested],
            "payment_method": convert.payment_method_to_proto(request.payment_method),
            "card": convert.card_to_proto(request.card, with_cvv=with_cvv) if by_card else None,
            "bank_account": asdict(request.bank_account) if by_transfer else None,
        }

    def _start(self, run: VerificationRun, service: Service) -> verification_pb2.RunStart:
        return verification_pb2.RunStart(
            run_id=_run_id(run),
            clock=convert.clock_to_proto(run.clock.entries),
            # The service gets 90% of the RPC timeout, so that it can still respond if it runs out of time.
            deadline_ms=max(1, int(run.timeout_s * 900)),
            peers={str(name): address for name, address in self._addresses.items()},
            over=self._pop_unsent(service),
        )


def _run_id(run: VerificationRun) -> verification_pb2.RunId:
    return verification_pb2.RunId(order_id=run.order_id, run=run.run)


def _review_reasons(response: fraud_detection_pb2.DetectFraudResponse) -> tuple[Reason, ...]:
    """The owner reads these reasons, so any advice to the customer is left out."""
    signals = response.signals if response.review else ()
    return tuple(Reason(signal.code, signal.message.partition("; please ")[0], signal.field) for signal in signals)


def _outcome(service: Service, message: verification_pb2.RunOutcome) -> ServiceResult:
    events = tuple(
        HistoryEvent(service, event.value, VectorClock(convert.clock_from_proto(clock)))
        for event, clock in zip(wire.events(message.events), message.event_clocks, strict=False)
    )
    return ServiceResult(
        clock=VectorClock(convert.clock_from_proto(message.clock)),
        reasons=tuple(convert.reason_from_proto(reason) for reason in message.reasons),
        stopped=message.stopped,
        events=events,
    )
