"""Works out what one heading means, such as "Qty (received)" or "Einkaufspreis"."""

import enum
import functools
import re
from typing import Final

import msgspec

from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency
from bookstore.shop.book_lists.layouts import DATA, listed, name_key
from utils.catalogue.attributes import ATTRIBUTES
from utils.domain import spelling

_BRACKETED: Final = re.compile(r"[(\[].*?[)\]]")
# Matches the gap in "unitPrice", but not in the abbreviation "MwSt".
_CAMEL_CASE: Final = re.compile(r"(?<=[a-z]{3})(?=[A-Z])")
_TAX_RATE: Final = re.compile(r"\d+([.,]\d+)? ?%")
_WORD: Final = re.compile(r"[^\W_]+|[%+]")
# German and Estonian join a qualifier to the name, as in "Nettopreis" and "omahind".
_COMPOUND: Final = re.compile(r"(?<=\w{3})(?=(?:preis|hind|menge|bestand|kogus)\b)")
_ISBN_LENGTH: Final = re.compile(r"1[034]|#")
_CENTS: Final = "cents, cent, centimes, senti, sentides"


class Fit(enum.IntEnum):
    """How well a heading matches its role. Each field is read from the best-matching columns."""

    EXACT = enum.auto()
    FALLBACK = enum.auto()
    # The heading has an unknown qualifier, so the column may or may not hold the field.
    UNCLEAR = enum.auto()
    # The column holds a related value, such as a cost price or a price in another currency.
    OTHER = enum.auto()


class Meaning(msgspec.Struct, frozen=True):
    """The meaning of a heading. If several headings have the same role, `rank` gives their order of preference."""

    role: str
    fit: Fit = Fit.EXACT
    rank: int = 0


_NAMES: Final = {name: attribute.headers for name, attribute in ATTRIBUTES.items()} | dict(DATA.names)
_MEANINGS: Final = {
    name_key(name): Meaning(role, fit, rank)
    for fit, table in ((Fit.EXACT, _NAMES), (Fit.FALLBACK, DATA.fallback_names), (Fit.UNCLEAR, DATA.unclear_names))
    for role, names in table.items()
    for rank, name in enumerate(listed(names))
}


def meaning_of(heading: str) -> Meaning | None:
    """Returns None if the heading is not about a book's fields."""
    meaning = _meaning_of(heading, shop_currency().code)
    # A heading such as "In stock?" asks for a yes or a no, not for a quantity.
    is_question = meaning and meaning.role == "copies" and meaning.fit < Fit.UNCLEAR and heading.endswith("?")
    return Meaning("in_stock") if is_question else meaning


@functools.lru_cache(maxsize=4096)
def _meaning_of(heading: str, _currency: str) -> Meaning | None:
    """The meaning depends on the shop's currency, so that is part of the cache key."""
    exact = _MEANINGS.get(name_key(heading).rstrip("?"))
    base = exact or _MEANINGS.get(name_key(_BRACKETED.sub("", heading).strip()).rstrip("?"))
    if base and base.role not in (*DATA.qualifiers, "received"):
        return (
            base if exact else Meaning(base.role, Fit.FALLBACK if base.role == "title" else base.fit, base.rank + 100)
        )
    if exact and not re.search(r"[%+]", heading) and not foreign_currency(heading):
        return exact
    words = words_of(heading)
    for role, qualifiers in DATA.qualifiers.items():
        if (base and base.role == role) or has_phrase(words, qualifiers.stems):
            return _qualified(role, heading)
    return Meaning("copies", Fit.UNCLEAR) if base else None


def is_in_cents(heading: str) -> bool:
    return has_phrase(words_of(heading), _CENTS)


def is_certain(heading: str) -> bool:
    """Returns whether the heading says that its column holds the stock or the selling price."""
    return has_phrase(words_of(heading), DATA.documents.certain)


def names_own_number(heading: str) -> bool:
    """Returns False if ISBNs under this heading may be those of other books. An empty heading suggests no other."""
    words = words_of(_ISBN_LENGTH.sub(" ", heading))
    return name_key(heading) in _MEANINGS or not _pattern(DATA.own_number).sub("", words).strip()


def words_of(text: str) -> str:
    """Returns the text as lower-case words without accents, separated by single spaces."""
    text = spelling.without_accents(_CAMEL_CASE.sub(" ", text))
    return " ".join(_WORD.findall(text.casefold().replace("#", " number ")))


def has_phrase(words: str, phrases: str) -> bool:
    """Returns whether the words contain one of the comma-separated phrases. The words must come from `words_of`."""
    return _pattern(phrases).search(f"{words} | {_COMPOUND.sub(' ', words)}") is not None


def phrases_in(words: str, phrases: str) -> list[str]:
    """Returns those of the comma-separated phrases that the words contain. The words must come from `words_of`."""
    return _pattern(phrases).findall(words)


@functools.cache
def _pattern(phrases: str) -> re.Pattern[str]:
    longest_first = sorted(listed(phrases), key=len, reverse=True)
    return re.compile(rf"\b(?:{'|'.join(longest_first) or '(?!)'})\b")


def _qualified(role: str, heading: str) -> Meaning | None:
    qualifiers = DATA.qualifiers[role]
    words = words_of(shop_currency().pattern.sub(" ", _TAX_RATE.sub(" ", _CAMEL_CASE.sub(" ", heading))))
    if role == "price" and has_phrase(words, "currency"):
        return None if has_phrase(words, qualifiers.other) else Meaning("currency")
    if has_phrase(words, qualifiers.unrelated):
        return None
    if has_phrase(words, qualifiers.other) or (role == "price" and currency_of(heading)):
        return Meaning(role, Fit.OTHER)
    harmless = f"{qualifiers.neutral}, {qualifiers.received}, {_CENTS if role == 'price' else ''}"
    for spelled in (words, _COMPOUND.sub(" ", words)):
        rest = _pattern(harmless).sub("", spelled).strip()
        known = _MEANINGS.get(name_key(rest)) if rest.replace(" ", "").isalnum() else None
        if not rest or (known and known.role == role):
            return Meaning("received") if has_phrase(words, qualifiers.received) else known or Meaning(role)
    return Meaning(role, Fit.UNCLEAR)


def currency_of(heading: str) -> str:
    """Returns the foreign currency that the heading names, or ""."""
    if shop_currency().decimals != 2 and is_in_cents(heading):
        return "cents"
    return foreign_currency(_CAMEL_CASE.sub(" ", heading))
