"""Searches bytes for leaked secrets in many encodings. A mark is a canary value that a test has sent."""

import base64
import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache, cached_property
from urllib.parse import quote

# Separators that may appear between the digits of a number.
_SEPARATOR = rb"(?:[ .,_+-]|%20|\xc2\xa0|\\u00a0)?"
# The bytes that `_skeleton` drops: all bytes of the separators, and the zeros that fill most of PostgreSQL's files.
_DROPPED = b" .,_+-%20\xc2\xa0\\u00a0\0"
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
class Form:
    """One encoding of a secret. Every match of `pattern` has `skeleton` in its own skeleton."""

    pattern: re.Pattern[bytes]
    skeleton: bytes


@dataclass(frozen=True)
class Mark:
    """A secret of at least eight characters that a test has sent."""

    name: str
    value: str

    def __post_init__(self) -> None:
        assert len(self.value) >= _LENGTH_MIN, self.name

    @cached_property
    def forms(self) -> dict[str, Form]:
        """Returns the encodings of the value, by name."""
        plain = self.value.encode()
        forms = {
            "plain": _spaced(self.value) if self.value.isalnum() else _exact(plain),
            "reversed": _spaced(self.value[::-1]) if self.value.isalnum() else _exact(plain[::-1]),
            "hex": _in_any_case(plain.hex()),
            "URL": _in_any_case("".join(f"%{byte:02x}" for byte in plain)),
            "quoted": _exact(quote(self.value, safe="").encode()),
            "JSON": _in_any_case("".join(f"\\u{ord(letter):04x}" for letter in self.value)),
            "JSON text": _exact(json.dumps(self.value)[1:-1].replace("/", "\\/").encode()),
            "UTF-16": _exact(self.value.encode("utf-16-le")),
        }
        for offset in range(3):
            encoded = _base64_within(plain, offset)
            forms[f"base64 at {offset}"] = _exact(encoded)
            forms[f"base64url at {offset}"] = _exact(encoded.translate(bytes.maketrans(b"+/", b"-_")))
        if self.value.isdigit() and len(self.value) >= _INTEGER_DIGITS_MIN and int(self.value) < _INTEGER_MAX:
            forms["big-endian"] = _exact(int(self.value).to_bytes(8, "big"))
            forms["little-endian"] = _exact(int(self.value).to_bytes(8, "little"))
        return forms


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
    def forms(self) -> dict[str, Form]:
        value = re.escape(self.value.encode()).replace(rb"/", rb"\\?/")
        # The value must follow a text delimiter, or a msgpack or protobuf length prefix.
        framed = rb"[\x%02x\x%02x" % (len(self.value), 0xA0 + len(self.value)) + rb"\"'=: ]"
        # The prefix of an order id in msgpack ends with its length, 32, which is also a space.
        framed += rb"(?<!\xd9 )"
        length, text = len(self.value), self.value.encode()
        spelled = {"JSON": json.dumps(self.value).encode(), "protobuf": bytes([length]) + text}
        spelled["msgpack"] = bytes([0xA0 + length]) + text
        return {
            "plain": Form(re.compile(framed + value + rb"(?![0-9A-Za-z.:%/-])"), _skeleton(text)),
            **{
                f"base64 of {name} at {offset}": _exact(_base64_within(encoded, offset))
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
    return search_all([(where, data)], marks)


def search_all(places: Sequence[tuple[str, bytes]], marks: Iterable[Mark | ShortMark]) -> Iterator[Found]:
    """Searches each place, which is a name and its data.

    Thousands of regular expressions would take minutes on a data directory. So a pattern runs only if a literal search
    finds its skeleton, which many forms share. One search of all distinct data rules out most skeletons.
    """
    skeletons = {data: _skeleton(data) for _, data in places}
    is_anywhere = cache(b"".join(skeletons.values()).__contains__)
    forms = [(mark, name, form) for mark in marks for name, form in mark.forms.items() if is_anywhere(form.skeleton)]
    for where, data in places:
        may_match = cache(skeletons[data].__contains__)
        for mark, name, form in forms:
            if may_match(form.skeleton) and (match := form.pattern.search(data)):
                around = data[max(0, match.start() - 60) : match.end() + 60]
                yield Found(mark.name, name, where, around)


def report(found: Iterable[Found]) -> str:
    return "\n".join(f"{one.mark} ({one.form}) in {one.where}: {one.around!r}" for one in found)


def _skeleton(data: bytes) -> bytes:
    """Drops case, separators and zeros. Each byte is treated alone, so a part's skeleton is part of the whole's."""
    return data.lower().translate(None, _DROPPED)


def _exact(text: bytes) -> Form:
    return Form(re.compile(re.escape(text)), _skeleton(text))


def _in_any_case(text: str) -> Form:
    return Form(re.compile(re.escape(text.encode()), re.IGNORECASE), _skeleton(text.encode()))


def _spaced(text: str) -> Form:
    pattern = _SEPARATOR.join(re.escape(letter.encode()) for letter in text)
    return Form(re.compile(pattern), _skeleton(text.encode()))


def _base64_within(plain: bytes, offset: int) -> bytes:
    """Returns the part of the base64 encoding of `plain` that does not depend on the surrounding bytes.

    `offset` is the position of `plain` in the encoded data, modulo 3.
    """
    encoded = base64.b64encode(bytes(offset) + plain).rstrip(b"=")
    start = (0, 2, 3)[offset]
    # Drop the last character if it also encodes bits of the following byte.
    end = len(encoded) - ((offset + len(plain)) % 3 != 0)
    return encoded[start:end]
