"""A stocktake by scanning. Scans add up in a tally, and the stock changes only when the tally is saved.

The tally is in the database, so it survives a restart, and several people can scan at the same time. It remembers each
book's copies on hand at its first scan, so that a copy that is sold or shipped before the save is not put back.
"""

import time
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from bookstore.shop import storage
from bookstore.shop.books import browsing, catalogue_cache, stock
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.shop_book import ShopBook
from utils.db_client.client import Operation
from utils.db_client.keys import STOCKTAKE_KEY
from utils.domain.order import QUANTITY_MAX

# The tally must fit in one database value. A count grows with the orders that hold copies of its book.
BOOKS_MAX: Final = 100
_LENGTH_MAX: Final = 16_384
# Scanning a book discards its unsaved count if that is older than this. A forgotten count would otherwise be doubled.
COUNT_AGE_MAX_S: Final = 12 * 3_600


class Count(msgspec.Struct, frozen=True, array_like=True):
    copies: int
    seen: stock.Baseline
    started_at_s: int = 0

    @property
    def version(self) -> str:
        """Changes with each scan, and when the count starts again."""
        return f"{self.copies} {self.started_at_s} {self.seen.copies}"


class Saved(msgspec.Struct, frozen=True):
    """`book` has the stock after the save. If `problem` is set, the count was discarded instead."""

    book: ShopBook
    count: Count
    problem: str = ""


def read_tally(shop: Shop) -> dict[str, Count]:
    """Returns the counts by book id. The last one is that of the latest scan."""
    return storage.read_json(shop, STOCKTAKE_KEY, dict[str, Count])[0]


def list_counts(shop: Shop) -> list[tuple[ShopBook, Count]]:
    """Returns the tally, with the latest scan first."""
    tally = read_tally(shop)
    with catalogue_cache.current(shop) as cache:
        return [(book, count) for book_id, count in reversed(tally.items()) if (book := cache.with_id(book_id))]


def add_scan(shop: Shop, book: ShopBook, copies: int, *, request_id: str) -> Count:
    """Adds copies to the book's count, at most once for each `request_id`. 0 records that the book has none."""

    def add() -> Count:
        tally, version = storage.read_json(shop, STOCKTAKE_KEY, dict[str, Count])
        applied, record_request = stock.marker(shop, book, f"{copies:+}", "", request_id)
        count, now_s = tally.pop(book.book_id, None), int(time.time())
        if count is None or count.started_at_s < now_s - COUNT_AGE_MAX_S:
            count = Count(0, stock.count_baseline(shop, book), now_s)
        if applied:
            return count
        count = msgspec.structs.replace(count, copies=count.copies + copies)
        if not 0 <= copies <= count.copies <= QUANTITY_MAX:
            raise InvalidInputError(f"a book can have 0 to {QUANTITY_MAX:,} copies", argument="copies")
        tally[book.book_id] = count
        if len(tally) > BOOKS_MAX or len(msgspec.json.encode(tally)) > _LENGTH_MAX:
            if len(tally) == 1:
                raise RefusedError(f"too many orders hold copies of “{book.title}”: count it on its own page")
            raise RefusedError("no more books fit into the list: save their counts, and then scan on")
        _write(shop, tally, version, *record_request)
        return count

    return storage.retry_conflicts(add)


def discard(shop: Shop, book_id: str, only: Count | None = None) -> None:
    """Removes a book's count from the tally, unless it differs from `only`."""

    def remove() -> None:
        tally, version = storage.read_json(shop, STOCKTAKE_KEY, dict[str, Count])
        if (count := tally.pop(book_id, None)) is not None and only in (None, count):
            _write(shop, tally, version)

    storage.retry_conflicts(remove)


def save(shop: Shop, *, operator: str, counts: Mapping[str, Count] | None = None) -> Iterator[Saved]:
    """Applies these counts of the tally, or else all, and removes them. After UnavailableError, call it again."""
    for book_id, count in (read_tally(shop) if counts is None else counts).items():
        # Each count that changes the stock also changes the price's version, so no other count has this id.
        request_id, problem = f"stocktake {count.seen.price_version}", ""
        try:
            stock.set_stock(
                shop, book_id, count.copies, count.seen, request_id=request_id, is_count=True, operator=operator
            )
        except stock.StaleStockError:
            problem = "its stock was changed after you scanned it, so count it again"
        discard(shop, book_id, count)
        yield Saved(browsing.book_with_id(shop, book_id), count, problem)


def _write(shop: Shop, tally: Mapping[str, Count], version: int, *others: Operation) -> None:
    storage.transact(shop, [Operation(STOCKTAKE_KEY, msgspec.json.encode(tally).decode(), None, version), *others], ())
