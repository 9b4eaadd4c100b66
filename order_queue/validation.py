"""Validates and converts requests to the queue, before anything from them enters the log.

Every function raises InvalidArgument for invalid input. Valid input always fits into PostgreSQL: numbers fit a bigint,
and no string contains NUL. One order that did not fit would block the recording of all later orders.
"""

import re
from collections.abc import Sequence
from typing import Final

from google.protobuf.message import Message

from utils.domain.order import (
    ATTRIBUTE_LENGTH_MAX,
    ITEMS_MAX,
    LABEL_LENGTH_MAX,
    ORDER_ID,
    QUANTITY_MAX,
    REASON_CODE_LENGTH_MAX,
    REASONS_MAX,
    TEXT_LENGTH_MAX,
    TITLE_LENGTH_MAX,
    QueuedOrder,
    Reason,
)
from utils.domain.order_result import OrderResult
from utils.pb import order_pb2, order_queue_pb2
from utils.rpc.errors import InvalidArgument
from utils.settings.charges import items_cents
from utils.wire import convert

# Together, ORDER_BYTES_MAX and HANDED_OUT_MAX ensure that a poll response never exceeds the message size limit.
ORDER_BYTES_MAX: Final = 96 * 1024
HANDED_OUT_MAX: Final = 128
HELD_MAX: Final = 10_000
RESULTS_MAX: Final = 1_000

_FINGERPRINT_BYTES: Final = 32
# Each delivery field may have TEXT_LENGTH_MAX characters of up to four bytes each.
DELIVERY_BYTES_MAX: Final = 40 * 1024
# Stripe's links have several hundred characters.
URL_LENGTH_MAX: Final = 4_000
_SUGGESTED_BOOKS_MAX: Final = 50
_ADJUSTMENTS_MAX: Final = 20
NAME_LENGTH_MAX: Final = 100
_RISK_SCORE_MAX: Final = 100
# The last millisecond of the year 9999.
TIME_MS_MAX: Final = 253_402_300_799_999
_BIGINT_MAX: Final = 2**63 - 1
# The queue may store at most the last four characters of a card or account number.
_LAST_FOUR: Final = re.compile(r"[0-9A-Z]{0,4}")
_CUSTOMER_HASH: Final = re.compile(r"([0-9a-f]{32})?")


def order_id(value: str) -> str:
    require(ORDER_ID.fullmatch(value) is not None, "order_id must be 32 lower-case hexadecimal digits")
    return value


def position(value: int) -> int:
    require(0 < value < _BIGINT_MAX, f"position must be from 1 to {_BIGINT_MAX - 1}")
    return value


def fingerprint(value: bytes) -> bytes:
    require(len(value) == _FINGERPRINT_BYTES, f"fingerprint must be {_FINGERPRINT_BYTES} bytes")
    return value


def delivery(value: bytes) -> bytes:
    require(len(value) <= DELIVERY_BYTES_MAX, f"delivery must be at most {DELIVERY_BYTES_MAX} bytes")
    return value


def risk_score(value: int) -> int:
    require(value <= _RISK_SCORE_MAX, f"risk_score must be from 0 to {_RISK_SCORE_MAX}")
    return value


def queued_order(message: order_queue_pb2.QueuedOrder) -> QueuedOrder:
    require(message.ByteSize() <= ORDER_BYTES_MAX, f"an order must not be larger than {ORDER_BYTES_MAX} bytes")
    _storable(message)
    order_id(message.order_id)
    risk_score(message.risk_score)
    if message.review_reasons:
        reasons(message.review_reasons)
    _items(message)
    _storable(message.instrument, NAME_LENGTH_MAX)
    last_four_ok = _LAST_FOUR.fullmatch(message.instrument.last_four) is not None
    require(last_four_ok, "instrument.last_four must be at most four digits or letters")
    check_length("suggested_books", message.suggested_books, 0, _SUGGESTED_BOOKS_MAX)
    check_length("adjustments", message.adjustments, 0, _ADJUSTMENTS_MAX)
    for part in (*message.suggested_books, *message.adjustments):
        _storable(part)
    require(len(message.clock.entries) <= convert.CLOCK_ENTRIES_MAX, "clock has too many entries")
    for node_id, events in convert.clock_from_proto(message.clock).items():
        check_text("clock's node id", node_id, NAME_LENGTH_MAX)
        require(events <= _BIGINT_MAX, "clock's entry is too large")
    require(message.accepted_at_ms <= TIME_MS_MAX, "accepted_at_ms must be before the year 10000")
    is_hash = _CUSTOMER_HASH.fullmatch(message.customer_hash) is not None
    require(is_hash, "customer_hash must be 32 lower-case hexadecimal digits, or empty")
    order = convert.queued_order_from_proto(message)
    require(re.fullmatch("[A-Z]{3}", order.currency) is not None, "currency must be an ISO 4217 code")
    try:
        order.amounts.check(items_cents(order.items))
    except ValueError as error:
        raise InvalidArgument(str(error)) from None
    is_simulated = order.instrument.method.is_simulated
    require(is_simulated == (order.terms is None), "an order must have terms if its payment method is real, else not")
    require(is_simulated or not order.from_lab, "an order with a real payment method cannot be the lab's")
    if order.terms is not None:
        _storable(message.terms, URL_LENGTH_MAX)
        _storable(message.terms.seller, URL_LENGTH_MAX)
        _storable(message.terms.payee, URL_LENGTH_MAX)
        require(order.terms.due_at_ms <= TIME_MS_MAX, "due_at_ms must be before the year 10000")
    return order


