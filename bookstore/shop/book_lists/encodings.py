"""Turns the bytes of a text file into text."""

import codecs
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import GuessedEncoding
from bookstore.shop.book_lists.garbled import is_garbled

# These are the encodings in which spreadsheets save lists. More candidates give more wrong guesses, and UTF-7 would
# change plain ASCII. Without Latin-1, chardet takes many Windows files for DOS or Mac files.
LEGACY: Final = (
    "latin-1", "cp1250", "cp1251", "cp1252", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257",
    "cp850", "cp866", "koi8-r", "mac-roman", "cp932", "gb18030", "big5", "cp949",
)  # fmt: skip
_UNICODE: Final = (
    "ascii",
    "utf-8",
    "utf-8-sig",
    "utf-16",
    "utf-16-le",
    "utf-16-be",
    "utf-32",
    "utf-32-le",
    "utf-32-be",
)
# A passage has non-ASCII bytes, and at most this many ASCII bytes between and around them.
_CONTEXT_BYTES: Final = 30
_PASSAGE: Final = re.compile(rb"[\x80-\xff](?:[\x00-\x7f]{0,%d}+[\x80-\xff])*+" % _CONTEXT_BYTES)
_PASSAGES_PER_BYTE: Final = 5
# All Windows code pages have these at the same bytes, so one passage for each is enough.
_PUNCTUATION: Final = "‘’“”–—…".encode("cp1252")
# With a few accents, several encodings score nearly the same. Those with this share of the best score count as equal.
_LIKELY_SHARE: Final = 0.9
_COMMONEST: Final = "cp1252"
# A few Western names can score higher in another Windows code page, where "Nesbø" is "Nesbř". So cp1252 wins against
# such a page if it reaches this share of the best score. For a text in that page's language, it reaches about 0.6.
_WINDOWS_SHARE: Final = 0.75
# A text in one of these alphabets has whole words of non-ASCII bytes. Single ones are accents, as in "Déjà".
_OTHER_ALPHABETS: Final = ("cp1251", "cp1253", "cp1255", "cp1256", "cp866", "koi8-r")
_NON_ASCII_WORD: Final = re.compile(rb"[\x80-\xff]{3}")
_NON_ASCII: Final = re.compile(r"[^\x00-\x7f]")
_WORD: Final = re.compile(r"(?:\w|[^\x00-\x7f]){1,30}")
_WORDS_SHOWN: Final = 12
_CHUNK_BYTES: Final = 1024 * 1024


def detect(data: bytes) -> str:
    """Returns the likeliest encoding. Unless it is Unicode, it is only a guess."""
    # chardet names no encoding for data with many control characters, such as cells that are padded with NUL.
    encoding = next(iter(_scores(data, (*_UNICODE, *LEGACY))), "utf-8")
    if _is_unicode(encoding) or data.isascii():
        return encoding
    scores = _scores(_passages(data), LEGACY)
    best = next(iter(scores), encoding)
    share = _WINDOWS_SHARE if best.startswith("cp125") else _LIKELY_SHARE
    return _COMMONEST if _COMMONEST in _nearly_best(scores, share) else best


def is_plausible(data: bytes, encoding: str) -> bool:
    """Returns whether the encoding reads data that is not in Unicode about as well as the likeliest one does."""
    sample = _passages(data)
    try:
        text = sample.decode(encoding)
        likely = _nearly_best(_scores(sample, (*LEGACY, encoding)), _LIKELY_SHARE)
    except (LookupError, ValueError):
        # Either the data is not valid in this encoding, or chardet cannot judge the encoding.
        return False
    # A UTF-8 file with one damaged byte is not in Unicode either.
    return any(sample.decode(each, "replace") == text for each in likely) and not is_garbled(text)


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
    return encoding, GuessedEncoding(encoding, tuple(dict.fromkeys(words.values())), data) if words else None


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


def _scores(data: bytes, candidates: Iterable[str]) -> dict[str, float]:
    """Returns chardet's confidence in each encoding that can read the data, with the one that it prefers first."""
    # The import is slow, and most commands read no file.
    import chardet  # noqa: PLC0415

    if not _NON_ASCII_WORD.search(data):
        candidates = [each for each in candidates if each not in _OTHER_ALPHABETS]
    # By default, chardet would miss an accent that comes late in a large file.
    found = chardet.detect_all(
        data,
        ignore_threshold=True,
        max_bytes=len(data) + 1,
        include_encodings=candidates,
        prefer_superset=True,
        compat_names=False,
        empty_input_encoding=None,
    )
    scores: dict[str, float] = {}
    for each in found:
        # Latin-1 is reported as its superset, so cp1252 can occur twice.
        if each["encoding"]:
            scores.setdefault(each["encoding"], each["confidence"])
    return scores


def _nearly_best(scores: dict[str, float], share: float) -> list[str]:
    best = next(iter(scores.values()), 0)
    return [encoding for encoding, score in scores.items() if score >= share * best]


def _passages(data: bytes) -> bytes:
    """Returns a few passages for each non-ASCII byte, from anywhere in the data.

    chardet scores only the first 256 KiB, and even there, many English rows outweigh a few Russian ones.
    """
    passages = []
    counts = Counter(dict.fromkeys(_PUNCTUATION, _PASSAGES_PER_BYTE - 1))
    common = bytes(range(0x80))
    for found in _PASSAGE.finditer(data):
        if rare := set(found[0].translate(None, common)):
            passages.append(data[max(0, found.start() - _CONTEXT_BYTES) : found.end() + _CONTEXT_BYTES])
            counts.update(rare)
            common += bytes(byte for byte in rare if counts[byte] == _PASSAGES_PER_BYTE)
    return b"\n".join(passages)


def _is_unicode(encoding: str) -> bool:
    return encoding.startswith("utf-")


def _add_sample_words(text: str, words: dict[str, str]) -> None:
    """Maps each new non-ASCII character to a word that has it, because two encodings may differ in a single letter."""
    for character in dict.fromkeys(_NON_ASCII.findall(text)):
        if character not in words and len(set(words.values())) < _WORDS_SHOWN:
            position = text.index(character)
            nearby = _WORD.findall(text, max(0, position - 30), position + 30)
            words[character] = next(word for word in nearby if character in word)
