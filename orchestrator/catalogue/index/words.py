"""Splits a book's texts and a customer's query into the words that search compares."""

import re
import unicodedata
from collections.abc import Iterator
from typing import Final

from utils.domain.spelling import line, without_accents, without_joiners

# Thai, Lao, Burmese, Khmer, Japanese and Chinese have no spaces between words, and Korean joins particles to them.
_UNSPACED: Final = (
    "\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u3005\u3041-\u30fa\u30fc-\u30ff\u3400-\u9fff\uac00-\ud7af"
    "\U00020000-\U0003ffff"
)
# `\w` lacks the vowel signs of Indic scripts.
_WORD: Final = re.compile(f"([{_UNSPACED}]+)|((?:[^\\W_{_UNSPACED}]|[\u0900-\u0963\u0966-\u0dff])+)")
_JOINED: Final = re.compile(r"\b\w+(?:['’-]\w+)+|\b(?:\w\. ?){2,}")
_SHARP: Final = re.compile(r"(?<=\w)#")
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue", "ø": "oe", "å": "aa"})


def folded(text: str) -> str:
    """Drops case and accents. "C", "C++" and "C#" stay different words."""
    if not text.isascii():
        text = unicodedata.normalize("NFC", without_accents(line(text)))
    text = text.casefold()
    return (_SHARP.sub("sharp", text) if "#" in text else text).replace("++", "plusplus")


def indexed_words(text: str) -> set[str]:
    """Returns every word by which the text can be found.

    "Günter" is also "guenter", "J. R. R." is also "jrr", and "Ender's" is also "enders". Text without spaces is indexed
    by each character and each pair of characters, as in Lucene's CJK analyser.
    """
    plain = folded(text)
    if plain.isascii() and text.isascii() and plain.replace(" ", "").isalnum():
        return set(plain.split())
    words = {"".join(filter(str.isalnum, joined)) for joined in _JOINED.findall(plain)}
    spellings = plain if text.isascii() else f"{plain} {without_joiners(plain)} {_transcribed(text)}"
    for unspaced, word in _WORD.findall(spellings):
        words.update((word,) if word else (*unspaced, *_pairs(unspaced)))
    return words


def query_words(text: str) -> list[tuple[str, ...]]:
    """Returns the spellings of each word of a query. A book must have one spelling of every word."""
    spellings = zip(_split(folded(text)), _split(_transcribed(text)), strict=False)
    return list(dict.fromkeys(tuple(dict.fromkeys(pair)) for pair in spellings))


def words_in_order(text: str) -> list[str]:
    return list(_split(folded(text)))


def _split(text: str) -> Iterator[str]:
    for unspaced, word in _WORD.findall(text):
        yield from _pairs(unspaced) or (word or unspaced,)


def _pairs(text: str) -> list[str]:
    return [text[start : start + 2] for start in range(len(text) - 1)]


def _transcribed(text: str) -> str:
    return folded(line(text).lower().translate(_UMLAUTS))
