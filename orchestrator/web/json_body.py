"""Decodes a request body as strict JSON (RFC 8259 and I-JSON, RFC 7493).

The standard library's decoder accepts NaN, duplicate keys, numbers of any length, lone surrogates and unbounded
nesting. This module refuses all of these. It accepts a byte order mark and UTF-16, which Windows programs write,
because they are unambiguous.
"""

import json
import math
import re
from typing import Any, Final

from orchestrator.model.problems import BodyInvalid

DEPTH_MAX: Final = 16
# The length of the longest signed 64-bit integer, including its sign.
_INTEGER_LENGTH_MAX: Final = 20
# The pattern also matches a string with no closing quote. Otherwise such a string could cause quadratic search time.
_STRING = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"?', re.DOTALL)
_BRACKET = re.compile(r"[\[\]{}]")


def decode_object(body: bytes) -> dict[str, Any]:
    """Returns the JSON object without its null members. Raises BodyInvalid, whose message quotes no value."""
    encoding = json.detect_encoding(body)
    try:
        text = body.decode(encoding)
    except UnicodeDecodeError as error:
        name = "UTF-8" if encoding.startswith("utf-8") else encoding.upper()
        raise BodyInvalid(f"the body is not {name} at byte {error.start}; it should be JSON in UTF-8") from None
    if not text.strip():
        raise BodyInvalid("the body is empty; it should be a JSON object")
    _check_depth(text)
    try:
        decoded = _DECODER.decode(text)
    except json.JSONDecodeError as error:
        # Do not chain the decoder's exception, because its `doc` attribute holds the whole request body.
        raise BodyInvalid(f"the body is not JSON: {error.msg} at character {error.pos}") from None
    if not isinstance(decoded, dict):
        raise BodyInvalid("the body should be a JSON object")
    if "\\u" in text:
        _check_text(decoded)
    return decoded


def _check_depth(text: str) -> None:
    # An ordinary order has too few brackets to be nested that deeply.
    if text.count("[") + text.count("{") <= DEPTH_MAX:
        return
    depth = 0
    for bracket in _BRACKET.finditer(_STRING.sub("", text)):
        depth += 1 if bracket[0] in "[{" else -1
        if depth > DEPTH_MAX:
            raise BodyInvalid(f"the body is nested more than {DEPTH_MAX} deep")


def _check_text(value: Any) -> None:
    """Refuses lone surrogates and NUL, which can only appear as escape sequences."""
    if isinstance(value, str):
        if "\0" in value:
            raise BodyInvalid("the body contains a NUL character")
        if any("\ud800" <= character <= "\udfff" for character in value):
            raise BodyInvalid("the body contains a lone surrogate")
    elif isinstance(value, dict):
        for name, member in value.items():
            _check_text(name)
            _check_text(member)
    elif isinstance(value, list):
        for element in value:
            _check_text(element)


def _members(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members = dict(pairs)
    if len(members) < len(pairs):
        raise BodyInvalid("the body contains an object with a duplicate key")
    return {name: value for name, value in pairs if value is not None}


def _integer(text: str) -> int:
    if len(text) > _INTEGER_LENGTH_MAX:
        raise BodyInvalid("the body contains a number that is too long")
    return int(text)


def _decimal(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise BodyInvalid("the body contains a number that is too large")
    return number


def _constant(_name: str) -> None:
    raise BodyInvalid("NaN and Infinity are not JSON")


_DECODER = json.JSONDecoder(
    object_pairs_hook=_members, parse_int=_integer, parse_float=_decimal, parse_constant=_constant
)
