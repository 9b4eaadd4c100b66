"""Validates and converts requests to the queue, before anything from them enters the log.

Every function raises InvalidArgument for invalid input. Valid input always fits into PostgreSQL: numbers fit a bigint,
and no string contains NUL. One order that did not fit would block the recording of all later orders.
"""

import re
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from google.protobuf.message import Message

from bookstore.shop.rules import changes
from bookstore.shop.rules.billing.bill_events import Noticed, Opened, Report
from bookstore.shop.rules.changes.change import Change
from bookstore.shop.rules.convert import event_from_proto
from utils.domain.money import AMOUNT_CENTS_MAX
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
    BillTerms,
    QueuedOrder,
    Reason,
    UnpaidLimits,
)
from utils.domain.order_result import OrderResult
from utils.domain.personal import is_sealed, personal_fields
from utils.pb import bill_pb2, order_pb2, order_queue_pb2
from utils.rpc.errors import InvalidArgument, Unimplemented
from utils.rpc.mirror import flat_from_proto
from utils.settings.charges import items_cents
from utils.wire import convert

# Together, ORDER_BYTES_MAX and HANDED_OUT_MAX ensure that a poll response never exceeds the message size limit.
ORDER_BYTES_MAX: Final = 96 * 1024
HANDED_OUT_MAX: Final = 128
HELD_MAX: Final = 10_000
RESULTS_MAX: Final = 1_000

_FINGERPRINT_BYTES: Final = 32
# Each delivery field may have TEXT_LENGTH_MAX characters of up to four bytes each.
_DELIVERY_BYTES_MAX: Final = 40 * 1024
# Stripe's links have several hundred characters.
_URL_LENGTH_MAX: Final = 4_000
_SUGGESTED_BOOKS_MAX: Final = 50
_ADJUSTMENTS_MAX: Final = 20
_NAME_LENGTH_MAX: Final = 100
_RISK_SCORE_MAX: Final = 100
# The last millisecond of the year 9999.
_TIME_MS_MAX: Final = 253_402_300_799_999
_BIGINT_MAX: Final = 2**63 - 1
_COUNT_MAX: Final = 2**32 - 1
_ELEMENTS_MAX: Final = 1_000
# The queue may store at most the last four characters of a card or account number.
_LAST_FOUR: Final = re.compile(r"[0-9A-Z]{0,4}")
_CUSTOMER_HASH: Final = re.compile(r"([0-9a-f]{32})?")


def order_id(value: str) -> str:
    _require(ORDER_ID.fullmatch(value) is not None, "order_id must be 32 lower-case hexadecimal digits")
    return value


def position(value: int) -> int:
    _require(0 < value < _BIGINT_MAX, f"position must be from 1 to {_BIGINT_MAX - 1}")
    return value


def change(text: str) -> Change:
    """Raises Unimplemented for a change or a field that only a later version knows. Ignoring it would lose data."""
    _require(len(text) <= ORDER_BYTES_MAX, f"a change must not be larger than {ORDER_BYTES_MAX} bytes")
    try:
        sent = msgspec.json.decode(text, type=dict[str, Any])
        if sent.get("type") and all(sent["type"] != kind.__struct_config__.tag for kind in changes.KINDS):
            raise Unimplemented(f"this version of the queue has no change {str(sent['type'])[:_NAME_LENGTH_MAX]!r}")
        decoded: Change = msgspec.convert(sent, changes.AnyChange)
    except (msgspec.DecodeError, RecursionError) as error:
        raise InvalidArgument(f"change is malformed: {error}") from None
    _require_known(sent, decoded)
    try:
        decoded.validate()
    except ValueError as error:
        raise InvalidArgument(str(error)) from None
    _storable_field("change", decoded)
    return decoded


def fingerprint(value: bytes) -> bytes:
    _require(len(value) == _FINGERPRINT_BYTES, f"fingerprint must be {_FINGERPRINT_BYTES} bytes")
    return value


def delivery(value: bytes) -> bytes:
    _require(len(value) <= _DELIVERY_BYTES_MAX, f"delivery must be at most {_DELIVERY_BYTES_MAX} bytes")
    return value


def risk_score(value: int) -> int:
    _require(value <= _RISK_SCORE_MAX, f"risk_score must be from 0 to {_RISK_SCORE_MAX}")
    return value


