"""Reads only the books that some names could mean, so that an operation on one book does not read the catalogue.

The database's index compares names more loosely than `lookup` and `matching` do. Their rules thus give the same result
for these books as for all books.
"""

from collections.abc import Iterable

from bookstore.shop import storage
from bookstore.shop.book_lists.names import sku_key
from bookstore.shop.books import catalogue_cache, lookup
from bookstore.shop.connection import Shop
from bookstore.shop.shop_book import ShopBook
from utils.db_client import keys
from utils.domain import spelling


def read_for_name(shop: Shop, name: str, *, sku: str = "") -> storage.Inventory:
    """Returns the books that `lookup.find_book` needs for `name`, and those with this `sku`."""
    name = spelling.line(name)
    names = (name, sku_key(name), lookup.isbn_in(name) or "", sku_key(sku))
    inventory = read_named(shop, names)
    if not name or not inventory.unread_max or lookup.exact_matches(inventory.books, name):
        return inventory
    return read_named(shop, names, title_part=name)


def read_for_words(shop: Shop, query: str, *, removed: bool) -> tuple[list[ShopBook], int]:
    """Returns at least the books that `lookup.search` finds, and the number of all books.

    Both are of the removed books, or else of those on sale.
    """
    words = lookup.search_words(query)
    found = shop.run(shop.database.find_book_keys, words=words, timeout_s=storage.READ_ALL_TIMEOUT_S) if words else None
    if found is None:
        books = [book for book in catalogue_cache.read_inventory(shop).books if book.details.removed == removed]
        return books, len(books)

    entries = storage.read_books(shop, found.book_keys)
    candidates = entries.books(currency=storage.read_settings(shop).currency, has_samples=found.has_samples)
    books = [book for book in candidates if book.details.removed == removed]
    return books, found.counts.removed if removed else found.counts.on_sale


def read_named(
    shop: Shop, names: Iterable[str], *, title_part: str = "", free_keys: Iterable[str] = ()
) -> storage.Inventory:
    """Returns at least the books with one of these ids, SKUs, ISBNs or titles, or with `title_part` in their title.

    An SKU must be in the form of `sku_key`. The result also shows which `free_keys` are available for new books.
    """
    # As in `storage.read_inventory`, each version is read before the data that it guards.
    settings, identities = storage.read_stored_settings(shop), storage.read_entry(shop, keys.BOOK_IDENTITIES)
    found = shop.run(shop.database.find_book_keys, set(names) - {""}, title_part, timeout_s=storage.READ_ALL_TIMEOUT_S)
    if found is None:
        return catalogue_cache.read_inventory(shop)

    entries = storage.read_books(shop, {*found.book_keys, *free_keys} - {""})
    books = entries.books(currency=settings.settings.currency, has_samples=found.has_samples)
    return entries.inventory(books, settings, identities, unread_max=found.priced_keys - len(found.book_keys))
