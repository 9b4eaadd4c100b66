"""Converts structs whose protobuf message mirrors them: it has the same field names, and strings for enums.

A proto3 message omits zero values, so each field of such a struct must default to its zero value or be required.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final, TypeVar

import msgspec
from google.protobuf.message import Message

from utils.rpc.errors import InvalidArgument

_T = TypeVar("_T")
_M = TypeVar("_M", bound=Message)
_Fields = dict[str, Any]
_SCALARS: Final = (str, bytes, int)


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


def split(fields: _Fields, descriptor: Any) -> tuple[_Fields, _Fields]:
    """Separates the fields that a message has from those that it lacks, at any depth. `joined` is the inverse."""
    known = {}
    more = {}
    declared = descriptor.fields_by_name
    for name, value in fields.items():
        field = declared.get(name)
        if field is None:
            more[name] = value
        elif value is None or field.message_type is None or field.message_type.GetOptions().map_entry:
            known[name] = value
        elif isinstance(value, dict):
            known[name], lacking = split(value, field.message_type)
            if lacking:
                more[name] = lacking
        else:
            known[name], lacking_in_each = _split_repeated(value, field.message_type)
            if any(lacking_in_each):
                more[name] = lacking_in_each
    return known, more


def _split_repeated(elements: Iterable[_Fields], descriptor: Any) -> tuple[list[_Fields], list[_Fields]]:
    halves = [split(element, descriptor) for element in elements]
    return [known for known, _ in halves], [more for _, more in halves]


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
    if isinstance(value, _SCALARS):
        return value
    if isinstance(value, Message):
        return {field.name: builtins_of(inner) for field, inner in value.ListFields()}
    if isinstance(value, Mapping):
        return dict(sorted(value.items()))
    return [builtins_of(inner) for inner in value]
