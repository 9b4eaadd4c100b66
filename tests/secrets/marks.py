"""Searches bytes for leaked secrets in many encodings. A mark is a canary value that a test has sent."""

import base64
import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from urllib.parse import quote

# Separators that may appear between the digits of a number.
_SEPARATOR = rb"(?:[ .,_+-]|%20|\xc2\xa0|\\u00a0)?"
# Shorter values would match by chance, because the search covers a lot of data.
_LENGTH_MIN = 8
# If a number has at least this many digits, the search also looks for its 64-bit binary encoding.
_INTEGER_DIGITS_MIN, _INTEGER_MAX = 12, 2**64


@dataclass(frozen=True)
class Found:
    """A match: the mark, its encoding, its location and the surrounding bytes."""

    mark: str
    form: str
    where: str
    around: bytes


@dataclass(frozen=True)
class Mark:
    """A secret of at least eight characters that a test has sent."""

    name: str
    value: str

    def __post_init__(self) -> None:
        assert len(self.value) >= _LENGTH_MIN, self.name

    @cached_property
    def forms(self) -> dict[str, re.Pattern[bytes]]:
        """Returns one pattern for each encoding of the value, keyed by the encoding's name."""
        plain = self.value.encode()
        forms = {
            "plain": _spaced(self.value) if self.value.isalnum() else re.escape(plain),
            "reversed": _spaced(self.value[::-1]) if self.value.isalnum() else re.escape(plain[::-1]),
            "hex": b"(?i:" + plain.hex().encode() + b")",
            "URL": b"(?i:" + "".join(f"%{byte:02x}" for byte in plain).encode() + b")",
            "quoted": re.escape(quote(self.value, safe="").encode()),
            "JSON": b"(?i:" + re.escape("".join(f"\\u{ord(letter):04x}" for letter in self.value).encode()) + b")",
            "JSON text": re.escape(json.dumps(self.value)[1:-1].replace("/", "\\/").encode()),
            "UTF-16": re.escape(self.value.encode("utf-16-le")),
        }
        for offset in range(3):
            encoded = _base64_within(plain, offset)
            forms[f"base64 at {offset}"] = re.escape(encoded)
            forms[f"base64url at {offset}"] = re.escape(encoded.translate(bytes.maketrans(b"+/", b"-_")))
        if self.value.isdigit() and len(self.value) >= _INTEGER_DIGITS_MIN and int(self.value) < _INTEGER_MAX:
            forms["big-endian"] = re.escape(int(self.value).to_bytes(8, "big"))
            forms["little-endian"] = re.escape(int(self.value).to_bytes(8, "little"))
        return {name: re.compile(form) for name, form in forms.items()}


@dataclass(frozen=True)
class ShortMark:
    """A short secret, such as a CVV, that matches only as a whole word or field.

    Use a number with a leading zero, so that counters and ports cannot match it by chance.
    """

    name: str
    value: str

    def __post_init__(self) -> None:
        # Three characters encode to only four in base64, and a pattern that short would match by chance.
        assert len(self.value) > 3, self.name

    @cached_property
    def forms(self) -> dict[str, re.Pattern[bytes]]:
        value = re.escape(self.value.encode()).replace(rb"/", rb"\\?/")
        # The value must follow a text delimiter, or a msgpack or protobuf length prefix.
        framed = rb"[\x%02x\x%02x" % (len(self.value), 0xA0 + len(self.value)) + rb"\"'=: ]"
        length, text = len(self.value), self.value.encode()
        spelled = {"JSON": json.dumps(self.value).encode(), "protobuf": bytes([length]) + text}
        spelled["msgpack"] = bytes([0xA0 + length]) + text
        return {
            "plain": re.compile(framed + value + rb"(?![0-9A-Za-z.:%/-])"),
            **{
                f"base64 of {name} at {offset}": re.compile(re.escape(_base64_within(encoded, offset)))
                for name, encoded in spelled.items()
                for offset in range(3)
            },
        }


def card(name: str, number: str) -> Mark:
    """Returns a mark (a value to search for) for a card number.

    The mark omits the last four digits, because the shop is allowed to store those digits.
    """
    return Mark(name, number[:-4])


def search(data: bytes, marks: Iterable[Mark | ShortMark], where: str) -> Iterator[Found]:
    """Yields the first match in `data` of each mark in each encoding."""
    for mark in marks:
        for name, form in mark.forms.items():
            if match := form.search(data):
                around = data[max(0, match.start() - 60) : match.end() + 60]
                yield Found(mark.name, name, where, around)


def report(found: Iterable[Found]) -> str:
    return "\n".join(f"{one.mark} ({one.form}) in {one.where}: {one.around!r}" for one in found)


def _spaced(value: str) -> bytes:
    return _SEPARATOR.join(re.escape(letter.encode()) for letter in value)


def _base64_within(plain: bytes, offset: int) -> bytes:
    """Returns the part of the base64 encoding of `plain` that does not depend on the surrounding bytes.

    `offset` is the position of `plain` in the encoded data, modulo 3.
    """
    encoded = base64.b64encode(bytes(offset) + plain).rstrip(b"=")
    start = (0, 2, 3)[offset]
    # Drop the last character if it also encodes bits of the following byte.
    end = len(encoded) - ((offset + len(plain)) % 3 != 0)
    return encoded[start:end]
