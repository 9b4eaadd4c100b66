"""The attributes by which customers filter books. They are free text, so spellings of one value share a key."""

import functools
import re
from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from babel import Locale
from babel.core import get_global

from orchestrator.catalogue.index.words import folded
from utils.catalogue import CatalogueBook
from utils.catalogue.authors import authors_of, natural_order
from utils.catalogue.works import is_one_off
from utils.domain import spelling
from utils.text.editions import english_term

# The key of the condition of a new book.
NEW: Final = "new"
# The usual formats and conditions that have several English names.
_SYNONYMS: Final = {
    "Softcover": "Paperback", "Hardback": "Hardcover", "As new": "Like new", "Used - Like New": "Like new",
    "Used - Very Good": "Very good", "Used - Good": "Good", "Used - Acceptable": "Acceptable",
}  # fmt: skip
# Languages are recognised by their codes, by their names in these languages, and by the native names below. Loading
# every language's own data from Babel would take too much memory.
_NAMING_LANGUAGES: Final = ("en", "de", "fr", "es")
_NATIVE_NAMES: Final = {
    "italiano": "it", "nederlands": "nl", "português": "pt", "polski": "pl", "svenska": "sv", "dansk": "da",
    "norsk": "no", "suomi": "fi", "eesti": "et", "čeština": "cs", "magyar": "hu", "català": "ca", "castellano": "es",
    "türkçe": "tr", "ελληνικά": "el", "русский": "ru", "українська": "uk", "日本語": "ja", "中文": "zh", "한국어": "ko",
}  # fmt: skip
_LANGUAGE_TAG: Final = re.compile(r"([a-z]{2,3})(?:[-_][a-z0-9]+)*")
_BETWEEN_LANGUAGES: Final = re.compile(r"[,;/]")
_PUNCTUATION: Final = re.compile(r"[\s.,:;'’()/_–—-]+")


class Facet(StrEnum):
    """Each value is also the name of the filter in a list's address."""

    SUBJECT = "subject"
    AUTHOR = "author"
    LANGUAGE = "language"
    FORMAT = "format"
    CONDITION = "condition"


def values_of(book: CatalogueBook) -> dict[Facet, Sequence[str]]:
    """Returns the book's values as the bookseller wrote them. A book without a condition is new."""
    return {
        Facet.SUBJECT: book.subjects,
        Facet.AUTHOR: authors_of(book.author),
        Facet.LANGUAGE: languages_of(book.language),
        Facet.FORMAT: (book.format,) if book.format else (),
        Facet.CONDITION: (book.condition or NEW,),
    }


@functools.lru_cache(maxsize=4_096)
def key_of(facet: Facet, value: str) -> str:
    """Returns what all spellings of the value have in common. The key of a recognised language is its code."""
    if facet is Facet.CONDITION and not is_one_off(value):
        return NEW
    if facet is Facet.LANGUAGE and (code := language_code(value)):
        return code
    if facet is Facet.AUTHOR:
        value = natural_order(value)
    elif facet in (Facet.FORMAT, Facet.CONDITION) and (term := english_term(facet, value)):
        value = _SYNONYMS.get(term, term)
    return "".join(filter(str.isprintable, _PUNCTUATION.sub("", folded(value)))) or value


def languages_of(text: str) -> list[str]:
    return list(filter(None, map(str.strip, _BETWEEN_LANGUAGES.split(text))))


def language_code(text: str) -> str:
    """Returns "de" for "German", "deutsch", "ger" or "de-AT", and "" for an unknown language."""
    if tag := _LANGUAGE_TAG.fullmatch(text.lower()):
        known = Locale("en").languages
        for code in (tag[1], str(get_global("language_aliases").get(tag[1], ""))):
            if code in known:
                return code
    return _language_codes().get(spelling.key(text), "")


@functools.cache
def _language_codes() -> dict[str, str]:
    names = [(name, code) for language in _NAMING_LANGUAGES for code, name in Locale(language).languages.items()]
    return {spelling.key(name): code.partition("_")[0] for name, code in (*_NATIVE_NAMES.items(), *reversed(names))}
