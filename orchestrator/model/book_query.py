"""What a customer asks of the catalogue, and what the index responds."""

from collections.abc import Mapping
from enum import StrEnum

import msgspec

from orchestrator.model.facets import Facet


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


class Choice(msgspec.Struct, frozen=True):
    """A value of a facet. `count` books have it, and match the text and the other filters."""

    value: str
    count: int
    is_chosen: bool


class Counts(msgspec.Struct, frozen=True):
    # The chosen values of each facet, and then the most common others.
    choices: Mapping[Facet, list[Choice]]
    in_stock: int
    # Round price limits in cents, in ascending order, each with the number of books that cost at most that much.
    up_to: Mapping[int, int]
