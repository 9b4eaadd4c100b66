"""Serves the catalogue and the shop's settings from memory, so that browsing never waits for the database."""

import time
from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec

from orchestrator.catalogue import book_finder
from orchestrator.catalogue.catalogue_follower import CatalogueFollower, Loaded
from orchestrator.catalogue.index.book_query import BookQuery, Results, Sort
from orchestrator.catalogue.index.catalogue import CatalogueEntry
from orchestrator.catalogue.part import LIMIT_MAX, Part
from orchestrator.model.problems import BookNotFound, ComponentUnavailable
from orchestrator.model.readiness import Component
from utils.catalogue.attributes import PUBLIC_FIELDS
from utils.settings.schema import ShopSettings

_LOADING: Final = "prices and stock have not been loaded yet"
_NO_SAMPLES: Final = "the database has no sample books; a shop that was created without them needs SAMPLE_BOOKS=off"
_UNREADABLE: Final = "the shop's settings cannot be read"

# Each book is an entry of GET /books.
Listing = Results[dict[str, Any]]


class CatalogueCache:
    """Thread-safe. Until the catalogue has been loaded, the methods that return books raise ComponentUnavailable."""

    def __init__(self, follower: CatalogueFollower) -> None:
        self._follower = follower

    def component(self) -> Component:
        """Reports the cache's readiness.

        The cache is ready once it has loaded current data, and every sample book that is for sale has a price and a
        stock level.
        """
        loaded = self._follower.loaded
        if loaded is None or loaded.fresh_at is None:
            return Component(ready=False, detail=_LOADING)
        if loaded.settings is None:
            return Component(ready=False, detail=_UNREADABLE)
        sold = [sample for sample in loaded.catalogue.samples() if not sample.removed]
        listed = sum(sample.is_listed for sample in sold)
        if sold and not listed:
            return Component(ready=False, detail=_NO_SAMPLES)
        return Component(ready=listed == len(sold), detail=f"{listed} of {len(sold)} books have a price and a stock")

    def settings(self) -> ShopSettings:
        """Waits briefly for the cache to load. Raises ComponentUnavailable, and never falls back to the defaults."""
        return self.versioned_settings()[0]

    def versioned_settings(self) -> tuple[ShopSettings, int]:
        if (loaded := self._follower.wait_until_loaded(0, timeout_s=book_finder.WAIT_S)) is None:
            raise ComponentUnavailable("The catalogue is still loading. Please try again.")
        return _settings(loaded), loaded.settings_version

    def known_settings(self, wait_s: float = 0.0) -> ShopSettings | None:
        """Returns None instead of raising. A replica that cannot confirm its data may predate the settings."""
        loaded = self._follower.wait_until_loaded(0, timeout_s=wait_s) if wait_s else self._follower.loaded
        return loaded.settings if loaded and loaded.fresh_at is not None else None

    def shop_url(self) -> str:
        """Returns the storefront's address without waiting, or "" if it is not known."""
        settings = self.known_settings()
        return settings.url if settings else ""

    def listed_settings(self) -> ShopSettings:
        """Returns the settings that go with the listed books, without waiting. They may be as stale as the books."""
        return _settings(self._loaded())

    def books(self, part: Part) -> dict[str, Any]:
        """Returns the response body of GET /books with parameters."""
        loaded = self._loaded()
        catalogue = loaded.catalogue
        if part.ids:
            entries = catalogue.with_id(*part.ids)
        elif part.keys:
            entries = [entry for key in part.keys for entry in catalogue.with_key(key)]
        elif part.titles:
            share = LIMIT_MAX // len(part.titles)
            entries = [entry for title in part.titles for entry in catalogue.with_title(title, share)]
        else:
            entries = catalogue.page(part.offset, part.limit)
        books = [_listed(entry) for entry in entries if entry.is_listed]
        currency = _settings(loaded).currency
        return {"books": books, "currency": currency, "staleMs": _stale_ms(loaded), "total": catalogue.count()}

    def all_books(self) -> Iterator[bytes]:
        """Returns the response body of GET /books without parameters. Each piece of JSON is built on demand."""
        loaded = self._loaded()
        return _encoded_listing(loaded, _settings(loaded).currency)

    def book(self, book_id: str) -> dict[str, Any]:
        """Returns the response body of GET /books/<id>. Raises BookNotFound unless the book is for sale."""
        catalogue = self._loaded().catalogue
        for entry in catalogue.with_id(book_id):
            if entry.is_listed:
                return {**_listed(entry), "editions": [_listed(other) for other in catalogue.editions(entry)]}
        raise BookNotFound("We do not sell a book with this id.")

    def search(self, query: BookQuery, part: range, candidates: Sequence[str] = ()) -> Listing:
        """Returns a `part` of a list of the storefront. See `Catalogue.search`."""
        return self._loaded().catalogue.search(query, part, candidates=candidates, with_counts=True).map(_listed)

    def in_stock(self, book_ids: Sequence[str]) -> list[dict[str, Any]]:
        entries = self._loaded().catalogue.with_id(*book_ids)
        return [_listed(entry) for entry in entries if entry.is_listed and entry.stock > 0]

    def book_ids(self, offset: int, limit: int) -> tuple[list[str], int]:
        """Returns the ids in a range of the books that the storefront's lists have, and the number of those books."""
        found = self._loaded().catalogue.search(BookQuery(sort=Sort.TITLE), range(offset, offset + limit))
        return [entry.book_id for entry in found.books], found.total

    def _loaded(self) -> Loaded:
        if (loaded := self._follower.loaded) is None:
            raise ComponentUnavailable(f"{_LOADING.capitalize()}. Please try again.")
        return loaded


def _settings(loaded: Loaded) -> ShopSettings:
    if loaded.settings is None:
        raise ComponentUnavailable(f"{_UNREADABLE.capitalize()}. Please try again later.")
    return loaded.settings


def _encoded_listing(loaded: Loaded, currency: str) -> Iterator[bytes]:
    yield b'{"books":['
    for number, page in enumerate(loaded.catalogue.pages(LIMIT_MAX)):
        yield (b"," if number else b"") + msgspec.json.encode([_listed(entry) for entry in page])[1:-1]
    yield b"]," + msgspec.json.encode({"currency": currency, "staleMs": _stale_ms(loaded)})[1:]


def _stale_ms(loaded: Loaded) -> int | None:
    return None if loaded.fresh_at is None else round((time.monotonic() - loaded.fresh_at) * 1_000)


def _listed(entry: CatalogueEntry) -> dict[str, Any]:
    """Follows the OpenAPI schema ShelfBook."""
    book = entry.book()
    return {
        "bookId": book.book_id,
        **{name: getattr(book, name) for name in PUBLIC_FIELDS},
        "cover": f"/covers/{book.cover}.webp" if book.cover else "",
        "priceCents": entry.price_cents,
        "stock": entry.stock,
        "version": entry.stock_version,
    }
