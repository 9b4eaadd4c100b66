"""Detects the encoding of a text file and decodes it."""

import codecs
import re
from typing import Final

import charset_normalizer

from bookstore.shop.book_lists.code_pages import guess
from bookstore.shop.errors import InvalidInputError

# UTF-32 is checked before UTF-16, because their little-endian byte order marks start with the same bytes.
_BYTE_ORDER_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_EAST_ASIAN: Final = ["cp932", "gb18030", "big5", "cp949"]
_WORD: Final = re.compile(r"\w*[^\x00-\x7f]\w*")
_WORDS_SHOWN: Final = 3


def decode(data: bytes, encoding: str | None = None) -> tuple[str, str]:
    """Returns the text, and a warning for the user if the encoding had to be guessed. Raises InvalidInputError."""
    if encoding is None:
        encoding = next((name for bom, name in _BYTE_ORDER_MARKS if data.startswith(bom)), _utf16_without_bom(data))
    try:
        return data.decode("utf-8" if encoding is None else encoding), ""
    except LookupError:
        raise InvalidInputError(f"unknown encoding {encoding!r}: try utf-8 or cp1252") from None
    except UnicodeDecodeError as error:
        if encoding is None:
            return _by_code_page(data)
        message = f"byte {error.start} is not valid {error.encoding}: save the file as UTF-8, or specify its encoding"
        raise InvalidInputError(message, argument="encoding") from None


def _utf16_without_bom(data: bytes) -> str | None:
    """Returns the encoding, or None. In UTF-16, one of the two bytes of each ASCII character is zero."""
    head = data[:2_000]
    zeros = (head[::2].count(0), head[1::2].count(0))
    if max(zeros) * 4 < len(head) or len(data) % 2:
        return None
    return "utf-16-le" if zeros[1] > zeros[0] else "utf-16-be"


def _by_code_page(data: bytes) -> tuple[str, str]:
    found = guess(data)
    if found is None and (best := charset_normalizer.from_bytes(data, cp_isolation=_EAST_ASIAN).best()):
        found = best.encoding, str(best)
    if found is None:
        raise InvalidInputError(
            "unclear encoding: save the file as UTF-8, or specify its encoding", argument="encoding"
        )
    encoding, text = found
    words = ", ".join(list(dict.fromkeys(_WORD.findall(text)))[:_WORDS_SHOWN])
    advice = "If that looks wrong, save the file as UTF-8, or specify its encoding."
    return (text, f"The file is not in Unicode. It was read as {encoding}, which gives: {words}. {advice}")
