"""Normalizes text that people type or paste.

Pasted text often has invisible characters and non-ASCII dashes or spaces, and many keyboards produce non-ASCII digits.
Normalize a value before validating it: use `line` for words, and `code` for numbers and email addresses.
"""

import re
import unicodedata
from typing import Final

# The pattern matches direction marks, soft hyphens, byte order marks and the like. Joiners are excluded, because some
# scripts need them.
_INVISIBLE: Final = re.compile("[\u00ad\u061c\u180e\u200b\u200e\u200f\u202a-\u202e\u2060-\u206f\ufeff]")
_JOINERS: Final = re.compile("[\u200c\u200d]")
# Words may need these, but a number or an address never does: joiners, variation selectors, tags, fillers and the rest
# of Unicode's default ignorable code points, and the frame that turns a digit into an emoji.
_IGNORABLE: Final = re.compile(
    "[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200c\u200d\u20e3\u3164\ufe00-\ufe0f\uffa0\ufff0-\ufff8"
    "\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff]"
)
# Lookalikes of ASCII punctuation. They are listed explicitly because they cannot be recognized by Unicode category.
_SIGNS: Final = str.maketrans({"−": "-", "ー": "-", "⁄": "/", "∕": "/", "‘": "'", "’": "'", "ʼ": "'"})
# Maps letters that Unicode does not decompose to their usual ASCII spellings.
_PLAIN: Final = str.maketrans({
    "ł": "l", "Ł": "L", "ø": "o", "Ø": "O", "đ": "d", "Đ": "D", "ð": "d", "Ð": "D", "þ": "th", "Þ": "Th", "ß": "ss",
    "æ": "ae", "Æ": "Ae", "œ": "oe", "Œ": "Oe", "ı": "i", "ħ": "h", "Ħ": "H", "ŧ": "t", "Ŧ": "T", "ŋ": "n", "Ŋ": "N",
})  # fmt: skip
_SEPARATORS: Final = re.compile(r"[\s.-]+")
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")


def line(text: str) -> str:
    """Normalizes text to NFC, strips it, removes invisible characters, and replaces tabs with spaces."""
    if not text.isascii():
        text = unicodedata.normalize("NFC", _INVISIBLE.sub("", text))
    return text.strip().replace("\t", " ")


def line_problem(text: str, length_max: int) -> str:
    """Says why a normalized text cannot be stored as one line, in words that follow the field's name. Otherwise ""."""
    if len(text) > length_max:
        return f"should have at most {length_max} characters"
    return "should be one line, without control characters" if _CONTROL.search(text) else ""


def code(text: str) -> str:
    """Replaces characters by their ASCII equivalents, so "４１１１ – ١" becomes "4111 - 1"."""
    if text.isascii():
        return text.strip()
    text = unicodedata.normalize("NFKC", _IGNORABLE.sub("", _INVISIBLE.sub("", text)).translate(_SIGNS))
    return "".join(map(_in_ascii, text)).strip()


def without_joiners(text: str) -> str:
    """Removes zero-width joiners and non-joiners, which change only how the letters around them are drawn."""
    return _JOINERS.sub("", text)


def compact(text: str) -> str:
    """Removes the spaces, dashes and full stops that people write between groups of digits."""
    return _SEPARATORS.sub("", text)


def without_accents(text: str) -> str:
    """Returns "Lem, Stanislaw" for "Lem, Stanisław"."""
    if text.isascii():
        return text
    decomposed = unicodedata.normalize("NFKD", text.translate(_PLAIN))
    return "".join(character for character in decomposed if not unicodedata.combining(character))


def key(text: str) -> str:
    """Normalizes a name for comparison: keeps only letters and digits, in lower case and without accents."""
    return "".join(filter(str.isalnum, without_accents(text).casefold()))


def _in_ascii(character: str) -> str:
    if character.isascii():
        return character
    if (digit := unicodedata.decimal(character, None)) is not None:
        return str(digit)
    return {"Pd": "-", "Zs": " "}.get(unicodedata.category(character), character)
