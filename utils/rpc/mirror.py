"""Converts structs whose protobuf message mirrors them: it has the same field names, and strings for enums.

A proto3 message omits zero values, so each field of such a struct must default to its zero value or be required.
"""

from collections.abc import Mapping
from typing import Any, TypeVar

import msgspec
from google.protobuf.message import Message

from utils.domain.bill_events import BillEvent
from utils.domain.bookings import Booking
from utils.pb import bill_pb2, ledger_pb2
from utils.rpc.errors import InvalidArgument

_T = TypeVar("_T")
_M = TypeVar("_M", bound=Message)


def fields_of(struct: msgspec.Struct | None) -> Any:
    """Returns the struct as a dictionary, which a message's constructor accepts in place of a nested message."""
    return msgspec.to_builtins(struct)


def struct_from_proto(message: Message, kind: type[_T]) -> _T:
    """Raises InvalidArgument if a required field is missing, or an enum value is unknown."""
    return _converted(_builtins(message), kind)  # type: ignore[no-any-return]


def flat_to_proto(struct: msgspec.Struct, kind: type[_M]) -> _M:
    """Fills a message that has only scalar fields. The struct may have more fields."""
    return kind(**{name: getattr(struct, name) for name in kind.DESCRIPTOR.fields_by_name})


def flat_from_proto(message: Message, kind: type[_T]) -> _T:
    """Reads a message that has only scalar fields. It keeps zero values, so the struct's defaults do not matter."""
    return kind(**{name: getattr(message, name) for name in message.DESCRIPTOR.fields_by_name})


def event_to_proto(event: BillEvent) -> bill_pb2.BillEvent:
    fields = fields_of(event)
    return bill_pb2.BillEvent(**{fields.pop("type"): fields})


def event_from_proto(message: bill_pb2.BillEvent) -> BillEvent | None:
    """Returns None for an empty message. Raises InvalidArgument."""
    return _chosen(message, "event", BillEvent)  # type: ignore[no-any-return]


def booking_to_proto(booking: Booking) -> ledger_pb2.Booking:
    fields = fields_of(booking)
    return ledger_pb2.Booking(**{fields.pop("type"): fields})


def booking_from_proto(message: ledger_pb2.Booking) -> Booking | None:
    """Returns None for an empty message. Raises InvalidArgument."""
    return _chosen(message, "booking", Booking)  # type: ignore[no-any-return]


def _chosen(message: Message, oneof: str, kind: Any) -> Any:
    if (tag := message.WhichOneof(oneof)) is None:
        return None
    return _converted({"type": tag, **_builtins(getattr(message, tag))}, kind)


def _converted(fields: dict[str, Any], kind: Any) -> Any:
    try:
        return msgspec.convert(fields, kind)
    except msgspec.ValidationError as error:
        raise InvalidArgument(str(error)) from None


def _builtins(value: Any) -> Any:
    if isinstance(value, Message):
        return {field.name: _builtins(inner) for field, inner in value.ListFields()}
    if isinstance(value, Mapping):
        return dict(sorted(value.items()))
    return value if isinstance(value, str | bytes | int) else [_builtins(inner) for inner in value]
