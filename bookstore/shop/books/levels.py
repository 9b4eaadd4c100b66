"""Reads a book's copies on hand, and the orders that hold some of them.

The database knows the available copies, and the order queue knows the committed ones. docs/develop/shop.md
says how their sum stays correct.
"""

import contextlib
import itertools
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop import storage
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError, UnavailableError
from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.orders.copies import changing_copies, committed_copies
from bookstore.shop.rules.orders.order_status import status_of
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.shop_book import ShopBook
from utils.db_client import keys
from utils.db_client.client import DatabaseEntry
from utils.pb.fulfilment_pb2 import CommittedCopies, ListOrdersRequest, SumCommittedRequest

# A call to a cluster that is down retries for longer than anybody would wait at the counter.
DISPLAY_TIMEOUT_S: Final = 2.0
SETTLE_WAIT_S: Final = 5.0
_SETTLE_POLL_S: Final = 0.05
# For more books than this, reading all books is faster than naming them.
_NAMED_MAX: Final = 200
ORDERS_MAX: Final = 100
_ORDERS_NAMED_MAX: Final = 10


class Level(msgspec.Struct, frozen=True):
    available: int
    committed: int
    # The committed copies that a count did not find.
    missing: int = 0

    @property
    def on_hand(self) -> int:
        """It is negative only if missing copies were shipped after all, so that the book must be counted again."""
        return self.available + self.committed - self.missing

    def __str__(self) -> str:
        parts = f"{self.available:,} available + {self.committed:,} committed"
        return f"{self.on_hand:,} on hand = {parts}" + (f" − {self.missing:,} missing" if self.missing else "")


class Holder(msgspec.Struct, frozen=True):
    """An order with committed copies of a book. `missing` of them are not in the shop."""

    record: ShopRecord
    copies: int
    missing: int


def recent_levels(shop: Shop, books: Collection[ShopBook], *, timeout_s: float = TIMEOUT_S) -> dict[str, Level]:
    """Returns levels for display, by key. The copies of an order that is being processed may be left out."""
    sums = _sums(shop, [book.key for book in books], timeout_s)
    none = CommittedCopies()
    return {book.key: Level(book.copies, sums.get(book.key, none).committed, book.missing) for book in books}


def exact_levels(
    shop: Shop, books: Collection[ShopBook], *, wait_s: float = SETTLE_WAIT_S, timeout_s: float = TIMEOUT_S
) -> dict[str, Level]:
    """Returns each book's level as it was at one moment of this call, by key.

    An order changes the database first, and the queue later. So a level counts only if no order was between the two
    steps when the queue was read, and the stock had the same version before and after. Raises UnavailableError if some
    book has no such moment within `wait_s`.
    """
    levels: dict[str, Level] = {}
    unsettled = {book.key: book for book in books}
    stock_before = _stock(shop, unsettled)
    deadline = None
    while unsettled:
        sums = _sums(shop, unsettled, timeout_s)
        stock_after = _stock(shop, unsettled)
        levels |= _settled_levels(stock_before, sums, stock_after)
        unsettled = {key: book for key, book in unsettled.items() if key not in levels}
        if not unsettled:
            break
        if deadline is None:
            # The wait starts only now, because the first round can take long for a whole catalogue.
            deadline = time.monotonic() + wait_s
        if time.monotonic() >= deadline:
            title = next(iter(unsettled.values())).title
            raise UnavailableError(
                f"an order of “{title}” is being processed or refunded, so its copies cannot be counted yet"
            )
        stock_before = stock_after
        time.sleep(_SETTLE_POLL_S)
    return levels


def _settled_levels(
    stock_before: Mapping[str, DatabaseEntry],
    sums: Mapping[str, CommittedCopies],
    stock_after: Mapping[str, DatabaseEntry],
) -> dict[str, Level]:
    """Returns the levels of the books that nothing changed during these three reads."""
    levels = {}
    for key, entry in stock_after.items():
        held = sums.get(key, CommittedCopies())
        if entry.version == stock_before[key].version and not held.changing:
            levels[key] = Level(available=int(entry.value), committed=held.committed, missing=entry.missing)
    return levels


def orders_of(
    shop: Shop, key: str, *, has_committed_copies: bool = False, timeout_s: float = TIMEOUT_S
) -> list[ShopRecord]:
    """Returns the newest ORDERS_MAX orders of a book, newest first."""
    found = iter_orders_of(shop, key, has_committed_copies=has_committed_copies, timeout_s=timeout_s)
    return list(itertools.islice(found, ORDERS_MAX))


