"""Turns the bytes of a text file into text."""

import codecs
import re
from collections.abc import Iterable, Iterator
from typing import Final

from bookstore.book_lists.cells import GuessedEncoding
from bookstore.errors import InvalidInputError

# These are the encodings in which spreadsheets save lists. More candidates give more wrong guesses, and UTF-7 would
# change plain ASCII. Without Latin-1, chardet takes many Windows files for DOS or Mac files.
_CANDIDATES: Final = (
    "ascii", "utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-le", "utf-32-be",
    "latin-1", "cp1250", "cp1251", "cp1252", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257",
    "cp850", "cp866", "koi8-r", "mac-roman", "cp932", "gb18030", "big5", "cp949",
)  # fmt: skip
_NON_ASCII: Final = re.compile(r"[^\x00-\x7f]")
_WORD: Final = re.compile(r"(?:\w|[^\x00-\x7f]){1,30}")
_WORDS_SHOWN: Final = 12
_CHUNK_BYTES: Final = 1024 * 1024


def detect(data: bytes) -> str:
    """Returns the likeliest encoding. Unless it is Unicode, it is only a guess."""
    # The import is slow, and most commands read no file.
    import chardet  # noqa: PLC0415

    # By default, chardet would miss an accent that comes late in a large file.
    found = chardet.detect(
        data, max_bytes=len(data) + 1, include_encodings=_CANDIDATES, prefer_superset=True, compat_names=False
    )
    # chardet names no encoding for data with many control characters, such as cells that are padded with NUL.
    return found["encoding"] or "utf-8"


def unicode_encoding(data: bytes) -> str:
    """For a file that must be in Unicode. Decoding any other file with the result fails."""
    encoding = detect(data)
    return encoding if _is_unicode(encoding) else "utf-8"


def encoding_of(data: bytes, named: str | None) -> tuple[str, GuessedEncoding | None]:
    """Returns an encoding that decodes all of the data, and the guess that the owner must confirm, if it is one.

    Raises InvalidInputError.
    """
    encoding = named or detect(data)
    is_certain = bool(named) or _is_unicode(encoding)
    chunks = (data[start : start + _CHUNK_BYTES] for start in range(0, len(data), _CHUNK_BYTES))
    words: dict[str, str] = {}
    for text in decoded_chunks(chunks, encoding):
        if not is_certain:
            _add_sample_words(text, words)
    return encoding, GuessedEncoding(encoding, tuple(dict.fromkeys(words.values()))) if words else None


def decoded_chunks(chunks: Iterable[bytes], encoding: str) -> Iterator[str]:
    """Decodes a file in pieces. Raises InvalidInputError."""
    try:
        # Validate the name by encoding an empty string. Unlike a decoder lookup, this fails for non-text codecs such as
        # zip.
        "".encode(encoding)
    except (LookupError, ValueError):
        raise InvalidInputError(f"unknown encoding {encoding!r}: try utf-8 or cp1252") from None
    decoder = codecs.getincrementaldecoder(encoding)()
    line = 1
    try:
        for chunk in chunks:
            text = decoder.decode(chunk)
            line += text.count("\n")
            yield text
        yield decoder.decode(b"", final=True)
    except UnicodeError as error:
        if isinstance(error, UnicodeDecodeError):
            line += error.object.count(b"\n", 0, error.start)
        message = f"line {line:,} is not valid {encoding}: save the file as UTF-8, or specify its encoding"
        raise InvalidInputError(message, argument="encoding") from None


def _is_unicode(encoding: str) -> bool:
    return encoding.startswith("utf-")


def _add_sample_words(text: str, words: dict[str, str]) -> None:
    """Maps each new non-ASCII character to a word that has it, because two encodings may differ in a single letter."""
    for character in dict.fromkeys(_NON_ASCII.findall(text)):
        if character not in words and len(set(words.values())) < _WORDS_SHOWN:
            position = text.index(character)
            nearby = _WORD.findall(text, max(0, position - 30), position + 30)
            words[character] = next(word for word in nearby if character in word)