def queued_order(message: order_queue_pb2.QueuedOrder) -> QueuedOrder:
    _require(message.ByteSize() <= ORDER_BYTES_MAX, f"an order must not be larger than {ORDER_BYTES_MAX} bytes")
    _storable(message)
    order_id(message.order_id)
    risk_score(message.risk_score)
    if message.review_reasons:
        reasons(message.review_reasons)
    _items(message)
    _storable(message.instrument, _NAME_LENGTH_MAX)
    last_four_ok = _LAST_FOUR.fullmatch(message.instrument.last_four) is not None
    _require(last_four_ok, "instrument.last_four must be at most four digits or letters")
    _bounded("suggested_books", message.suggested_books, 0, _SUGGESTED_BOOKS_MAX)
    _bounded("adjustments", message.adjustments, 0, _ADJUSTMENTS_MAX)
    for part in (*message.suggested_books, *message.adjustments):
        _storable(part)
    _require(len(message.clock.entries) <= convert.CLOCK_ENTRIES_MAX, "clock has too many entries")
    for node_id, events in convert.clock_from_proto(message.clock).items():
        _text("clock's node id", node_id, _NAME_LENGTH_MAX)
        _require(events <= _BIGINT_MAX, "clock's entry is too large")
    _require(message.accepted_at_ms <= _TIME_MS_MAX, "accepted_at_ms must be before the year 10000")
    is_hash = _CUSTOMER_HASH.fullmatch(message.customer_hash) is not None
    _require(is_hash, "customer_hash must be 32 lower-case hexadecimal digits, or empty")
    order = convert.queued_order_from_proto(message)
    _require(re.fullmatch("[A-Z]{3}", order.currency) is not None, "currency must be an ISO 4217 code")
    try:
        order.amounts.check(items_cents(order.items))
    except ValueError as error:
        raise InvalidArgument(str(error)) from None
    is_simulated = order.instrument.method.is_simulated
    _require(is_simulated == (order.terms is None), "an order must have terms if its payment method is real, else not")
    _require(is_simulated or not order.from_lab, "an order with a real payment method cannot be the lab's")
    if order.terms is not None:
        _storable(message.terms, _URL_LENGTH_MAX)
        _storable(message.terms.seller, _URL_LENGTH_MAX)
        _storable(message.terms.payee, _URL_LENGTH_MAX)
        _require(order.terms.due_at_ms <= _TIME_MS_MAX, "due_at_ms must be before the year 10000")
    return order


def order_source(order: QueuedOrder, *, is_owner: bool) -> None:
    """Only the owner can enter an order that is paid already, and the owner cannot charge a card without its checks."""
    terms = order.terms or BillTerms()
    if is_owner:
        required_text("terms.operator", terms.operator)
        _require(not order.instrument.method.is_hosted, "the owner cannot enter an order that is paid through Stripe")
    else:
        _require(not (terms.operator or terms.tender or terms.is_practice), "the owner's orders need EnterOrder")


def unpaid_limits(request: order_queue_pb2.EnqueueRequest) -> UnpaidLimits | None:
    """Returns None for an order that cannot stay unpaid."""
    if not request.order.HasField("terms") or not request.order.amount_cents:
        return None
    return flat_from_proto(request.unpaid_limits, UnpaidLimits) if request.HasField("unpaid_limits") else UnpaidLimits()


def report(message: bill_pb2.BillEvent) -> Report | None:
    """Returns None for an empty message."""
    event = event_from_proto(message)
    if event is not None and not isinstance(event, Report):
        raise InvalidArgument("an executor cannot report the request of an owner or a customer")
    _storable_field("event", event)
    _require(not isinstance(event, Opened) or bool(event.session_id and event.url), "url is missing")
    _require(not isinstance(event, Noticed) or bool(event.key and event.text), "a notice needs a key and a text")
    return event


def reasons(messages: Sequence[order_pb2.Reason]) -> tuple[Reason, ...]:
    _bounded("reasons", messages, 1, REASONS_MAX)
    for message in messages:
        required_text("a reason's code", message.code, REASON_CODE_LENGTH_MAX)
        _storable(message)
    return tuple(convert.reason_from_proto(message) for message in messages)


def results(messages: Sequence[order_queue_pb2.OrderResult]) -> tuple[OrderResult, ...]:
    _bounded("results", messages, 1, RESULTS_MAX)
    return tuple(_result(message) for message in messages)


def required_text(name: str, value: str, length_max: int = _NAME_LENGTH_MAX) -> str:
    _require(value.strip() != "", f"{name} is missing")
    _text(name, value, length_max)
    return value


def epoch(value: int) -> int:
    _require(0 < value <= _BIGINT_MAX, f"epoch must be from 1 to {_BIGINT_MAX}")
    return value


