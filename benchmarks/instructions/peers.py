"""Stands in for the orchestrator's peers. They approve every order, with as little work of their own as possible."""

import asyncio
from collections.abc import Callable
from functools import cache
from typing import Final

from google.protobuf.message import Message

from bookstore.shop.rules.convert import order_record_to_proto
from bookstore.shop.rules.record.entries import Entry, EntryKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.clocks.history import ORCHESTRATOR
from utils.db_client.keys import price_key, stock_key
from utils.domain.order_result import OrderState
from utils.pb import database_pb2, order_pb2, order_queue_pb2, verification_pb2, witness_pb2
from utils.pb.fraud_detection_pb2 import DetectFraudRequest, DetectFraudResponse
from utils.pb.suggestions_pb2 import SuggestBooksRequest, SuggestBooksResponse
from utils.pb.transaction_verification_pb2 import VerifyTransactionRequest, VerifyTransactionResponse
from utils.rpc.errors import NotFound
from utils.verification.events import CLOCK_OF, FRAUD_DETECTION, SUGGESTIONS, TRANSACTION_VERIFICATION, events_of
from utils.verification.run_state import RunOutcome
from utils.verification.wire import outcome_to_proto

TITLE: Final = "The Great Gatsby"
_CARD: Final = order_pb2.PaymentInstrument(method=order_pb2.PAYMENT_METHOD_CARD, brand="visa", last_four="1111")
_BOOKS: Final = [order_pb2.Book(book_id=str(number), title="Emma", author="Jane Austen") for number in range(5)]
_LEDGER: Final = tuple(Entry(kind, 1, 1_000, method="card") for kind in (EntryKind.SALE, EntryKind.PAYMENT))
_APPROVED: Final = order_record_to_proto(ShopRecord("", OrderState.APPROVED, 1, b"", entries=_LEDGER))


async def respond(method: str, request: bytes, *, timeout_s: float) -> bytes:
    """Replaces a channel's `call`."""
    await asyncio.sleep(0)
    handler = _HANDLERS[method.rpartition("/")[2]]
    return handler(request).SerializeToString()


@cache
def _outcome(service: str, forgotten_runs: int) -> verification_pb2.RunOutcome:
    events = events_of(service)
    clocks = {event: CLOCK_OF[event].tick(ORCHESTRATOR) for event in events}
    outcome = RunOutcome(clocks[events[-1]], clocks, reasons=(), stopped=False, within_final=(True,) * forgotten_runs)
    return outcome_to_proto(outcome)


def _verify_transaction(data: bytes) -> Message:
    start = VerifyTransactionRequest.FromString(data).start
    return VerifyTransactionResponse(outcome=_outcome(TRANSACTION_VERIFICATION, len(start.over)), instrument=_CARD)


def _detect_fraud(data: bytes) -> Message:
    start = DetectFraudRequest.FromString(data).start
    return DetectFraudResponse(outcome=_outcome(FRAUD_DETECTION, len(start.over)))


def _suggest_books(data: bytes) -> Message:
    start = SuggestBooksRequest.FromString(data).start
    return SuggestBooksResponse(outcome=_outcome(SUGGESTIONS, len(start.over)), books=_BOOKS)


def _enqueue(data: bytes) -> Message:
    request = order_queue_pb2.EnqueueRequest.FromString(data)
    response = order_queue_pb2.EnqueueResponse(record=_APPROVED)
    response.record.order_id = request.order.order_id
    response.record.fingerprint = request.fingerprint
    response.record.order.CopyFrom(request.order)
    return response


def _get_order(_data: bytes) -> Message:
    raise NotFound("every order is new")


def _read_all(data: bytes) -> Message:
    prefix = database_pb2.ReadAllRequest.FromString(data).prefix
    response = database_pb2.ReadAllResponse(revision=1, stale_ms=0)
    for key in (price_key(TITLE), stock_key(TITLE)):
        if key.startswith(prefix):
            response.entries.add(key=key, value=database_pb2.Value(integer=1_000), version=1)
    return response


_HANDLERS: Final[dict[str, Callable[[bytes], Message]]] = {
    "VerifyTransaction": _verify_transaction,
    "DetectFraud": _detect_fraud,
    "SuggestBooks": _suggest_books,
    "Forget": lambda _: verification_pb2.ForgetResponse(within_final=True),
    "Enqueue": _enqueue,
    "GetOrder": _get_order,
    "CrossCheck": lambda _: witness_pb2.Verdict(is_open=True),
    "ReadAll": _read_all,
    "ReadChanges": lambda _: database_pb2.ReadChangesResponse(revision=1, stale_ms=0),
}
