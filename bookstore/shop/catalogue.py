"""Reads and writes the books of a running shop."""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from bookstore.shop.book_lists.changes import Change, ShopBook
from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, details_of, encode, read_details
from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.db_client.keys import (
    DETAILS_CHANGED,
    DETAILS_PREFIX,
    LAB_EDITION,
    PRICE_PREFIX,
    STOCK_PREFIX,
    details_key,
    price_key,
    stock_key,
)
from utils.rpc.errors import PermissionDenied, Unimplemented

TIMEOUT_S: Final = 30.0
# Each takes three of the database's 100,000 keys.
BOOKS_MAX: Final = 30_000
# One call writes so many books. Their texts have at most 3,000 characters, and a call takes 1 MiB.
_IN_CALL: Final = 40
_CALLS_AT_ONCE: Final = 4


async def read_shop(database: DatabaseClient) -> list[ShopBook]:
    """Returns all books, removed ones too, sorted by title. Raises ServiceError."""
    details, prices, stock = [
        await database.read_all(prefix, timeout_s=TIMEOUT_S) for prefix in (DETAILS_PREFIX, PRICE_PREFIX, STOCK_PREFIX)
    ]
    known = {book.title: details_of(book) for book in load_catalogue()}
    known |= read_details({entry.key: str(entry.value) for entry in details})
    prices_cents, copies = _by_title(prices, PRICE_PREFIX), _by_title(stock, STOCK_PREFIX)
    return [
        ShopBook(title, known.get(title, BookDetails()), price, copies[title])
        for title, price in prices_cents.items()
        if title in copies and (title in known or not title.startswith(LAB_EDITION))
    ]


async def write_changes(
    database: DatabaseClient, changes: Sequence[Change], on_progress: Callable[[int], None] = lambda _: None
) -> None:
    """Raises ServiceError. Then some books may be changed, and the same call completes the others.

    Nothing is new in the shop before the details of all books are written.
    """
    slots = asyncio.Semaphore(_CALLS_AT_ONCE)

    async def write(some: Sequence[Change]) -> None:
        async with slots:
            values = {key: value for change in some for key, value in _changed_values(change)}
            await _write(database, values)
        on_progress(len(some))

    await asyncio.gather(*(write(changes[start : start + _IN_CALL]) for start in range(0, len(changes), _IN_CALL)))
    await database.write(DETAILS_CHANGED, 1, timeout_s=TIMEOUT_S)


async def _write(database: DatabaseClient, values: Mapping[str, int | str]) -> None:
    try:
        await database.write_all(values, timeout_s=TIMEOUT_S)
    except (Unimplemented, PermissionDenied):
        # During an upgrade, the primary can be of a version that does not know this call.
        for key, value in values.items():
            await database.write(key, value, timeout_s=TIMEOUT_S)


def _changed_values(change: Change) -> Iterator[tuple[str, int | str]]:
    """Yields what is to be written, by key."""
    before, after = change.before, change.after
    if before is None or before.details != after.details:
        yield details_key(after.title), encode(after.details)
    if before is None or before.copies != after.copies:
        yield stock_key(after.title), after.copies
    if before is None or before.price_cents != after.price_cents:
        yield price_key(after.title), after.price_cents


def _by_title(entries: Sequence[DatabaseEntry], prefix: str) -> dict[str, int]:
    return {entry.key.removeprefix(prefix): int(entry.value) for entry in entries}