def held_order_ids(values: Sequence[str]) -> frozenset[str]:
    _bounded("held_order_ids", values, 0, HELD_MAX)
    return frozenset(order_id(value) for value in values)


def handed_out_max(name: str, value: int) -> int:
    """Returns how many orders to dispatch: the requested number, capped at what fits into one response."""
    _require(value > 0, f"{name} must be at least 1")
    return min(value, HANDED_OUT_MAX)


def _items(message: order_queue_pb2.QueuedOrder) -> None:
    _bounded("items", message.items, 1, ITEMS_MAX)
    for item in message.items:
        required_text("an item's title", item.title, TITLE_LENGTH_MAX)
        _text("an item's label", item.label, LABEL_LENGTH_MAX)
        _text("an item's SKU", item.sku, ATTRIBUTE_LENGTH_MAX)
        _text("an item's location", item.location, ATTRIBUTE_LENGTH_MAX)
        _require(1 <= item.quantity <= QUANTITY_MAX, f"an item's quantity must be from 1 to {QUANTITY_MAX}")


def _result(message: order_queue_pb2.OrderResult) -> OrderResult:
    _text("confirmation_code", message.confirmation_code, _NAME_LENGTH_MAX)
    if message.approved:
        _require(message.confirmation_code != "", "an approved order must have a confirmation code")
        _require(not message.reasons, "an approved order has no reasons")
    else:
        _require(message.confirmation_code == "", "a rejected order has no confirmation code")
    return OrderResult(
        order_id=order_id(message.order_id),
        epoch=epoch(message.epoch),
        approved=message.approved,
        confirmation_code=message.confirmation_code,
        reasons=() if message.approved else reasons(message.reasons),
        history=convert.packed_history_from_proto(message.story),
        clock=convert.packed_clock_from_proto(message.clock),
    )


def _bounded(name: str, values: Sequence[object], shortest: int, longest: int) -> None:
    _require(shortest <= len(values) <= longest, f"{name} must have from {shortest} to {longest} entries")


def _storable(message: Message, length_max: int = TEXT_LENGTH_MAX) -> None:
    """Checks that the message's top-level strings and integers fit into PostgreSQL. Callers check stricter limits."""
    for field, value in message.ListFields():
        if isinstance(value, str):
            _text(field.full_name, value, length_max)
        elif isinstance(value, int) and value > _BIGINT_MAX:
            raise InvalidArgument(f"{field.full_name} must be at most {_BIGINT_MAX}")


def _storable_field(name: str, value: object) -> None:
    """Checks every text and number in a change. The limit follows from the unit with which the field's name ends."""
    match value:
        case msgspec.Struct():
            for field, inner in msgspec.structs.asdict(value).items():
                # `is_sealed` has its own limit, because a ciphertext is longer than its text.
                if not (field in personal_fields(type(value)) and isinstance(inner, str) and is_sealed(inner)):
                    _storable_field(field, inner)
        case dict() | tuple():
            _bounded(name, list(value), 0, _ELEMENTS_MAX)
            for inner in (*value, *(value.values() if isinstance(value, dict) else ())):
                _storable_field(name, inner)
        case bytes():
            _require(len(value) <= _DELIVERY_BYTES_MAX, f"{name} must be at most {_DELIVERY_BYTES_MAX} bytes")
        case str():
            _text(name, value, _URL_LENGTH_MAX if name.endswith("url") else TEXT_LENGTH_MAX)
        case int():
            highest = {"cents": AMOUNT_CENTS_MAX, "ms": _TIME_MS_MAX}.get(name.rpartition("_")[2], _COUNT_MAX)
            lowest = -highest if name.startswith("difference") else 0
            _require(lowest <= value <= highest, f"{name} must be at most {highest}, and at least {lowest}")


def _require_known(sent: Any, decoded: object) -> None:
    if isinstance(decoded, msgspec.Struct):
        attributes = dict(zip(decoded.__struct_encode_fields__, decoded.__struct_fields__, strict=True))
        for name in sent.keys() - {"type"}:
            if name not in attributes:
                raise Unimplemented(
                    f"this version of the queue has no field {name[:_NAME_LENGTH_MAX]!r} in that change"
                )
            _require_known(sent[name], getattr(decoded, attributes[name]))


def _text(name: str, value: str, length_max: int) -> None:
    if len(value) > length_max:
        raise InvalidArgument(f"{name} must not be longer than {length_max} characters")
    if "\0" in value:
        raise InvalidArgument(f"{name} must not hold a NUL character")


def _require(holds: bool, message: str) -> None:
    if not holds:
        raise InvalidArgument(message)
