"""Compares each book's stock with its movements and its orders, while orders continue.

The stock is read before the orders, and again after them. A difference counts only if the stock had the same version
both times, and none of the book's orders was between its step in the database and its step in the queue.
"""

from collections import Counter
from collections.abc import Iterator, Mapping

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop.books.catalogue import list_books
from bookstore.shop.books.levels import Level
from bookstore.shop.connection import Shop
from bookstore.shop.rules.accounts import audit as rules
from bookstore.shop.rules.orders.copies import changing_copies, committed_copies, taken_copies
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.db_client import keys
from utils.db_client.client import BookStock


class StockReport(msgspec.Struct, frozen=True):
    """`books` is the number of books that were compared, including those with a mismatch."""

    books: int
    mismatches: list[rules.Broken]
    notes: list[str]


class StockAudit:
    """Create it before reading any order, `add` every order, and then call `finish`. Raises ShopError."""

    def __init__(self, shop: Shop) -> None:
        self._shop = shop
        self._stock = _read_stock(shop)
        # Only the copies of the orders that the book's history leaves to their own records.
        self._taken: Counter[str] = Counter()
        self._committed: Counter[str] = Counter()
        self._changing: set[str] = set()
        self._without_history: set[str] = set()

    def add(self, record: ShopRecord) -> None:
        self._committed.update(committed_copies(record))
        self._changing.update(changing_copies(record))
        for key, copies in taken_copies(record).items():
            if (stock := self._stock.get(key)) is None:
                continue
            if stock.history is None:
                self._without_history.add(key)
            elif record.position >= stock.history.since_position:
                self._taken[key] += copies

    def finish(self, *, are_orders_lost: bool = False) -> StockReport:
        """If PostgreSQL has lost orders, they may explain any difference, so a difference is only noted."""
        recorded = {key for key, stock in self._stock.items() if stock.history}
        differing = self._differences()
        short = [key for key, stock in self._stock.items() if stock.entry.missing]
        busy = (self._changing & recorded) | self._changed({*differing, *short})
        excused = differing.keys() - busy if are_orders_lost else set()
        wrong = sorted(differing.keys() - busy - excused)

        titles = self._titles([*wrong, *short])
        mismatches = []
        for key in wrong:
            mismatches += [(rule, f"“{titles[key]}” has {detail}") for rule, detail in differing[key]]
        notes = [self._shortage(key, titles[key], is_exact=not are_orders_lost and key not in busy) for key in short]
        notes += self._unchecked(len(busy), len(excused))
        return StockReport(len(recorded - busy - excused), mismatches, notes)

    def _differences(self) -> dict[str, list[rules.Broken]]:
        differing = {}
        for key, stock in self._stock.items():
            if stock.history is None:
                continue
            broken = list(rules.check_stock(self._balance(key), stock.history, self._taken[key]))
            if broken:
                differing[key] = broken
        return differing

    def _titles(self, book_keys: list[str]) -> dict[str, str]:
        """A key stands in for the title of a book that the catalogue lacks."""
        books = list_books(self._shop, include_removed=True) if book_keys else []
        return {key: key for key in book_keys} | {book.key: book.title for book in books}

    def _balance(self, key: str) -> int:
        entry = self._stock[key].entry
        return int(entry.value) - entry.missing

    def _changed(self, suspects: set[str]) -> set[str]:
        now = _read_stock(self._shop) if suspects else {}
        return {key for key in suspects if key not in now or now[key].entry.version != self._stock[key].entry.version}

    def _shortage(self, key: str, title: str, *, is_exact: bool) -> str:
        entry = self._stock[key].entry
        level = Level(int(entry.value), self._committed[key], entry.missing)
        if is_exact and level.on_hand < 0:
            return f"Count “{title}” again, because more copies have left than it had: {level}."
        return f"Orders hold copies of “{title}” that a count did not find ({entry.missing:,})."

    def _unchecked(self, busy: int, excused: int) -> Iterator[str]:
        for count, what in (
            (busy, "with orders or changes in progress"),
            (excused, "that lost orders may have bought"),
            (len(self._without_history), "that were ordered, but have no recorded movement yet"),
        ):
            if count:
                yield f"Not checked: the stock of books {what} ({count:,})."


def _read_stock(shop: Shop) -> Mapping[str, BookStock]:
    """Returns the stock by book key."""
    books = shop.run(shop.database.read_stock_histories, timeout_s=TIMEOUT_S)
    return {book.entry.key.removeprefix(keys.STOCK_PREFIX): book for book in books}
