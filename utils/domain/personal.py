"""Declares personal data on its field, as in `reason: Personal[str]`. Free text counts, because it can name anybody.

The queue encrypts a personal text before it logs it (order_queue/texts.py), so no rule may read its content.
Erasure is a logged change, so declaring a field that a release has already stored needs a new format version.
"""

import functools
import re
from collections.abc import Callable
from typing import Annotated, Final, TypeAlias, TypeVar, cast

import msgspec
from msgspec.structs import asdict, fields, replace

_T = TypeVar("_T")
_MARK: Final = "personal"
Personal: TypeAlias = Annotated[_T, _MARK]
SEALED_PREFIX: Final = "sealed:"
# The base64 of a ciphertext. The upper bound allows for 1,000 characters of four bytes each.
_SEALED: Final = re.compile(SEALED_PREFIX + "[A-Za-z0-9+/=]{40,5400}")
# This is shown in place of a text that no key decrypts. The stored text stays.
UNREADABLE: Final = "(encrypted with a missing key)"


@functools.cache
def personal_fields(kind: type[msgspec.Struct]) -> tuple[str, ...]:
    return tuple(field.name for field in fields(kind) if _MARK in getattr(field.type, "__metadata__", ()))


def erased(value: _T) -> _T:
    """Returns the value with each personal field emptied, at any depth of structs and tuples."""
    if isinstance(value, tuple):
        return cast("_T", tuple(map(erased, value)))
    if not isinstance(value, msgspec.Struct):
        return value
    personal = personal_fields(type(value))
    after = replace(value, **{key: type(it)() if key in personal else erased(it) for key, it in asdict(value).items()})
    # msgspec omits a default only if it is the same object, so an equal copy would change a snapshot's bytes.
    return value if after == value else after


def is_sealed(text: str) -> bool:
    return _SEALED.fullmatch(text) is not None


def may_have_sealed_texts(value: object) -> bool:
    # Most records have no such text, and encoding one is much faster than visiting its fields.
    return SEALED_PREFIX.encode() in msgspec.msgpack.encode(value)


def without_sealed_texts(value: _T) -> _T:
    """Returns the value with UNREADABLE in place of each encrypted text, for a reader that has no key."""
    if not may_have_sealed_texts(value):
        return value
    return with_personal_texts(value, lambda text: UNREADABLE if is_sealed(text) else text)


def with_personal_texts(value: _T, convert: Callable[[str], str], *, is_personal: bool = False) -> _T:
    """Returns the value with each non-empty personal text converted, at any depth of structs and tuples."""
    if isinstance(value, str) and value and is_personal:
        return cast("_T", convert(value))
    if isinstance(value, tuple):
        return cast("_T", tuple(with_personal_texts(each, convert, is_personal=is_personal) for each in value))
    if not isinstance(value, msgspec.Struct):
        return value
    personal = personal_fields(type(value))
    converted = {
        name: with_personal_texts(field, convert, is_personal=name in personal) for name, field in asdict(value).items()
    }
    return replace(value, **converted)
