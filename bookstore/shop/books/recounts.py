"""Detects whether the owner has set a book's stock since a test order took its copies. going_live.py asks that.

The book's movements usually tell. A count that confirms the stock makes no movement, so its time is stored here.
"""

import itertools
import time
from collections.abc import Collection
from typing import Final

from bookstore.connection import TIMEOUT_S
from bookstore.shop import storage
from bookstore.shop.connection import Shop
from bookstore.shop.rules.orders.order_status import is_test_or_practice
from utils.db_client import keys
from utils.db_client.client import Operation
from utils.domain.movements import MOVEMENTS_MAX, Movement, MovementKind
from utils.pb.fulfilment_pb2 import ListOrdersRequest

# The author of the refunds and movements by which going live returns copies.
GOING_LIVE: Final = "Going live"


def note_counts(shop: Shop, book_keys: Collection[str]) -> None:
    """Stores the time of the count for each of these books that going live might return copies of."""
    if not book_keys:
        return
    going_live = storage.read_entry(shop, keys.GOING_LIVE_KEY)
    if storage.read_settings(shop).is_live and not (going_live and going_live.value):
        return
    pages = shop.pages(shop.fulfilment.ListOrders, ListOrdersRequest(lists=["sent"]), "after", TIMEOUT_S)
    sent = filter(is_test_or_practice, (shop.record_of(order) for page in pages for order in page.orders))
    now_ms = time.time_ns() // 1_000_000
    for key in {item.book_key for record in sent for item in record.items}.intersection(book_keys):
        storage.transact(shop, [Operation(keys.COUNTED_PREFIX + key, put=now_ms)], ())


def is_stock_set(shop: Shop, key: str, *, ordered_ms: int, left_ms: int | None) -> bool:
    """Whether the stock already accounts for an order's copies of a book, so that their return would add too many.

    `left_ms` is when the copies stopped being committed to the order, or None if they still are. A count includes
    committed copies, and returning them does not change the copies on hand. So only a later count matters.
    """
    stocks = shop.run(shop.database.read_stock_histories, key, timeout_s=TIMEOUT_S)
    if not stocks:
        # The database has lost the book.
        return True
    movements = stocks[0].history.movements if stocks[0].history else ()
    # A plain write of the stock has no time.
    later = list(itertools.takewhile(lambda it: not 0 < it.at_ms < ordered_ms, reversed(movements)))
    if len(later) == MOVEMENTS_MAX:
        # The history no longer reaches back to the order.
        return True
    if any(map(_is_repair, later)):
        return True
    if left_ms is None:
        return False
    counts_ms = [movement.at_ms for movement in later if movement.kind is MovementKind.COUNT]
    if confirmed := storage.read_entry(shop, keys.COUNTED_PREFIX + key):
        counts_ms.append(int(confirmed.value))
    return any(at_ms >= left_ms for at_ms in counts_ms)


def _is_repair(movement: Movement) -> bool:
    """Whether the owner has edited the available copies, or has returned some without a refund."""
    return movement.kind in (MovementKind.CORRECTION, MovementKind.RETURN) and movement.author != GOING_LIVE
