"""Converts the messages that have the shop's data: an order's record, the events of its bill, and bookings."""

from typing import Any

import msgspec
from msgspec.structs import fields, replace

from bookstore.shop.rules.billing.bill_events import WHOLE, BillEvent, refund_id_of
from bookstore.shop.rules.record.bill import RETURNED
from bookstore.shop.rules.record.shop_record import ShopRecord, WholeRefund
from utils.domain.lab_orders import is_lab_order
from utils.domain.order_record import OrderRecord
from utils.domain.reasons import without_typed_text
from utils.pb import bill_pb2, order_queue_pb2
from utils.rpc.mirror import builtins_of, converted, fields_of, flat_from_proto, flat_to_proto, joined, split
from utils.wire.order_records import record_fields, record_to_proto

# These fields are converted by hand below, or never leave the queue.
_BY_HAND = (
    *(field.name for field in fields(OrderRecord)),
    "refund",
    "erased_index",
    "revised_index",
    "is_test",
    "note",
)
# All other fields are called parts. This maps each part to its default.
_PARTS = {field.name: field.default for field in fields(ShopRecord) if field.name not in _BY_HAND}
_PART_TYPES = {field.name: field.type for field in fields(ShopRecord)}


def order_record_to_proto(record: ShopRecord, *, with_delivery: bool = False) -> order_queue_pb2.OrderRecord:
    """Omits the encrypted delivery details, note and statements unless `with_delivery` is set."""
    refund = record.refund or _whole_refund(record)
    if record.is_erased:
        # Releases up to 1.1 stored typed text in reasons. Clearing it in the record would need a new log format.
        record = replace(record, reasons=without_typed_text(record.reasons))
    parts = _parts_to_builtins(record, with_statements=with_delivery)
    # The parts for which the protobuf message has no field travel in `more_fields`.
    known, more = split(parts, order_queue_pb2.OrderRecord.DESCRIPTOR)
    return record_to_proto(
        record,
        with_delivery=with_delivery,
        refund=None if refund is None else flat_to_proto(refund, order_queue_pb2.Refund),
        erased=record.is_erased,
        is_test=record.is_test or is_lab_order(record.order),
        note=record.note if with_delivery else b"",
        more_fields=msgspec.msgpack.encode(more) if more else b"",
        **known,
    )


def order_record_from_proto(message: order_queue_pb2.OrderRecord) -> ShopRecord:
    """Raises InvalidArgument for an unknown state."""
    return ShopRecord(
        **record_fields(message),
        refund=flat_from_proto(message.refund, WholeRefund) if message.HasField("refund") else None,
        erased_index=int(message.erased),
        is_test=message.is_test,
        note=message.note,
        **_parts_from_proto(message),
    )


def _parts_to_builtins(record: ShopRecord, *, with_statements: bool) -> dict[str, Any]:
    """Returns the parts that differ from their defaults, as other services may see them."""
    parts = {}
    for name, default in _PARTS.items():
        value = getattr(record, name)
        if value != default:
            parts[name] = value
    if record.sent is not None:
        parts["sent"] = replace(record.sent, sent_index=0) if record.is_sent else None
    if record.withdrawals and not with_statements:
        parts["withdrawals"] = [replace(one, statement=b"") for one in record.withdrawals]
    builtins: dict[str, Any] = msgspec.to_builtins(parts, builtin_types=(bytes,))
    return builtins


def _parts_from_proto(message: order_queue_pb2.OrderRecord) -> dict[str, Any]:
    parts = {field.name: builtins_of(value) for field, value in message.ListFields() if field.name in _PARTS}
    for name in parts.keys() & {"sent", "ready"}:
        # Their fields are required even if they are zero.
        parts[name] = flat_from_proto(getattr(message, name), dict)
    if message.more_fields:
        parts = joined(parts, msgspec.msgpack.decode(message.more_fields))
    return {name: converted(value, _PART_TYPES[name]) for name, value in parts.items() if name in _PARTS}


def _whole_refund(record: ShopRecord) -> WholeRefund | None:
    """Describes the refund of a whole bill in the form that clients without bills understand."""
    for refund in record.bill.refunds if record.bill else ():
        if refund.refund_id == refund_id_of(record.order_id, WHOLE):
            is_done = refund.state in RETURNED and not refund.awaits_restock
            code = (refund.provider_id or refund.refund_id) if is_done else ""
            return WholeRefund(refund.operator, refund.reason, refund.restock, refund.requested_at_ms, refund_code=code)
    return None


def event_to_proto(event: BillEvent) -> bill_pb2.BillEvent:
    fields = fields_of(event)
    return bill_pb2.BillEvent(**{fields.pop("type"): fields})


def event_from_proto(message: bill_pb2.BillEvent) -> BillEvent | None:
    """Returns None for an empty message. Raises InvalidArgument."""
    if (tag := message.WhichOneof("event")) is None:
        return None
    fields = {"type": tag, **builtins_of(getattr(message, tag))}
    return converted(fields, BillEvent)  # type: ignore[no-any-return]
