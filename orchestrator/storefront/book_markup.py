"""Describes a book for its page, as schema.org data and as display texts.

The texts are in the current language. Each `book` argument is an entry of GET /books.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from orchestrator.api.responses import non_empty
from orchestrator.catalogue.index.facets import language_code, languages_of
from utils.catalogue.attributes import ATTRIBUTES, TEXT_FIELDS
from utils.catalogue.authors import authors_of
from utils.catalogue.works import is_one_off
from utils.domain.money import format_cents
from utils.i18n.translation import N_, _, names_locale
from utils.settings.schema import ShopSettings
from utils.text.editions import edition_text, english_term, term_text
from utils.text.money_text import display_amount

Entry = Mapping[str, Any]

SUMMARY_LENGTH_MAX: Final = 200
_SCHEMA: Final = "https://schema.org/"
# A book's format is free text. The first pattern that matches it determines the schema.org BookFormatType.
_FORMATS: Final = (
    (r"audio", "AudiobookFormat"),
    (r"\be-?book|\bepub|\bkindle", "EBook"),
    (r"hard ?(cover|back)", "Hardcover"),
    (r"paper ?back|soft ?(cover|back)", "Paperback"),
)
# The page lists these attributes in this order. Title, author, subjects and description have places of their own.
_LISTED: Final = tuple(dict.fromkeys(("format", "condition", "publisher", "year", *TEXT_FIELDS, "isbn")))
# An attribute without an entry here has its English label.
_LABELS: Final = {
    "format": N_("Format"),
    "condition": N_("Condition"),
    "publisher": N_("Publisher"),
    "year": N_("Published"),
    "language": N_("Language"),
}


def product(book: Entry, origin: str, currency: str) -> dict[str, Any]:
    """Returns the book's JSON-LD. Unknown attributes are left out."""
    url = f"{origin}/book/{book['bookId']}"
    condition = book["condition"]
    offer = {
        "@type": "Offer",
        "url": url,
        "price": format_cents(book["priceCents"], currency),
        "priceCurrency": currency,
        "availability": _SCHEMA + ("InStock" if book["stock"] > 0 else "OutOfStock"),
        "itemCondition": condition and _SCHEMA + ("UsedCondition" if is_one_off(condition) else "NewCondition"),
    }
    fields = {
        "@context": _SCHEMA,
        "@type": ["Book", "Product"],
        "name": book["title"],
        "url": url,
        "image": origin + (book["cover"] or f"/covers/generated/{book['bookId']}.png"),
        "description": book["description"],
        "author": _one_or_all([{"@type": "Person", "name": name} for name in authors_of(book["author"])]),
        "publisher": book["publisher"] and {"@type": "Organization", "name": book["publisher"]},
        "datePublished": book["year"] > 0 and f"{book['year']:04d}",
        "inLanguage": _one_or_all(list(filter(None, map(language_code, languages_of(book["language"]))))),
        "isbn": book["isbn"],
        "gtin13": book["isbn"],
        "bookFormat": _schema_format(book["format"]),
        "genre": list(book["subjects"]),
        "offers": non_empty(**offer),
    }
    return non_empty(**fields)


def _schema_format(text: str) -> str:
    text = english_term("format", text) or text
    return next((_SCHEMA + term for pattern, term in _FORMATS if re.search(pattern, text, re.IGNORECASE)), "")


def _one_or_all(values: Sequence[object]) -> object:
    return values[0] if len(values) == 1 else values


def _year(year: int) -> str:
    return _("%(year)s BC", year=-year) if year < 0 else str(year or "")


def language_name(text: str) -> str:
    """Returns the text itself if it names no known language."""
    return str(names_locale().languages.get(language_code(text), text))


def _languages(text: str) -> str:
    return ", ".join(map(language_name, languages_of(text)))


def _edition(book: Entry) -> str:
    return edition_text(book["format"], book["condition"])


def _name(book: Entry) -> str:
    """Returns the title and the edition, for the label of a link or a button."""
    return f"{book['title']} ({edition})" if (edition := _edition(book)) else str(book["title"])


def _attributes(book: Entry) -> list[tuple[str, str]]:
    """Returns the label and the text of each listed attribute that is public and known."""
    texts: dict[str, Callable[[Any], str]] = {
        "format": term_text,
        "condition": term_text,
        "year": _year,
        "language": _languages,
    }
    return [
        (_(_LABELS[name]) if name in _LABELS else ATTRIBUTES[name].label, texts.get(name, str)(book[name]))
        for name in _LISTED
        if book.get(name)
    ]


def _summary(book: Entry, shop: ShopSettings) -> str:
    """Returns the text of a link preview. The text starts with the price, because few previews read price metadata."""
    price = display_amount(book["priceCents"], shop.currency, shop.locale)
    parts = (price, book["author"], _edition(book), book["description"])
    text = " ".join(" · ".join(filter(None, parts)).split())
    return text if len(text) <= SUMMARY_LENGTH_MAX else text[: SUMMARY_LENGTH_MAX - 1].rstrip() + "…"


FILTERS: Final[Mapping[str, Callable[..., object]]] = {
    "year": _year,
    "edition": _edition,
    "book_name": _name,
    "authors": authors_of,
    "languages": _languages,
    "attributes": _attributes,
    "summary": _summary,
}
