"""Detects the encoding of a text file and decodes it."""

import codecs
import re
from typing import Final

import charset_normalizer
import msgspec

from bookstore.shop.book_lists.code_pages import guess
from bookstore.shop.book_lists.problems import ListError

# UTF-32 is checked before UTF-16, because their little-endian byte order marks start with the same bytes.
_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_EAST_ASIAN: Final = ["cp932", "gb18030", "big5", "cp949"]
_WORD: Final = re.compile(r"\w*[^\x00-\x7f]\w*")
_WORDS_SHOWN: Final = 3


class Decoded(msgspec.Struct, frozen=True):
    """If the encoding was guessed, `warning` tells the user how to check the guess."""

    text: str
    doubt: str = ""


def decode(data: bytes, encoding: str | None = None) -> Decoded:
    """Raises ListError."""
    if encoding is not None:
        return Decoded(_strictly(data, encoding))
    for mark, name in _MARKS:
        if data.startswith(mark):
            return Decoded(_strictly(data, name))
    if name := _utf16_without_mark(data):
        return Decoded(_strictly(data, name))
    try:
        return Decoded(data.decode())
    except UnicodeDecodeError:
        return _by_code_page(data)


def _strictly(data: bytes, encoding: str) -> str:
    try:
        return data.decode(encoding)
    except LookupError:
        raise ListError(f"there is no encoding {encoding!r}: try utf-8 or cp1252") from None
    except UnicodeDecodeError as error:
        raise ListError(
            f"the file is not in {error.encoding}: byte {error.start} does not fit. Save it again as UTF-8, or name "
            "its encoding with --encoding"
        ) from None


def _utf16_without_mark(data: bytes) -> str:
    """Returns the encoding, or "". In UTF-16, one of the two bytes of each ASCII character is zero."""
    head = data[:2_000]
    zeros = (head[::2].count(0), head[1::2].count(0))
    if max(zeros) * 4 < len(head) or len(data) % 2:
        return ""
    return "utf-16-le" if zeros[1] > zeros[0] else "utf-16-be"


def _by_code_page(data: bytes) -> Decoded:
    found = guess(data)
    if found is None and (best := charset_normalizer.from_bytes(data, cp_isolation=_EAST_ASIAN).best()):
        found = best.encoding, str(best)
    if found is None:
        raise ListError("the file's encoding is not clear: save it again as UTF-8, or name it with --encoding")
    encoding, text = found
    words = ", ".join(list(dict.fromkeys(_WORD.findall(text)))[:_WORDS_SHOWN])
    return Decoded(
        text,
        f"The file is not in Unicode. It was read as {encoding}, which gives: {words}. "
        "If that is misspelt, save it as UTF-8, or name its encoding with --encoding.",
    )
