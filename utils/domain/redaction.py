"""Converts stored values to JSON's types for an operator, without secrets, card data or customers' data."""

import dataclasses
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from utils.clocks.history import unpack, unpack_clock
from utils.domain.order import Confidential
from utils.domain.personal import personal_fields

HIDDEN: Final = "<hidden>"
# Besides the fields that are declared as `Personal`, these are hidden in any value.
_SECRET_FIELDS: Final = frozenset((
    # A card, and a bank account.
    "brand", "last_four", "iban", "account",
    # These give access to an order or a discount, or predict the simulated gateway's codes.
    "url", "return_url", "discount_code", "seed",
    # Some stored commands and added participants have these without the declaration.
    "customer", "customer_hash", "reason", "detail",
))  # fmt: skip


def redacted(value: Any) -> Any:
    """A tagged struct names its tag under "type". Bytes, which may be ciphertext, are shown only by their length."""
    if isinstance(value, Confidential):
        return HIDDEN
    if isinstance(value, msgspec.Struct):
        return _redacted_struct(value)
    if dataclasses.is_dataclass(value):
        return {field.name: _field(field.name, getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return {str(redacted(key)): redacted(each) for key, each in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [redacted(each) for each in value]
    if isinstance(value, bytes | bytearray):
        return f"<{len(value)} bytes>" if value else ""
    return msgspec.to_builtins(value)


def _redacted_struct(value: msgspec.Struct) -> dict[str, Any]:
    tag = value.__struct_config__.tag
    personal = personal_fields(type(value))
    shown: dict[str, Any] = {} if tag is None else {"type": tag}
    for name, field in msgspec.structs.asdict(value).items():
        if field is not msgspec.UNSET:
            shown[name] = HIDDEN if field and name in personal else _field(name, field)
    return shown


def _field(name: str, value: Any) -> Any:
    if value and name in _SECRET_FIELDS:
        return HIDDEN
    try:
        if name == "clock" and isinstance(value, bytes):
            return unpack_clock(value).counts
        if name == "history" and isinstance(value, tuple):
            return [f"{event.host} {event.name}" for event in map(unpack, value)]
    except (msgspec.DecodeError, TypeError, IndexError):
        # The field is damaged, or an added participant uses its name for something else.
        pass
    return redacted(value)
