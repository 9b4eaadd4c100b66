"""Detects the encoding of a text file."""

import codecs
import io
import re
from collections.abc import Iterable, Iterator
from typing import Final

import charset_normalizer

from bookstore.book_lists.code_pages import guess
from bookstore.errors import InvalidInputError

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
_UTF8: Final = re.compile(r"utf[-_]?8(-sig)?", re.IGNORECASE)
_WESTERN: Final = re.compile(r"[\x00-\u017f\u2010-\u20ac\ufeff]*")
_DAMAGED: Final = "The file is in UTF-8, but some characters are damaged. A cell that has one is not imported."
_WORDS_SHOWN: Final = 3
_CHUNK_BYTES: Final = 1024 * 1024
_SAMPLE_BYTES: Final = 128 * 1024


def detect(data: bytes, encoding: str | None = None) -> tuple[str, str]:
    """Returns the encoding, and a warning if it is a guess. Raises InvalidInputError.

    The encoding decodes all of the data, except for stray bytes in a file that is otherwise UTF-8.
    """
    encoding = encoding or unicode_encoding(data)
    try:
        _validate(data, encoding or "utf-8")
    except InvalidInputError:
        if _UTF8.fullmatch(encoding or "utf-8") and _is_mostly_utf8(_sample(data)):
            return encoding or "utf-8", _DAMAGED
        if encoding:
            raise
        encoding, warning = _by_code_page(_sample(data))
        _validate(data, encoding)
        return encoding, warning
    return encoding or "utf-8", ""


def unicode_encoding(head: bytes) -> str | None:
    """Returns the encoding if the first bytes of a file identify it, such as by a byte order mark."""
    return next((name for bom, name in _BYTE_ORDER_MARKS if head.startswith(bom)), _utf16_without_bom(head))


def decoded_chunks(chunks: Iterable[bytes], encoding: str) -> Iterator[str]:
    """Decodes a file in pieces. Raises InvalidInputError."""
    try:
        # Validate the name by encoding an empty string. Unlike a decoder lookup, this fails for non-text codecs such as
        # zip.
        "".encode(encoding)
    except (LookupError, ValueError):
        raise InvalidInputError(f"unknown encoding {encoding!r}: try utf-8 or cp1252") from None
    decoder, end = codecs.getincrementaldecoder(encoding)(), 0
    try:
        for chunk in chunks:
            end += len(chunk)
            yield decoder.decode(chunk)
        yield decoder.decode(b"", final=True)
    except UnicodeError as error:
        position = end - len(error.object) + error.start if isinstance(error, UnicodeDecodeError) else 0
        message = f"byte {position} is not valid {encoding}: save the file as UTF-8, or specify its encoding"
        raise InvalidInputError(message, argument="encoding") from None


def _validate(data: bytes, encoding: str) -> None:
    for _ in decoded_chunks((data[at : at + _CHUNK_BYTES] for at in range(0, len(data), _CHUNK_BYTES)), encoding):
        pass


def _is_mostly_utf8(data: bytes) -> bool:
    text = data.decode("utf-8", "ignore")
    valid, stray = len(text) - len(text.encode("ascii", "ignore")), len(data) - len(text.encode())
    if data.startswith(codecs.BOM_UTF8) or valid >= 4 * stray:
        return True
    # Text in an East Asian encoding is often valid UTF-8 by chance, but hardly ever yields only Western letters. A file
    # that makes sense as cp1252 is read as such, because its cells in UTF-8 are repaired later.
    return valid >= stray and bool(_WESTERN.fullmatch(text)) and (guess(data) or ("",))[0] != "cp1252"


def _sample(data: bytes) -> bytes:
    """Returns only the first non-ASCII lines of a large file, because guessing from the whole file would be slow."""
    if len(data) <= _SAMPLE_BYTES:
        return data
    sample, file = bytearray(), io.BytesIO(data)
    while len(sample) < _SAMPLE_BYTES and (line := file.readline(_SAMPLE_BYTES)):
        if not line.isascii():
            sample += line
    return bytes(sample)


def _utf16_without_bom(data: bytes) -> str | None:
    """Returns the encoding, or None. In UTF-16, one of the two bytes of each ASCII character is zero."""
    head = data[:2_000]
    zeros = (head[::2].count(0), head[1::2].count(0))
    if not head or max(zeros) * 4 < len(head) or len(data) % 2:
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
    return (encoding, f"The file is not in Unicode. It was read as {encoding}, which gives: {words}. {advice}")
