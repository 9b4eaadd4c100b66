"""Reads and writes the address of a list of books, such as /?q=sea&format=Paperback&sort=price&page=2."""

import contextlib
from typing import Any, Final, Self
from urllib.parse import urlencode

import msgspec
from msgspec.structs import replace
from werkzeug.datastructures import MultiDict

from orchestrator.catalogue.discovery import QUERY_LENGTH_MAX
from orchestrator.catalogue.index.book_query import BookQuery, Sort
from orchestrator.catalogue.index.facets import Facet, key_of
from utils.domain import spelling
from utils.domain.money import format_cents
from utils.text.money_text import parse_amount

# Further values are ignored, because each takes a scan of the index and is repeated in every link of the page.
CHOSEN_MAX: Final = 20
_PAGE_DIGITS_MAX: Final = 9


class ListAddress(msgspec.Struct, frozen=True):
    query: BookQuery
    currency: str
    # The first page is 1.
    page: int = 1
    # Whether a price limit was ignored because it is no amount. The customer typed it, so the page says so.
    has_bad_price: bool = False

    @classmethod
    def parse(cls, parameters: "MultiDict[str, str]", currency: str) -> Self:
        """Ignores unknown parameters and bad values, because a list is more useful to a customer than an error."""
        chosen = {
            (facet, key_of(facet, value)): (facet, value)
            for facet in Facet
            for value in filter(None, map(_line, parameters.getlist(facet)))
        }
        typed = [parameters.get(name, "").strip() for name in ("min", "max")]
        low, high = (_cents(text, currency) for text in typed)
        has_bad_price = any(text and cents is None for text, cents in zip(typed, (low, high), strict=True))
        if low is not None and high is not None and low > high:
            low, high = high, low
        query = BookQuery(
            text=_line(parameters.get("q", "")),
            chosen=tuple(chosen.values())[:CHOSEN_MAX],
            min_cents=low,
            max_cents=high,
            in_stock=parameters.get("stock") == "1",
            sort=next((sort for sort in Sort if sort == parameters.get("sort")), Sort.RELEVANCE),
        )
        page = parameters.get("page", "")
        is_page = page.isascii() and page.isdigit() and len(page) <= _PAGE_DIGITS_MAX
        return cls(query, currency, max(1, int(page)) if is_page else 1, has_bad_price)

    @property
    def is_home(self) -> bool:
        return self.query == BookQuery() and self.page == 1

    @property
    def parameters(self) -> list[tuple[str, str]]:
        """Leaves out default values."""
        query = self.query
        low, high = (
            "" if cents is None else format_cents(cents, self.currency) for cents in (query.min_cents, query.max_cents)
        )
        parameters = [
            ("q", query.text),
            *((facet.value, value) for facet, value in query.chosen),
            ("min", low),
            ("max", high),
            ("stock", "1" if query.in_stock else ""),
            ("sort", "" if query.sort is Sort.RELEVANCE else query.sort.value),
            ("page", str(self.page) if self.page > 1 else ""),
        ]
        return [(name, value) for name, value in parameters if value]

    @property
    def path(self) -> str:
        return f"/?{urlencode(self.parameters)}".removesuffix("?")

    def on_page(self, page: int) -> Self:
        return replace(self, page=page)

    def changed(self, **changes: Any) -> Self:
        """Changes fields of the query, and returns to the first page."""
        return replace(self, query=replace(self.query, **changes), page=1)

    def toggled(self, facet: Facet, value: str) -> Self:
        """Chooses the value, or removes it if it is chosen in any spelling."""
        chosen, key = self.query.chosen, key_of(facet, value)
        others = tuple(pair for pair in chosen if (pair[0], key_of(*pair)) != (facet, key))
        return self.changed(chosen=(*chosen, (facet, value)) if others == chosen else others)

    def unfiltered(self) -> Self:
        return self.changed(chosen=(), min_cents=None, max_cents=None, in_stock=False)


def _line(text: str) -> str:
    """Replaces control characters with spaces. Joiners stay, because they are part of a word."""
    letters = spelling.line(text[:QUERY_LENGTH_MAX])
    words = "".join(" " if spelling.line_problem(letter, 1) else letter for letter in letters).split()
    return " ".join(words)[:QUERY_LENGTH_MAX]


def _cents(text: str, currency: str) -> int | None:
    with contextlib.suppress(ValueError):
        return parse_amount(text, currency)
    return None