def reasons(messages: Sequence[order_pb2.Reason]) -> tuple[Reason, ...]:
    check_length("reasons", messages, 1, REASONS_MAX)
    for message in messages:
        required_text("a reason's code", message.code, REASON_CODE_LENGTH_MAX)
        _storable(message)
    return tuple(convert.reason_from_proto(message) for message in messages)


def results(messages: Sequence[order_queue_pb2.OrderResult]) -> tuple[OrderResult, ...]:
    check_length("results", messages, 1, RESULTS_MAX)
    return tuple(_result(message) for message in messages)


def required_text(name: str, value: str, length_max: int = NAME_LENGTH_MAX) -> str:
    require(value.strip() != "", f"{name} is missing")
    check_text(name, value, length_max)
    return value


def epoch(value: int) -> int:
    require(0 < value <= _BIGINT_MAX, f"epoch must be from 1 to {_BIGINT_MAX}")
    return value


def held_order_ids(values: Sequence[str]) -> frozenset[str]:
    check_length("held_order_ids", values, 0, HELD_MAX)
    for value in values:
        order_id(value)
    return frozenset(values)


def handed_out_max(name: str, value: int) -> int:
    """Returns how many orders to dispatch: the requested number, capped at what fits into one response."""
    require(value > 0, f"{name} must be at least 1")
    return min(value, HANDED_OUT_MAX)


def _items(message: order_queue_pb2.QueuedOrder) -> None:
    check_length("items", message.items, 1, ITEMS_MAX)
    for item in message.items:
        required_text("an item's title", item.title, TITLE_LENGTH_MAX)
        check_text("an item's label", item.label, LABEL_LENGTH_MAX)
        check_text("an item's SKU", item.sku, ATTRIBUTE_LENGTH_MAX)
        check_text("an item's location", item.location, ATTRIBUTE_LENGTH_MAX)
        require(1 <= item.quantity <= QUANTITY_MAX, f"an item's quantity must be from 1 to {QUANTITY_MAX}")


def _result(message: order_queue_pb2.OrderResult) -> OrderResult:
    check_text("confirmation_code", message.confirmation_code, NAME_LENGTH_MAX)
    if message.approved:
        require(message.confirmation_code != "", "an approved order must have a confirmation code")
        require(not message.reasons, "an approved order has no reasons")
    else:
        require(message.confirmation_code == "", "a rejected order has no confirmation code")
    return OrderResult(
        order_id=order_id(message.order_id),
        epoch=epoch(message.epoch),
        approved=message.approved,
        confirmation_code=message.confirmation_code,
        reasons=() if message.approved else reasons(message.reasons),
        history=convert.packed_history_from_proto(message.story),
        clock=convert.packed_clock_from_proto(message.clock),
    )


def check_length(name: str, values: Sequence[object], shortest: int, longest: int) -> None:
    require(shortest <= len(values) <= longest, f"{name} must have from {shortest} to {longest} entries")


def _storable(message: Message, length_max: int = TEXT_LENGTH_MAX) -> None:
    """Checks that the message's top-level strings and integers fit into PostgreSQL. Callers check stricter limits."""
    for field, value in message.ListFields():
        if isinstance(value, str):
            check_text(field.full_name, value, length_max)
        elif isinstance(value, int) and value > _BIGINT_MAX:
            raise InvalidArgument(f"{field.full_name} must be at most {_BIGINT_MAX}")


def check_text(name: str, value: str, length_max: int) -> None:
    if len(value) > length_max:
        raise InvalidArgument(f"{name} must not be longer than {length_max} characters")
    if "\0" in value:
        raise InvalidArgument(f"{name} must not hold a NUL character")


def require(holds: bool, message: str) -> None:
    if not holds:
        raise InvalidArgument(message)