def iter_orders_of(
    shop: Shop,
    key: str,
    *,
    has_committed_copies: bool = False,
    after: int = 0,
    before: int = 0,
    page_size: int = ORDERS_MAX,
    timeout_s: float = TIMEOUT_S,
) -> Iterator[ShopRecord]:
    """Yields a book's orders between two positions, newest first."""
    request = ListOrdersRequest(
        newest_first=True,
        book_key=key,
        has_committed_copies=has_committed_copies,
        after=after,
        before=before,
        count=page_size,
    )
    for page in shop.pages(shop.fulfilment.ListOrders, request, "before", timeout_s):
        yield from map(order_record_from_proto, page.orders)


def holders(shop: Shop, key: str, missing: int, *, timeout_s: float = TIMEOUT_S) -> list[Holder]:
    """Returns the newest orders that hold copies of a book. The weakest claims come first, and get no copy.

    Copies that are being restocked end the shortage first, and are never a holder's `missing` copies.
    """

    def claim(record: ShopRecord) -> tuple[bool, bool, bool, bool, int]:
        is_wanted = committed_copies(record)[key] > changing_copies(record)[key]
        return is_wanted, not record.is_test, record.is_ready, status_of(record) == "approved", -record.position

    found = []
    records = sorted(orders_of(shop, key, has_committed_copies=True, timeout_s=timeout_s), key=claim)
    missing = max(0, missing - sum(changing_copies(record)[key] for record in records))
    for record in records:
        copies = committed_copies(record)[key]
        found.append(Holder(record, copies, min(copies - changing_copies(record)[key], missing)))
        missing -= found[-1].missing
    return found


def missing_copies(shop: Shop, record: ShopRecord, *, timeout_s: float = TIMEOUT_S) -> dict[str, int]:
    """Returns the order's copies that are known to be missing, by book key. Never raises ShopError."""
    missing: dict[str, int] = {}
    with contextlib.suppress(ShopError):
        for entry in storage.read_entries(shop, map(keys.stock_key, committed_copies(record)), timeout_s):
            key = entry.key.removeprefix(keys.STOCK_PREFIX)
            found = holders(shop, key, entry.missing, timeout_s=timeout_s) if entry.missing else ()
            if copies := sum(it.missing for it in found if it.record.order_id == record.order_id):
                missing[key] = copies
    return missing


def claims(shop: Shop, book: ShopBook, *, timeout_s: float = TIMEOUT_S) -> str:
    """Returns a sentence that names the orders that cannot be filled, or else those that hold copies, or else "".

    It never raises ShopError, because it follows a change that has been made or refused.
    """
    missing = "1 copy is missing" if book.missing == 1 else f"{book.missing:,} copies are missing"
    try:
        found = holders(shop, book.key, book.missing, timeout_s=timeout_s)
    except ShopError:
        return f"{missing}." if book.missing else ""
    if not book.missing:
        return f"Copies are committed to {_numbers(found)}." if found else ""
    if not found:
        return f"{missing}, but no order needs a copy any more: count the book again."
    unfilled = _numbers([holder for holder in found if holder.missing])
    return f"{missing}, so {unfilled} cannot be filled." if unfilled else f"{missing}."


def _numbers(found: Sequence[Holder]) -> str:
    numbers = [holder.record.number for holder in sorted(found, key=lambda holder: holder.record.position)]
    if not numbers:
        return ""
    named = ", ".join(numbers[:_ORDERS_NAMED_MAX])
    if len(numbers) > _ORDERS_NAMED_MAX:
        named += " and others"
    return f"orders {named}" if len(numbers) > 1 else f"order {named}"


def _sums(shop: Shop, book_keys: Collection[str], timeout_s: float) -> Mapping[str, CommittedCopies]:
    request = SumCommittedRequest(book_keys=book_keys if len(book_keys) <= _NAMED_MAX else ())
    pages = shop.pages(shop.fulfilment.SumCommitted, request, "after_key", timeout_s) if book_keys else ()
    return {book.book_key: book for page in pages for book in page.books}


def _stock(shop: Shop, book_keys: Collection[str]) -> dict[str, DatabaseEntry]:
    if len(book_keys) <= _NAMED_MAX:
        return {key: shop.run(shop.database.read, keys.stock_key(key), timeout_s=TIMEOUT_S) for key in book_keys}
    entries = shop.run(shop.database.read_all, keys.STOCK_PREFIX, timeout_s=storage.READ_ALL_TIMEOUT_S)
    return {key: entry for entry in entries if (key := entry.key.removeprefix(keys.STOCK_PREFIX)) in book_keys}
