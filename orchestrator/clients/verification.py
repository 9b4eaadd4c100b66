"""The three RPCs that verify an order. verification_client.py decides when they are sent, and to which replicas."""

import enum
from typing import Any, Final

import msgspec
from msgspec.structs import asdict

from orchestrator.model.stages import PricedCheckout
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Book, PaymentInstrument, PaymentMethod, Reason
from utils.pb.fraud_detection_pb2 import DetectFraudRequest, DetectFraudResponse
from utils.pb.fraud_detection_pb2_grpc import FraudDetectionServiceStub
from utils.pb.suggestions_pb2 import SuggestBooksRequest
from utils.pb.suggestions_pb2_grpc import SuggestionsServiceStub
from utils.pb.transaction_verification_pb2 import VerifyTransactionRequest
from utils.pb.transaction_verification_pb2_grpc import TransactionVerificationServiceStub
from utils.pb.verification_pb2 import RunId, RunStart
from utils.rpc.channel import Channel
from utils.verification.run_state import RunOutcome
from utils.verification.wire import outcome_from_proto
from utils.wire import convert

SUGGESTIONS_MAX: Final = 5


class VerificationService(enum.StrEnum):
    """The verification services. The values are their names in vector clocks and logs."""

    TRANSACTION_VERIFICATION = "transaction_verification"
    FRAUD_DETECTION = "fraud_detection"
    SUGGESTIONS = "suggestions"


# An order cannot be accepted without these services.
REQUIRED: Final = (VerificationService.TRANSACTION_VERIFICATION, VerificationService.FRAUD_DETECTION)


class VerificationRun(msgspec.Struct, frozen=True):
    """One attempt to verify an order."""

    order_id: str
    # This id has 16 random hex digits. It distinguishes this verification from a retry through another orchestrator.
    run: str
    clock: VectorClock
    timeout_s: float
    # The client fills this in when the run's first call starts. A service that has no address maps to None.
    replicas: dict[VerificationService, Channel | None] = msgspec.field(default_factory=dict)
    # See `SuggestBooksRequest.wait_ms`.
    suggestions_wait_s: float = 0.0
    # See `RunStart.without_model`.
    without_model: bool = False

    @property
    def run_id(self) -> RunId:
        return RunId(order_id=self.order_id, run=self.run)


class Finding(msgspec.Struct, frozen=True):
    """One service's response about an order. Each RPC below sets only its own fields."""

    outcome: RunOutcome
    # None unless the payment details have passed their check (event C).
    instrument: PaymentInstrument | None = None
    risk_score: int = 0
    books: tuple[Book, ...] = ()
    # Set if the order passes but needs a manual review.
    review_reasons: tuple[Reason, ...] = ()


async def verify_transaction(channel: Channel, start: RunStart, order: PricedCheckout, run: VerificationRun) -> Finding:
    request = VerifyTransactionRequest(
        start=start,
        **_order_fields(order, with_cvv=True),
        unknown_titles=order.unknown_titles,
        terms_accepted=order.request.terms_accepted,
        collect=order.request.delivery.collect,
    )
    response = await TransactionVerificationServiceStub(channel).VerifyTransaction(request, timeout=run.timeout_s)
    instrument = convert.instrument_from_proto(response.instrument) if response.HasField("instrument") else None
    return Finding(outcome_from_proto(response.outcome), instrument=instrument)


async def detect_fraud(channel: Channel, start: RunStart, order: PricedCheckout, run: VerificationRun) -> Finding:
    request = DetectFraudRequest(
        start=start,
        **_order_fields(order, with_cvv=False),
        amount_cents=order.amount_cents,
        currency=order.currency,
    )
    response = await FraudDetectionServiceStub(channel).DetectFraud(request, timeout=run.timeout_s)
    outcome = outcome_from_proto(response.outcome)
    return Finding(outcome, risk_score=response.risk_score, review_reasons=_review_reasons(response))


async def suggest_books(channel: Channel, start: RunStart, order: PricedCheckout, run: VerificationRun) -> Finding:
    """Anybody can type another person's contact, so a live shop's suggestions must not depend on it."""
    request = SuggestBooksRequest(
        start=start,
        titles=[item.book_key for item in order.items],
        customer_hash="" if order.request.is_real else order.customer_hash,
        limit=SUGGESTIONS_MAX,
        wait_ms=round(run.suggestions_wait_s * 1_000),
    )
    response = await SuggestionsServiceStub(channel).SuggestBooks(request, timeout=run.timeout_s)
    books = tuple(convert.book_from_proto(book) for book in response.books)
    return Finding(outcome_from_proto(response.outcome), books=books)


RPC_OF: Final = {
    VerificationService.TRANSACTION_VERIFICATION: verify_transaction,
    VerificationService.FRAUD_DETECTION: detect_fraud,
    VerificationService.SUGGESTIONS: suggest_books,
}


def _order_fields(order: PricedCheckout, *, with_cvv: bool) -> dict[str, Any]:
    """The request fields that are sent to both transaction verification and fraud detection."""
    request = order.request
    fields = {
        "customer": asdict(request.customer),
        "billing_address": asdict(request.billing_address),
        "items": [asdict(item) for item in order.requested],
        "payment_method": convert.payment_method_to_proto(request.payment_method),
    }
    if request.delivery.billing_address:
        fields["shipping_address"] = asdict(request.delivery.address)
    if request.payment_method is PaymentMethod.CARD:
        fields["card"] = convert.card_to_proto(request.card, with_cvv=with_cvv)
    if request.payment_method is PaymentMethod.BANK_TRANSFER:
        fields["bank_account"] = asdict(request.bank_account)
    # Protobuf would send None as an empty field, for which the services would reject the order.
    assert all(value is not None for value in fields.values()), "a part of the order is missing"
    return fields


def _review_reasons(response: DetectFraudResponse) -> tuple[Reason, ...]:
    """The owner reads these reasons, so any advice to the customer is left out."""
    signals = response.signals if response.review else ()
    return tuple(Reason(signal.code, signal.message.partition("; please ")[0], signal.field) for signal in signals)
