"""Detects whether a book's copies have moved during a count, other than by leaving with a customer.

The database records every movement outside an order, and the orders record the rest. A checkpoint notes where both
stood when the count began, so the code that moves a copy need not know about counts.
"""

import hashlib
from collections.abc import Iterable, Sequence

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop.books import levels
from bookstore.shop.connection import Shop
from bookstore.shop.rules.orders.copies import committed_copies, ordered_copies, taken_copies
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.shop_book import ShopBook
from utils.domain.movements import Movement, MovementKind


class Checkpoint(msgspec.Struct, frozen=True, array_like=True):
    # The position of the book's newest order, or 0.
    position: int
    # For each order that holds copies, by position: how many of its copies had already gone.
    holders: dict[int, int]
    # The copies of the database's sales, and a digest of its other movements.
    sold: int
    digest: str


def take(shop: Shop, book: ShopBook, **limits: float) -> tuple[levels.Level, Checkpoint]:
    """Takes the limits of `levels.exact_levels`, and raises UnavailableError as it does."""
    timeout_s = limits.get("timeout_s", TIMEOUT_S)
    movements = stored_movements(shop, book.key, timeout_s)
    newest = next(levels.iter_orders_of(shop, book.key, page_size=1, timeout_s=timeout_s), None)
    level = levels.exact_levels(shop, [book], **limits)[book.key]
    held = levels.iter_orders_of(shop, book.key, has_committed_copies=True, timeout_s=timeout_s)
    holders = {record.position: _gone(record, book.key) for record in held} if level.committed else {}
    return level, Checkpoint(newest.position if newest else 0, holders, *_summary(movements))


def departures(shop: Shop, key: str, since: Checkpoint, *, own_movements: int = 0) -> int | None:
    """Returns the copies that have been sold or shipped since, or None if a copy has moved in another way.

    It leaves out the latest `own_movements`. It does not read the orders that had left before the checkpoint. A copy of
    theirs has come back if the copies on hand have fallen by less than the result.
    """
    sold, digest = _summary(stored_movements(shop, key), own_movements)
    if digest != since.digest or sold < since.sold:
        return None
    departed = sold - since.sold
    for record in _orders(shop, key, since):
        before, now = since.holders.get(record.position, 0), _gone(record, key)
        if now != (ordered_copies(record)[key] if record.is_sent else before):
            return None
        departed += now - before
    return departed


def _orders(shop: Shop, key: str, since: Checkpoint) -> Iterable[ShopRecord]:
    """Returns the checkpoint's holders and all later orders."""
    found = {record.position: record for record in levels.iter_orders_of(shop, key, after=since.position)}
    held = levels.iter_orders_of(shop, key, has_committed_copies=True) if since.holders else ()
    found |= {record.position: record for record in held if record.position in since.holders}
    for position in since.holders.keys() - found.keys():
        for record in levels.iter_orders_of(shop, key, after=position - 1, before=position + 1):
            found[position] = record
    return found.values()


def _gone(record: ShopRecord, key: str) -> int:
    """The copies by which the order has lowered those on hand."""
    return taken_copies(record)[key] - committed_copies(record)[key]


def stored_movements(shop: Shop, key: str, timeout_s: float = TIMEOUT_S) -> Sequence[Movement]:
    (stock,) = shop.run(shop.database.read_stock_histories, key, timeout_s=timeout_s)
    return stock.history.movements if stock.history else ()


def _summary(movements: Sequence[Movement], own_movements: int = 0) -> tuple[int, str]:
    others = [movement for movement in movements if movement.kind is not MovementKind.SALE]
    sold = -sum(movement.difference for movement in movements if movement.kind is MovementKind.SALE)
    return sold, hashlib.sha256(msgspec.json.encode(others[: len(others) - own_movements])).hexdigest()[:12]
