"""Converts structs whose protobuf message mirrors them: it has the same field names, and strings for enums.

A proto3 message omits zero values, so each field of such a struct must default to its zero value or be required.
"""

from collections.abc import Mapping
from typing import Any, TypeVar

import msgspec
from google.protobuf.message import Message

from utils.rpc.errors import InvalidArgument

_T = TypeVar("_T")
_M = TypeVar("_M", bound=Message)


def fields_of(struct: msgspec.Struct | tuple[msgspec.Struct, ...] | None) -> Any:
    """Returns each struct as a dictionary, which a message's constructor accepts in place of a nested message."""
    return msgspec.to_builtins(struct)


def struct_from_proto(message: Message, kind: type[_T]) -> _T:
    """Raises InvalidArgument if a required field is missing, or an enum value is unknown."""
    return converted(builtins_of(message), kind)  # type: ignore[no-any-return]


def flat_to_proto(struct: msgspec.Struct, kind: type[_M]) -> _M:
    """Fills a message that has only scalar fields. The struct may have more fields."""
    return kind(**{name: getattr(struct, name) for name in kind.DESCRIPTOR.fields_by_name})


def flat_from_proto(message: Message, kind: type[_T]) -> _T:
    """Reads a message that has only scalar fields. It keeps zero values, so the struct's defaults do not matter."""
    return kind(**{name: getattr(message, name) for name in message.DESCRIPTOR.fields_by_name})


def split(fields: dict[str, Any], descriptor: Any) -> tuple[dict[str, Any], dict[str, Any]]:
    """Separates the fields that a message has from those that it lacks, at any depth. `joined` is the inverse."""
    known, more = {}, {}
    for name, value in fields.items():
        if (field := descriptor.fields_by_name.get(name)) is None:
            more[name] = value
        elif value is None or field.message_type is None or field.message_type.GetOptions().map_entry:
            known[name] = value
        elif isinstance(value, dict):
            known[name], inner = split(value, field.message_type)
            more |= {name: inner} if inner else {}
        else:
            parts = [split(one, field.message_type) for one in value]
            known[name], inners = [part[0] for part in parts], [part[1] for part in parts]
            more |= {name: inners} if any(inners) else {}
    return known, more


def joined(known: Any, more: Any) -> Any:
    if isinstance(known, list):
        return [joined(*pair) for pair in zip(known, more, strict=True)]
    return known | {name: joined(known[name], value) if name in known else value for name, value in more.items()}


def converted(fields: Any, kind: Any) -> Any:
    try:
        return msgspec.convert(fields, kind)
    except msgspec.ValidationError as error:
        raise InvalidArgument(str(error)) from None


def builtins_of(value: Any) -> Any:
    if isinstance(value, Message):
        return {field.name: builtins_of(inner) for field, inner in value.ListFields()}
    if isinstance(value, Mapping):
        return dict(sorted(value.items()))
    return value if isinstance(value, str | bytes | int) else [builtins_of(inner) for inner in value]
