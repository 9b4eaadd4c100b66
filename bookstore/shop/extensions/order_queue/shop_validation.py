"""Validates the requests that only the shop serves. The rules of order_queue/validation.py apply."""

from typing import Any, Final

import msgspec

from bookstore.shop.rules import changes
from bookstore.shop.rules.billing.bill_events import Noticed, Opened, Report
from bookstore.shop.rules.changes.change import Change
from bookstore.shop.rules.convert import event_from_proto
from order_queue.validation import (
    DELIVERY_BYTES_MAX,
    NAME_LENGTH_MAX,
    ORDER_BYTES_MAX,
    TIME_MS_MAX,
    URL_LENGTH_MAX,
    check_length,
    check_text,
    require,
    required_text,
)
from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.order import (
    TEXT_LENGTH_MAX,
    BillTerms,
    QueuedOrder,
    UnpaidLimits,
)
from utils.domain.personal import is_sealed, personal_fields
from utils.pb import bill_pb2, order_queue_pb2
from utils.rpc.errors import InvalidArgument, Unimplemented
from utils.rpc.mirror import flat_from_proto

_COUNT_MAX: Final = 2**32 - 1
_ELEMENTS_MAX: Final = 1_000


def change(text: str) -> Change:
    """Raises Unimplemented for a change or a field that only a later version knows. Ignoring it would lose data."""
    require(len(text) <= ORDER_BYTES_MAX, f"a change must not be larger than {ORDER_BYTES_MAX} bytes")
    try:
        sent = msgspec.json.decode(text, type=dict[str, Any])
        if sent.get("type") and all(sent["type"] != kind.__struct_config__.tag for kind in changes.KINDS):
            raise Unimplemented(f"this version of the queue has no change {str(sent['type'])[:NAME_LENGTH_MAX]!r}")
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


def order_source(order: QueuedOrder, *, is_owner: bool) -> None:
    """Only the owner can enter an order that is paid already, and the owner cannot charge a card without its checks."""
    terms = order.terms or BillTerms()
    if is_owner:
        required_text("terms.operator", terms.operator)
        require(not order.instrument.method.is_hosted, "the owner cannot enter an order that is paid through Stripe")
    else:
        require(not (terms.operator or terms.tender or terms.is_practice), "the owner's orders need EnterOrder")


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
    require(not isinstance(event, Opened) or bool(event.session_id and event.url), "url is missing")
    require(not isinstance(event, Noticed) or bool(event.key and event.text), "a notice needs a key and a text")
    return event


def _storable_field(name: str, value: object) -> None:
    """Checks every text and number in a change. The suffix of a field's name selects its limit."""
    match value:
        case msgspec.Struct():
            for field, inner in msgspec.structs.asdict(value).items():
                # `is_sealed` has its own limit, because a ciphertext is longer than its text.
                if not (field in personal_fields(type(value)) and isinstance(inner, str) and is_sealed(inner)):
                    _storable_field(field, inner)
        case dict() | tuple():
            check_length(name, list(value), 0, _ELEMENTS_MAX)
            for inner in (*value, *(value.values() if isinstance(value, dict) else ())):
                _storable_field(name, inner)
        case bytes():
            require(len(value) <= DELIVERY_BYTES_MAX, f"{name} must be at most {DELIVERY_BYTES_MAX} bytes")
        case str():
            check_text(name, value, URL_LENGTH_MAX if name.endswith("url") else TEXT_LENGTH_MAX)
        case int():
            highest = {"cents": AMOUNT_CENTS_MAX, "ms": TIME_MS_MAX}.get(name.rpartition("_")[2], _COUNT_MAX)
            lowest = -highest if name.startswith("difference") else 0
            require(lowest <= value <= highest, f"{name} must be at most {highest}, and at least {lowest}")


def _require_known(sent: Any, decoded: object) -> None:
    if isinstance(decoded, msgspec.Struct):
        attributes = dict(zip(decoded.__struct_encode_fields__, decoded.__struct_fields__, strict=True))
        for name in sent.keys() - {"type"}:
            if name not in attributes:
                raise Unimplemented(f"this version of the queue has no field {name[:NAME_LENGTH_MAX]!r} in that change")
            _require_known(sent[name], getattr(decoded, attributes[name]))
