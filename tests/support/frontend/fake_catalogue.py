"""The real catalogue cache over books that a test sets, and a suggestions service with scripted responses."""

import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from flask import Flask
from flask.testing import FlaskClient

from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.catalogue_follower import Loaded
from orchestrator.catalogue.discovery import Discovery
from orchestrator.catalogue.index.catalogue import Catalogue
from orchestrator.clients.suggestions import FoundBooks, RecommendedBooks
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.storefront.pages import catalogue_pages
from utils.catalogue import CatalogueBook, load_catalogue
from utils.db_client.client import DatabaseEntry
from utils.db_client.keys import price_key, stock_key
from utils.domain.order import Book
from utils.settings.schema import ShopSettings

# A fixed number of books, so that adding sample books does not affect these tests.
BOOKS = load_catalogue()[:40]


@dataclass
class FakeCatalogue:
    """A test may change the fields at any time. Give `cache` and `discovery` to the pages."""

    catalogue: Sequence[CatalogueBook] = BOOKS
    # The stock of each key that has not got the book's initial stock.
    stock: dict[str, int] = field(default_factory=dict)
    settings: ShopSettings = field(default_factory=ShopSettings)
    # The keys of the books that are similar to each query. Any other query has none.
    found: dict[str, list[str]] = field(default_factory=dict)
    # The fake recommends the books with these keys for any basket, and leaves out those already in the basket.
    recommended: list[str] = field(default_factory=list)
    reason: str = "similar"
    # Any further books only fill the list.
    reasons_max: int = 20
    searches: list[str] = field(default_factory=list)
    baskets: list[list[str]] = field(default_factory=list)
    # If True, the suggestions service is down.
    guide_unavailable: bool = False
    # The service delays its response to each of these search queries until the test sets the query's event.
    held: dict[str, threading.Event] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.cache: CatalogueCache = _Cache(self)
        self.discovery: Discovery = _Discovery(self)

    def pages_client(self, shop_url: str = "") -> FlaskClient:
        """Returns a client of the lists and the book pages. The home page is at /home."""
        app = Flask(__name__)
        site = ShopSite(lambda: self.settings, shop_url)
        app.register_blueprint(catalogue_pages(site, self.cache, self.discovery))
        return app.test_client()


class _Cache(CatalogueCache):
    def __init__(self, fake: FakeCatalogue) -> None:
        self._fake = fake
        self._built: tuple[object, Catalogue] = None, Catalogue(())

    def _loaded(self) -> Loaded:
        books, stock = state = tuple(self._fake.catalogue), dict(self._fake.stock)
        built_from, catalogue = self._built
        if state != built_from:
            catalogue = Catalogue(books)
            for book in books:
                catalogue.apply(DatabaseEntry(price_key(book.key), book.price_cents, 1))
                catalogue.apply(DatabaseEntry(stock_key(book.key), stock.get(book.key, book.stock), 1))
            self._built = state, catalogue
        return Loaded(catalogue, time.monotonic(), 0, self._fake.settings)


class _Discovery(Discovery):
    def __init__(self, fake: FakeCatalogue) -> None:
        self._fake = fake

    def by_meaning(self, query: str, limit: int) -> FoundBooks:
        self._fake.searches.append(query)
        if query in self._fake.held:
            self._fake.held[query].wait(20)
        return FoundBooks(self._books(self._fake.found.get(query, []))[:limit], "semantic")

    def recommend(self, book_ids: Sequence[str], titles: Sequence[str], limits: Sequence[str]) -> RecommendedBooks:
        self._fake.baskets.append(list(book_ids))
        books = tuple(book for book in self._books(self._fake.recommended) if book.book_id not in book_ids)
        books = books[: int(limits[0])]
        return RecommendedBooks(books, "vectors", (self._fake.reason,) * min(len(books), self._fake.reasons_max))

    def _books(self, keys: list[str]) -> tuple[Book, ...]:
        if self._fake.guide_unavailable:
            raise ComponentUnavailable("Search and recommendations are temporarily unavailable.")
        books = {book.key: book.book for book in (*load_catalogue(), *self._fake.catalogue)}
        return tuple(books[key] for key in keys)
