"""Guesses the code page of a text that has only a few non-ASCII characters.

Detection libraries compare letter frequencies, which needs more text than a short book list has. This module checks
whether the decoded words fit the alphabet of some language: "Příběhy" is Czech, but "Stanis³aw" fits none.
"""

import contextlib
import math
import re
import unicodedata
from typing import Final

# The code pages of Windows, DOS (still offered by Excel) and classic Mac OS. On a tie, the earlier code page wins.
_CODE_PAGES: Final = (
    "cp1252", "cp1250", "cp1257", "cp1254", "cp1251", "cp1253", "cp1255", "cp1256", "cp850", "cp852", "cp437", "cp866",
    "koi8_r", "mac_roman", "mac_latin2", "mac_cyrillic",
)  # fmt: skip
# The non-ASCII letters of each language. Western European languages are considered more likely.
_WESTERN: Final = tuple(map(frozenset, (
    "áéíóúüñ", "àâæçèéêëîïôœùûüÿ", "äöüßé", "àèéìíîòóù", "áâãàçéêíóôõú", "åäöé", "æøåé", "áéèêëïíóöúüç",
)))  # fmt: skip
_OTHER: Final = tuple(map(frozenset, (
    "ąćęłńóśźż", "áčďéěíňóřšťúůýžäôľĺŕ", "áéíóöőúüű", "ăâîșțşţ", "čćđšž", "äõöüšž", "āčēģīķļņšūž", "ąčęėįšųūž",
    "âçğıîöşûüi̇", "áéíóúýþæöð",
)))  # fmt: skip
_RUSSIAN: Final = "абвгдеёжзийклмнопрстуфхцчшщъыьэюя"
_SCRIPTS: Final = tuple(map(frozenset, (
    _RUSSIAN, _RUSSIAN + "іїєґў", "абвгдђежзијклљмнњопрстћуфхцчџш", "αάβγδεέζηήθιίϊΐκλμνξοόπρσςτυύϋΰφχψωώ",
    map(chr, range(0x5D0, 0x5EB)), map(chr, range(0x621, 0x64B)),
)))  # fmt: skip
_LANGUAGES: Final = (*_WESTERN, *_OTHER, *_SCRIPTS)
_NOT_A_WORD: Final = frozenset({"no word"})
_WORD: Final = re.compile(r"[^\W\d_]*[^\W\d_\x00-\x7f][^\W\d_]*")
_SYMBOL: Final = re.compile(r"(.?)([^\w\x00-\x7f]|[²³¹ºª¼½¾])(?=(.?))", re.DOTALL)
_SYMBOLS: Final = frozenset("’“”„«»–—…€©®™°§·№\xa0")
_OPENING: Final = frozenset("“„«©№§")
# A euro sign in a Windows file turns into one of these letters if the file is decoded with a DOS or Mac code page.
_GARBLED_EURO: Final = re.compile(r"\d ?[ÇÄА](?!\w)")
_SAMPLES_MAX: Final = 2_000
# Penalties: high for an impossible word or a misplaced symbol, low for a less common language.
_WRONG, _UNCOMMON = 8.0, 0.5
_WRONG_SHARE_MAX: Final = 0.5


def guess(data: bytes) -> tuple[str, str] | None:
    """Returns the code page and the text, or None if no code page fits, or several fit equally well."""
    found: list[tuple[float, str, str]] = []
    for name in _CODE_PAGES:
        with contextlib.suppress(UnicodeDecodeError):
            text = data.decode(name)
            found.append((_cost(text), name, text))
    best, name, text = min(found, key=lambda each: each[0])
    if best == math.inf or any(cost == best and other != text for cost, _, other in found):
        return None
    return name, text


def _cost(text: str) -> float:
    """Scores how implausible the decoded text is. Infinity means that the code page is certainly wrong."""
    words = [_letters(word) for word in _WORD.findall(text)[:_SAMPLES_MAX]]
    symbols = [symbol for symbol in _SYMBOL.findall(text)[:_SAMPLES_MAX] if not _fits(*symbol)]
    wrong = len(symbols) + sum(not any(word <= letters for letters in _LANGUAGES) for word in words)
    wrong += len(_GARBLED_EURO.findall(text)[:_SAMPLES_MAX])
    if wrong > (len(words) + len(symbols)) * _WRONG_SHARE_MAX:
        return math.inf
    # Assume one main language, and penalize each word that does not fit it.
    foreign = {word: 1 if any(word <= letters for letters in _WESTERN) else 1 + _UNCOMMON for word in words}
    return _WRONG * wrong + min(
        sum(0 if word <= letters else foreign[word] for word in words) + (0 if letters in _WESTERN else _UNCOMMON)
        for letters in _LANGUAGES
    )


def _letters(word: str) -> frozenset[str]:
    """Returns the word's non-ASCII letters, or _NOT_A_WORD if the word mixes scripts or has irregular case."""
    letters = frozenset(letter for letter in word.lower() if not letter.isascii())
    scripts = {unicodedata.name(letter, "?").split()[0] for letter in word}
    has_wrong_case = not (word.islower() or word.isupper() or word[1:].islower())
    if len(scripts) > 1 or (has_wrong_case and word.lower() != word.upper()):
        return _NOT_A_WORD
    return letters


def _fits(before: str, symbol: str, after: str) -> bool:
    is_misplaced = (before.isalpha() and symbol in _OPENING) or (symbol == "§" and after.isalpha())
    return symbol in _SYMBOLS and not is_misplaced
