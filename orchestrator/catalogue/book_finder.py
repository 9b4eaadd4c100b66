"""Resolves the id or name in a request to a book. docs/reference/api.md states the rules."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.catalogue.index.catalogue import Catalogue, CatalogueEntry
from orchestrator.clients.database import BlockingDatabase, Stock
from orchestrator.model.problems import BookAmbiguous, BookNotFound, ComponentUnavailable
from orchestrator.model.stages import RequestedItem
from utils.domain import spelling
from utils.domain.order import TITLE_LENGTH_MAX
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError

log = get_logger()

CANDIDATES_MAX: Final = 10
# How long a request waits for the cache to load or to catch up.
WAIT_S: Final = 3.0


class BookFinder:
    """Thread-safe. An exact id or title is resolved from the cache. Any other name is checked with the database."""

    def __init__(self, database: BlockingDatabase, follower: CatalogueFollower) -> None:
        self._database = database
        self._follower = follower

    def find(self, items: Sequence[RequestedItem]) -> list[CatalogueEntry | None]:
        """Returns the book for each item, or None for an unknown book. Each book has a price unless it was removed.

        Raises BookAmbiguous, ComponentUnavailable.
        """
        catalogue = self._catalogue(0)
        matches = [_exact(catalogue, item) for item in items]
        try:
            if not all(map(_is_certain, items, matches)):
                matches = self._match_in_database(catalogue, items)
            return [self._priced(_only(found, f"/items/{position}/name")) for position, found in enumerate(matches)]
        except ServiceError as error:
            log.warning("a book could not be looked up", error=error.message)
            raise ComponentUnavailable(
                "The database is not available; nothing was ordered. Please try again."
            ) from error

    def cached(self) -> Catalogue | None:
        """Returns the catalogue without waiting, or None while it is loading."""
        loaded = self._follower.loaded
        return loaded.catalogue if loaded else None

    def has_namesake(self, entry: CatalogueEntry) -> bool:
        """Returns whether the shop sells another book with the same title."""
        others = catalogue.with_title(entry.title, 2) if (catalogue := self.cached()) else []
        return any(other.key != entry.key and not other.removed for other in others)

    def stock(self, name: str) -> Stock:
        """Reads a book's stock linearizably, by id, title or key.

        Raises BookNotFound, BookAmbiguous, ComponentUnavailable.
        """
        if not name or spelling.line_problem(name, TITLE_LENGTH_MAX):
            raise BookNotFound("This is not a valid title.")
        matches = _with_id_or_title(cached, name) if (cached := self.cached()) else []
        if len(matches) > 1 and all(match.key != name for match in matches):
            # Raise BookAmbiguous now. Otherwise the code below would treat `name` as a database key, and could return
            # the stock of a book that once had this title but has been renamed.
            _only(matches, "")
        try:
            stock = self._database.stock(matches[0].key if len(matches) == 1 else name)
            if stock is None:
                catalogue = self._catalogue(self._database.details_version())
                if entry := _only(_with_id_or_title(catalogue, name), ""):
                    stock = self._database.stock(entry.key)
        except ServiceError as error:
            raise ComponentUnavailable("The database is not available. Please try again.") from error
        if stock is None:
            raise BookNotFound("There is no book with this title or id.")
        return stock

    def keys(self, book_ids: Sequence[str], titles: Sequence[str]) -> list[str]:
        """Returns each book's database key, using only the cache. An unknown id or title is returned unchanged."""
        if (catalogue := self.cached()) is None:
            if book_ids:
                raise ComponentUnavailable("The catalogue is still loading. Please try again.")
            return list(titles)
        found = [(book_id, catalogue.with_id(book_id)) for book_id in book_ids]
        items = [RequestedItem(title, 1) for title in titles]
        found += [(item.name, _exact(catalogue, item) or _loose(catalogue, item)) for item in items]
        return [entries[0].key if entries else given for given, entries in found]

    def _catalogue(self, details_version: int) -> Catalogue:
        loaded = self._follower.wait_until_loaded(details_version, timeout_s=WAIT_S)
        if loaded is None:
            raise ComponentUnavailable("The catalogue is still loading. Please try again.")
        return loaded.catalogue

    def _match_in_database(self, catalogue: Catalogue, items: Sequence[RequestedItem]) -> list[list[CatalogueEntry]]:
        """Matches items against the database's current data, so that newly added books are found too.

        Raises ServiceError, ComponentUnavailable.
        """
        try:
            catalogue = self._catalogue(self._database.details_version())
            return [_exact(catalogue, item) or self._uncached_key(item) or _loose(catalogue, item) for item in items]
        except ServiceError:
            # Fall back to the cache, so that the shop still accepts orders while the database has no primary.
            cached = [_exact(catalogue, item) or _loose(catalogue, item) for item in items]
            if all(cached):
                return cached
            raise

    def _uncached_key(self, item: RequestedItem) -> list[CatalogueEntry]:
        """Treats the item's name as a database key, and asks the database for the price stored under that key.

        The cache may not have such a book yet, because DETAILS_CHANGED is not updated when a book is added with only a
        price or stock.
        """
        price_cents = None if item.book_id else self._database.price_cents(item.name)
        return [] if price_cents is None else [CatalogueEntry(item.name, price_cents=price_cents)]

    def _priced(self, entry: CatalogueEntry | None) -> CatalogueEntry | None:
        if entry is None or entry.removed or entry.price_cents is not None:
            return entry
        if (price_cents := self._database.price_cents(entry.key)) is not None:
            return replace(entry, price_cents=price_cents)
        if entry.sample:
            # The database has not been seeded yet.
            raise ComponentUnavailable("The shop is not open yet; nothing was ordered. Please try again.")
        return None


def _exact(catalogue: Catalogue, item: RequestedItem) -> list[CatalogueEntry]:
    if item.book_id:
        return catalogue.with_id(item.book_id)
    return catalogue.with_title(item.name, CANDIDATES_MAX + 1) or catalogue.with_key(item.name)


def _is_certain(item: RequestedItem, matches: Sequence[CatalogueEntry]) -> bool:
    """A match on a book's former title cannot be trusted, because a new book may now have that title."""
    return bool(matches) and (bool(item.book_id) or matches[0].title in {item.name, ""})


def _loose(catalogue: Catalogue, item: RequestedItem) -> list[CatalogueEntry]:
    return [] if item.book_id else catalogue.with_spelling(item.name, CANDIDATES_MAX + 1)


def _with_id_or_title(catalogue: Catalogue, name: str) -> list[CatalogueEntry]:
    return catalogue.with_id(name) or catalogue.with_title(name, CANDIDATES_MAX + 1)


def _only(matches: Sequence[CatalogueEntry], field: str) -> CatalogueEntry | None:
    """Returns the first match, or None if there is none.

    Raises BookAmbiguous if several books match and at least one of them is still for sale.
    """
    candidates = [entry for entry in matches if not entry.removed]
    if len(matches) > 1 and candidates:
        books = [entry.book() for entry in candidates[:CANDIDATES_MAX]]
        raise BookAmbiguous(books, has_more=len(candidates) > len(books), field=field)
    return matches[0] if matches else None
