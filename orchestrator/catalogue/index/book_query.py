"""What a customer asks of the catalogue, and what the index responds."""

from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Generic, TypeVar

import msgspec

from orchestrator.catalogue.index.facets import Facet

_Book = TypeVar("_Book")
_Other = TypeVar("_Other")


class Sort(StrEnum):
    RELEVANCE = "relevance"
    TITLE = "title"
    CHEAPEST = "price"
    DEAREST = "price-desc"
    # By the year of publication.
    NEWEST = "newest"


class BookQuery(msgspec.Struct, frozen=True, kw_only=True):
    text: str = ""
    # A book must have one of the chosen values of each facet.
    chosen: tuple[tuple[Facet, str], ...] = ()
    min_cents: int | None = None
    max_cents: int | None = None
    in_stock: bool = False
    sort: Sort = Sort.RELEVANCE

    @property
    def is_filtered(self) -> bool:
        return bool(self.chosen) or self.in_stock or self.min_cents is not None or self.max_cents is not None


class FacetChoice(msgspec.Struct, frozen=True):
    """A value of a facet. `count` books have it, and match the text and the other filters."""

    value: str
    count: int
    is_chosen: bool


class FacetCounts(msgspec.Struct, frozen=True):
    # The chosen values of each facet, and then the most common others.
    choices: Mapping[Facet, list[FacetChoice]]
    in_stock: int
    # Round price limits in cents, in ascending order, each with the number of books that cost at most that much.
    up_to: Mapping[int, int]


class Results(msgspec.Struct, Generic[_Book], frozen=True):
    """A range of the books that match a query."""

    books: list[_Book]
    total: int
    # The text that was searched for instead of a misspelt one, or "".
    corrected: str
    # Empty unless counts were requested.
    counts: FacetCounts
    # The candidates that pass the filters but do not match the text, in their given order.
    others: list[_Book]

    def map(self, convert: Callable[[_Book], _Other]) -> "Results[_Other]":
        books, others = list(map(convert, self.books)), list(map(convert, self.others))
        return Results(books, self.total, self.corrected, self.counts, others)
