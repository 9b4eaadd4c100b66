"""Caches prices and stock, so that a checkout does not wait for the database."""

import threading
import time
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from orchestrator.clients.database import BlockingDatabase, Snapshot, Stock
from orchestrator.model.problems import BookNotFound, ComponentUnavailable
from orchestrator.model.readiness import Component
from orchestrator.model.titles import Titles
from orchestrator.part import Part
from utils.catalogue import CatalogueBook
from utils.catalogue.details import BookDetails, catalogue_with
from utils.domain.order import TITLE_LENGTH_MAX
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError

log = get_logger()

REFRESH_INTERVAL_S: Final = 1.0
# The pause between refreshes is this multiple of the last refresh's duration, up to PAUSE_S_MAX. Refreshing ten
# thousand books takes 0.25 s of CPU time that orders need more.
PAUSE_FACTOR: Final = 10
PAUSE_S_MAX: Final = 5.0
_UNAVAILABLE = "The database is not available; nothing was ordered. Please try again."


class _Cached(msgspec.Struct, frozen=True):
    """The result of one refresh."""

    snapshot: Snapshot
    read_at: float
    # The books that have both a price and a stock entry, keyed by title, in catalogue order.
    books: dict[str, CatalogueBook]
    removed: frozenset[str]


class CatalogueCache:
    """Thread-safe: one background thread reads the database and replaces `_cached` atomically."""

    def __init__(self, database: BlockingDatabase, samples: tuple[CatalogueBook, ...], titles: Titles) -> None:
        """The cache updates `titles` whenever the catalogue changes."""
        self._database = database
        self._samples = samples
        self._titles = titles
        self._catalogue = samples
        self._details: Mapping[str, BookDetails] = {}
        self._cached: _Cached | None = None
        self._closing = threading.Event()
        self._refresher = threading.Thread(target=self._keep_refreshing, name="catalogue-cache", daemon=True)

    def start(self) -> None:
        self._refresher.start()

    def close(self) -> None:
        self._closing.set()
        self._refresher.join()

    def refresh(self) -> None:
        """Reloads the cache from the database. Raises ServiceError."""
        read_at = time.monotonic()
        snapshot = self._database.snapshot()
        if snapshot.details != self._details:
            self._details = snapshot.details
            self._catalogue = catalogue_with(self._samples, self._details)
            self._titles.replace(self._catalogue)
        for_sale = snapshot.prices_cents.keys() & snapshot.stock.keys()
        books = {book.title: book for book in self._catalogue if book.title in for_sale}
        removed = frozenset(title for title, details in self._details.items() if details.removed)
        self._cached = _Cached(snapshot, read_at, books, removed)

    def price_cents(self, title: str) -> int | None:
        """Returns None if the book is not for sale. Raises ComponentUnavailable.

        A cache miss falls back to a linearizable read. An unpriced sample book means the database is not seeded yet.
        """
        if self._cached is not None:
            if title in self._cached.removed:
                return None
            if (price := self._cached.snapshot.prices_cents.get(title)) is not None:
                return price
        try:
            price = self._database.price_cents(title)
        except ServiceError as error:
            log.warning("a price could not be read", title=title, error=error.message)
            raise ComponentUnavailable(_UNAVAILABLE) from error
        if price is None and any(title == sample.title for sample in self._samples):
            raise ComponentUnavailable("The shop is not open yet; nothing was ordered. Please try again.")
        return price

    def stock(self, title: str) -> Stock:
        """Bypasses the cache with a linearizable read. Raises BookNotFound, ComponentUnavailable."""
        if not title.isprintable() or not 0 < len(title) <= TITLE_LENGTH_MAX:
            raise BookNotFound("This is not a valid title.")
        try:
            stock = self._database.stock(title)
        except ServiceError as error:
            raise ComponentUnavailable("The database is not available. Please try again.") from error
        if stock is None:
            raise BookNotFound("There is no book with this title.")
        return stock

    def component(self) -> Component:
        """The cache is ready once every sample book that is still for sale has a price and a stock entry."""
        if self._cached is None:
            return Component(ready=False, detail="prices and stock have not been loaded yet")
        sold = {sample.title for sample in self._samples} - self._cached.removed
        loaded = len(sold & self._cached.books.keys())
        return Component(ready=loaded == len(sold), detail=f"{loaded} of {len(sold)} books have a price and a stock")

    def books(self, part: Part | None = None) -> dict[str, Any]:
        """Returns the response body of GET /books. Raises ComponentUnavailable before the first refresh."""
        cached = self._cached
        if cached is None:
            raise ComponentUnavailable("Prices and stock have not been loaded yet. Please try again.")
        snapshot, stale_ms = cached.snapshot, None
        if snapshot.stale_ms is not None:
            stale_ms = snapshot.stale_ms + round((time.monotonic() - cached.read_at) * 1_000)
        books = [
            {
                "bookId": book.book_id,
                "title": book.title,
                "author": book.author,
                "year": book.year,
                "subjects": book.subjects,
                "description": book.description,
                "priceCents": snapshot.prices_cents[book.title],
                "stock": snapshot.stock[book.title].stock,
                "version": snapshot.stock[book.title].version,
            }
            for book in (cached.books.values() if part is None else part.of(cached.books))
        ]
        body = {"books": books, "staleMs": stale_ms}
        return body if part is None else {**body, "total": len(cached.books)}

    def _keep_refreshing(self) -> None:
        failing = False
        while not self._closing.is_set():
            started_at = time.monotonic()
            try:
                self.refresh()
            except ServiceError as error:
                if not failing:
                    log.warning("prices and stock cannot be refreshed", error=error.message)
                failing = True
            else:
                if failing:
                    log.info("prices and stock are being refreshed again")
                failing = False
            took_s = time.monotonic() - started_at
            self._closing.wait(max(REFRESH_INTERVAL_S, min(PAUSE_S_MAX, took_s * PAUSE_FACTOR)))
