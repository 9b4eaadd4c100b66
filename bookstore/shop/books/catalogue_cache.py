"""Keeps the catalogue in memory for a long-running program, so that a page or a scan does not read every book.

The cache is never stale: each use asks the database for its revision, and applies the changes up to that revision. If
the database is unavailable, the use raises UnavailableError, and the next one resumes. `utils.db_client.watch` lists
what happens when a node is slow or the cache has fallen far behind.
"""

import contextlib
import threading
import time
import weakref
from collections.abc import Iterator
from typing import Final

from bookstore.connection import TIMEOUT_S
from bookstore.shop import storage
from bookstore.shop.book_lists import names
from bookstore.shop.books import lookup
from bookstore.shop.books.listings import Row, SortedBooks
from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from bookstore.shop.shop_book import ShopBook
from utils.db_client import keys
from utils.db_client.watch import Watcher


class OwnerCatalogueCache:
    """Use it only inside `current`."""

    def __init__(self, shop: Shop) -> None:
        self.lock = threading.Lock()
        self._watcher = Watcher(shop.database, storage.BOOK_PREFIXES)
        self._start_over()

    def _start_over(self) -> None:
        self.entries = storage.BookEntries()
        self.listings = SortedBooks()
        self._rows_by_key: dict[str, Row] = {}
        self._books_by_id: dict[str, ShopBook] = {}
        # Several books can share an ISBN. An SKU is in the form of `names.sku_key`.
        self._keys_by_code: dict[str, tuple[str, ...]] = {}
        self._changed: set[str] = set()
        self._built_with: tuple[str, bool] | None = None

    def books(self) -> list[ShopBook]:
        return [book for _, _, book in self._rows_by_key.values()]

    def with_id(self, book_id: str) -> ShopBook | None:
        return self._books_by_id.get(book_id)

    def with_codes(self, *codes: str) -> list[ShopBook]:
        """Returns the books that have one of these ISBNs or SKUs."""
        keys = {key for code in codes for key in self._keys_by_code.get(names.sku_key(code), ())}
        return [self._rows_by_key[key][2] for key in keys]

    def has_namesake(self, book: ShopBook) -> bool:
        """Returns whether the shop sells another book with the same title."""
        return any(it.key != book.key and it.title == book.title for it in self.listings.with_title_like(book))

    def catch_up(self, shop: Shop, revision: int, currency: str) -> None:
        deadline = time.monotonic() + storage.READ_ALL_TIMEOUT_S
        # A replica may lag, but the watcher asks the nodes in turn, so it soon reaches the primary.
        while self._read_changes(shop) < revision:
            if time.monotonic() > deadline:
                raise UnavailableError("the database did not report its latest changes in time")
        shared = (currency, self.entries.has_samples())
        if shared != self._built_with:
            self._built_with, self._changed = shared, set(self.entries.prices)
        while self._changed:
            if book := self.entries.book(self._changed.pop(), currency=currency, has_samples=shared[1]):
                self._put(book)

    def _read_changes(self, shop: Shop) -> int:
        # Decode each page on this thread, because the event loop also carries every other call of the connection.
        pages = self._watcher.changes()
        while (page := shop.run(anext, pages, None)) is not None:
            if page.starts_over:
                self._start_over()
            self._changed.update(map(self.entries.put, page.entries))
        return self._watcher.revision

    def _put(self, book: ShopBook) -> None:
        if old := self._rows_by_key.get(book.key):
            self.listings.remove(old)
            del self._books_by_id[old[2].book_id]
            for code in _codes(old[2]):
                self._keys_by_code[code] = tuple(key for key in self._keys_by_code[code] if key != book.key)
        row = self._rows_by_key[book.key] = (lookup.search_text(book), book.key, book)
        self._books_by_id[book.book_id] = book
        for code in _codes(book):
            self._keys_by_code[code] = (*self._keys_by_code.get(code, ()), book.key)
        self.listings.add(row)


def _codes(book: ShopBook) -> set[str]:
    return {book.details.isbn, names.sku_key(book.details.sku)} - {""}


_caches: Final[weakref.WeakKeyDictionary[Shop, OwnerCatalogueCache]] = weakref.WeakKeyDictionary()


@contextlib.contextmanager
def current(shop: Shop, settings: storage.StoredSettings | None = None) -> Iterator[OwnerCatalogueCache]:
    """Yields the shop's cache, locked and up to date. The first use reads every book."""
    # These calls come before the lock, so that threads do not wait in line for a database that is down.
    currency = (settings or storage.read_stored_settings(shop)).settings.currency
    revision = shop.run(shop.database.read_revision, timeout_s=TIMEOUT_S)
    cache = _caches.get(shop) or _caches.setdefault(shop, OwnerCatalogueCache(shop))
    if not cache.lock.acquire(timeout=storage.READ_ALL_TIMEOUT_S):
        raise UnavailableError("the catalogue is still being read")
    try:
        cache.catch_up(shop, revision, currency)
        yield cache
    finally:
        cache.lock.release()


def read_inventory(shop: Shop) -> storage.Inventory:
    """Uses the cache if the shop has one. A single command is faster without building it."""
    if shop not in _caches:
        return storage.read_inventory(shop)
    # As in `storage.read_inventory`, each version is read before the data that it guards.
    settings, identities = storage.read_stored_settings(shop), storage.read_entry(shop, keys.BOOK_IDENTITIES)
    with current(shop, settings) as cache:
        return cache.entries.inventory(cache.books(), settings, identities)


def cached_book(shop: Shop, book_id: str) -> ShopBook | None:
    """Returns None if no book has this id, or if the shop has no cache."""
    if shop not in _caches:
        return None
    with current(shop) as cache:
        return cache.with_id(book_id)
