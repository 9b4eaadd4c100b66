"""Makes the list of suggestions from the candidates of one basket and the current stock."""

from collections.abc import Container, Iterable, Mapping, Sequence
from itertools import takewhile
from typing import NamedTuple

from suggestions.fillers import fillers
from suggestions.listings import Candidate, Listing, Listings
from suggestions.ranking import SuggestionReason, arranged
from suggestions.sales import WorkSales
from utils.catalogue import placeholders


class Taste(NamedTuple):
    """Holds the keys of the basket's books and of past purchases. Suggestions resemble these books but exclude them."""

    basket: frozenset[str]
    bought: frozenset[str] = frozenset()

    @property
    def keys(self) -> frozenset[str]:
        return self.basket | self.bought


class Picks(NamedTuple):
    """The related books, and those that follow them to fill the list. A weak match is related, but has no reason."""

    related: Mapping[Listing, SuggestionReason | None]
    fillers: Sequence[Listing]

    @property
    def books(self) -> list[Listing]:
        return [*self.related, *self.fillers]

    @property
    def reasons(self) -> tuple[SuggestionReason, ...]:
        """The reasons of the first books, up to the first one that has none."""
        return tuple(filter(None, takewhile(bool, self.related.values())))


class Shortlist:
    """The candidates for a taste. Discard it when the catalogue changes."""

    def __init__(
        self,
        taste: Taste,
        related: Mapping[Listing, SuggestionReason | None],
        unrelated: Sequence[Candidate],
        listings: Listings,
        sales: WorkSales,
    ) -> None:
        self._taste = taste
        self._related = related
        self._unrelated = unrelated
        self._listings = listings
        self._sales = sales
        # The latest picks, with their limit and the related books that were sold out then.
        self._picks = Picks({}, ())
        self._picked_for: tuple[int, list[str]] | None = None

    def sold_out_books(self, sold_out: Container[str]) -> list[str]:
        """Returns the keys of the related books that are sold out."""
        return [book.key for book in self._related if book.key in sold_out]

    def picks(self, limit: int, sold_out: Container[str]) -> Picks:
        """Returns at most `limit` books. It chooses them again only if the stock requires that."""
        wanted = limit, self.sold_out_books(sold_out)
        if wanted != self._picked_for or any(book.key in sold_out for book in self._picks.fillers):
            self._picks, self._picked_for = self._pick(limit, sold_out), wanted
        return self._picks

    def _pick(self, limit: int, sold_out: Container[str]) -> Picks:
        keys = self._taste.keys
        basket = self._listings.of(self._taste.basket)
        owned = [*basket, *self._listings.of(self._taste.bought)]
        hidden = frozenset() if any(book.book in placeholders() for book in basket) else placeholders()

        def eligible(books: Iterable[Listing]) -> Iterable[Listing]:
            return (book for book in books if book.key not in keys and book.book not in hidden)

        related = {book: self._related[book] for book in arranged(eligible(self._related), owned, sold_out, limit)}
        if len(related) == limit:
            return Picks(related, ())
        others = fillers(
            self._unrelated, basket=basket, owned=owned, listings=self._listings, sales=self._sales, sold_out=sold_out
        )
        return Picks(related, arranged(eligible(others), [*owned, *related], sold_out, limit - len(related)))
