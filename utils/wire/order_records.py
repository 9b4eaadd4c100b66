"""Converts an order's record to its protobuf message and back."""

from typing import Any, Final

from msgspec.structs import fields

from utils.clocks.history import WAIVED, unpack
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.extensions import SHOP_IS_MISSING
from utils.pb import order_queue_pb2 as pb
from utils.rpc.errors import FailedPrecondition, InvalidArgument
from utils.wire.convert import queued_order_from_proto, queued_order_to_proto, reason_from_proto, reason_to_proto

_STATES_TO_PROTO: Final = {state: pb.OrderRecord.State.Value(f"STATE_{state.name}") for state in OrderState}
_STATES_FROM_PROTO: Final = {number: state for state, number in _STATES_TO_PROTO.items()}
# The fields that the message has unchanged.
_SAME: Final = ("order_id", "position", "fingerprint", "confirmation_code", "risk_score")
_OWN: Final = {*(field.name for field in fields(OrderRecord)), "waivers"}


def record_to_proto(record: OrderRecord, *, with_delivery: bool = False, **other_fields: Any) -> pb.OrderRecord:
    """Omits the encrypted delivery details unless `with_delivery` is set."""
    return pb.OrderRecord(
        state=_STATES_TO_PROTO[record.state],
        order=None if record.order is None else queued_order_to_proto(record.order),
        reasons=[reason_to_proto(reason) for reason in record.reasons],
        delivery=record.delivery if with_delivery else b"",
        waivers=[event for event in record.history if WAIVED in unpack(event).name] if with_delivery else (),
        **{name: getattr(record, name) for name in _SAME},
        **other_fields,
    )


def record_from_proto(message: pb.OrderRecord) -> OrderRecord:
    """Raises FailedPrecondition for a record with the shop's fields, which the result could not hold."""
    if unknown := [field.name for field, _ in message.ListFields() if field.name not in _OWN]:
        raise FailedPrecondition(f"the queue's record has the shop's {', '.join(unknown)}, but {SHOP_IS_MISSING}")
    return OrderRecord(**record_fields(message))


def record_fields(message: pb.OrderRecord) -> dict[str, Any]:
    """Returns the arguments for an OrderRecord. Raises InvalidArgument for an unknown state."""
    if message.state not in _STATES_FROM_PROTO:
        raise InvalidArgument(f"the order state {message.state} is not known")
    return {
        "state": _STATES_FROM_PROTO[message.state],
        "order": queued_order_from_proto(message.order) if message.HasField("order") else None,
        "reasons": tuple(reason_from_proto(reason) for reason in message.reasons),
        "delivery": message.delivery,
        "history": tuple(message.waivers),
        **{name: getattr(message, name) for name in _SAME},
    }
