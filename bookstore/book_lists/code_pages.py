"""Guesses the code page of a text that has only a few non-ASCII characters.

Detection libraries compare letter frequencies, which needs more text than a short book list has. This module checks
whether the decoded words fit the alphabet of some language: "Příběhy" is Czech, but "Stanis³aw" fits none.
"""

import contextlib
import itertools
import math
import re
import unicodedata
from collections.abc import Iterable
from typing import Final

from bookstore.book_lists.currencies import shop_currency
from bookstore.book_lists.shop_locale import shop_language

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
# The Windows code page of each language. All other languages have cp1252.
_WINDOWS_LANGUAGES: Final = {
    "cp1250": "bs cs hr hu pl ro sk sl sq", "cp1251": "be bg mk ru sr uk", "cp1253": "el", "cp1254": "az tr",
    "cp1255": "he", "cp1256": "ar fa ur", "cp1257": "et lt lv",
}  # fmt: skip
# Python counts these symbols as characters of a word.
_NUMERALS: Final = "²³¹ºª¼½¾"
_LETTER: Final = rf"[^\W\d_{_NUMERALS}]"
_WORD: Final = re.compile(r"[^\W\d_]*[^\W\d_\x00-\x7f][^\W\d_]*")
_SYMBOL: Final = re.compile(rf"[^\w\x00-\x7f]|[{_NUMERALS}]")
# Matches a symbol in a place where people write it. Anywhere else, it is probably a letter of another code page.
_WELL_PLACED: Final = re.compile(
    rf"""[’–—…€®™°·\xa0]
    | (?<!{_LETTER}) [‘‚„‹“”«»©№¡¿•]
    | [“”«»›´²] (?!{_LETTER})
    | (?<!{_LETTER}) [£¥¢₪§×÷±†{_NUMERALS}] (?!{_LETTER})
    | (?<=[a-z]|B) £ (?!{_LETTER})
    | (?<=\b[nNM]) [ºª]
    | ´ (?=[st]\b)""",
    re.VERBOSE,
)
_CURRENCY_SIGN: Final = re.compile(r"(?<!\w)[£€¥₪](?= ?\d)|(?<=[\d( ])[£€¥₪](?!\w)")
# A euro sign in a Windows file turns into one of these letters if the file is decoded with a DOS or Mac code page.
_GARBLED_EURO: Final = re.compile(r"\d ?[ÇÄА](?!\w)")
_SAMPLES_MAX: Final = 2_000
# Penalties: high for an impossible word or a misplaced symbol, low for a less common language.
_WRONG, _UNCOMMON = 8.0, 0.5
_WRONG_SHARE_MAX: Final = 0.5


def guess(data: bytes) -> tuple[str, str] | None:
    """Returns the code page and the text, or None if no code page fits, or several fit equally well.

    The sign of the shop's currency counts first, then the code page of the shop's language, and then the words.
    """
    texts = {}
    for name in _CODE_PAGES:
        with contextlib.suppress(UnicodeDecodeError):
            texts[name] = data.decode(name)
    costs = {name: _cost(text) for name, text in texts.items()}
    possible = [name for name in texts if costs[name] < math.inf]
    possible = [name for name in possible if _has_shop_currency(texts[name])] or possible
    if not possible:
        return None
    lowest = min(costs[name] for name in possible)
    best = [name for name in possible if costs[name] == lowest]
    usual = _usual_code_page()
    wins_tie = usual in best and _has_shop_currency(texts[usual])
    if wins_tie or (usual in possible and _is_flawless(texts[usual], usual)):
        return usual, texts[usual]
    if len({texts[name] for name in best}) > 1:
        return None
    return best[0], texts[best[0]]


def _usual_code_page() -> str:
    """Returns the code page in which Excel for Windows saves CSV files in the shop's language."""
    return next((name for name, tags in _WINDOWS_LANGUAGES.items() if shop_language() in tags.split()), "cp1252")


def _has_shop_currency(text: str) -> bool:
    return any(shop_currency().pattern.fullmatch(sign) for sign in set(_CURRENCY_SIGN.findall(text)))


def _is_flawless(text: str, code_page: str) -> bool:
    """Each word may be from another language, as the names of authors are."""
    alphabets = _WESTERN if code_page == "cp1252" else _LANGUAGES
    has_odd_word = any(not _fits_any(word, alphabets) for word in _words(text))
    return not (has_odd_word or _misplaced_symbols(text) or _GARBLED_EURO.search(text))


def _fits_any(word: frozenset[str], alphabets: Iterable[frozenset[str]]) -> bool:
    return any(word <= letters for letters in alphabets)


def _words(text: str) -> list[frozenset[str]]:
    return [_letters(word) for word in _WORD.findall(_WELL_PLACED.sub(" ", text))[:_SAMPLES_MAX]]


def _misplaced_symbols(text: str) -> int:
    symbols = itertools.islice(_SYMBOL.finditer(text), _SAMPLES_MAX)
    return sum(not _WELL_PLACED.match(text, symbol.start()) for symbol in symbols)


def _cost(text: str) -> float:
    """Scores how implausible the decoded text is. Infinity means that the code page is certainly wrong."""
    words = _words(text)
    symbols = _misplaced_symbols(text)
    signs = len(_CURRENCY_SIGN.findall(text)[:_SAMPLES_MAX])
    wrong = symbols + sum(not _fits_any(word, _LANGUAGES) for word in words)
    wrong += len(_GARBLED_EURO.findall(text)[:_SAMPLES_MAX])
    if wrong > (len(words) + symbols + signs) * _WRONG_SHARE_MAX:
        return math.inf
    # Assume one main language, and penalize each word that does not fit it.
    foreign = {word: 1 if _fits_any(word, _WESTERN) else 1 + _UNCOMMON for word in words}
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
