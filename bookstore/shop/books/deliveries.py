"""Records what each imported delivery added, so that a corrected delivery note adds only the difference.

A record consists of numbered parts, each in its own database key. A part states the delivered copies of some books, and
overrides the earlier parts. The transaction that changes a book's stock also creates the part that has this book.

| what happens | outcome |
|---|---|
| An import or a correction is interrupted. | The record has exactly the books that were written. |
| A correction is applied twice. | The second one finds no difference. |
| Two corrections of one delivery overlap. | Both need the same key for their next part, so the later one is refused. |
| The database is restored from a backup. | The records and the stock go back together. |
"""

import datetime as dt
import itertools
import secrets
import time
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from bookstore.shop import storage
from bookstore.shop.book_lists.questions import Answer, Question
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotFoundError
from utils.db_client.client import Operation
from utils.db_client.keys import IMPORT_PREFIX

# A part's key is this prefix, the delivery's id, a colon and the part's number. The id starts with the date.
_PREFIX: Final = f"{IMPORT_PREFIX}delivery:"
# This many books fit into one database value.
_BOOKS_PER_PART: Final = 250
# A list is compared with the deliveries of this many calendar months, including the current one.
_MONTHS_COMPARED: Final = 3
_OFFERED_MAX: Final = 3


class _Part(msgspec.Struct, frozen=True):
    at_ms: int
    copies: Mapping[str, int]


class StockDelivery(msgspec.Struct, frozen=True):
    """`copies` has the delivered copies by book id, and `parts` is the number of stored parts."""

    # Empty if the list is not a delivery.
    delivery_id: str = ""
    copies: Mapping[str, int] = {}
    parts: int = 0
    imported_at_ms: int = 0

    def describe(self) -> str:
        imported_at = dt.datetime.fromtimestamp(self.imported_at_ms / 1000, dt.UTC)
        total = sum(self.copies.values())
        copies = "1 copy" if total == 1 else f"{total:,} copies"
        return f"the delivery of {copies} that was imported on {imported_at:%Y-%m-%d at %H:%M} UTC"


def new_id() -> str:
    return f"{dt.datetime.now(dt.UTC):%Y-%m-%d}-{secrets.token_hex(3)}"


def read(shop: Shop, delivery_id: str, *, must_exist: bool) -> StockDelivery:
    found = _read_all(shop, f"{delivery_id}:") if delivery_id else []
    if must_exist and not found:
        raise NotFoundError(f"there is no delivery “{delivery_id}”", argument="corrects")
    return found[0] if found else StockDelivery(delivery_id)


class DeliveryRecorder:
    """Makes the operations that add `copies`, by book id, to a delivery's record. Apply each batch of them in turn."""

    def __init__(self, delivery: StockDelivery, copies: Mapping[str, int]) -> None:
        self._delivery_id = delivery.delivery_id
        self._parts = delivery.parts
        self._unrecorded = dict(copies)

    def books(self, book_ids: Iterable[str]) -> list[Operation]:
        lines = [(book_id, self._unrecorded.pop(book_id)) for book_id in book_ids if book_id in self._unrecorded]
        operations = []
        for start in range(0, len(lines), _BOOKS_PER_PART):
            part = _Part(at_ms=time.time_ns() // 1_000_000, copies=dict(lines[start : start + _BOOKS_PER_PART]))
            key = f"{_PREFIX}{self._delivery_id}:{self._parts}"
            operations.append(Operation(key, put=msgspec.json.encode(part).decode(), expected_version=0))
            self._parts += 1
        return operations

    def rest(self) -> list[Operation]:
        return self.books(list(self._unrecorded))


def question_about(shop: Shop, copies: Mapping[str, int], *, is_repeat: bool) -> Question | None:
    """Returns the question whether a list with these copies, by book id, corrects a recent delivery that it resembles.

    `is_repeat` means that the same list was imported before. It then has nothing to correct if it equals the latest
    such delivery.
    """
    copies = _without_zeros(copies)
    recent = itertools.chain.from_iterable(_read_all(shop, month) for month in _recent_months())
    similar = [delivery for delivery in recent if _resembles(copies, delivery.copies)]
    similar.sort(key=lambda delivery: delivery.imported_at_ms, reverse=True)
    if not similar or (is_repeat and similar[0].copies == copies):
        return None
    corrections = [
        Answer(f"correct {delivery.describe()}, and apply only the difference", corrects=delivery.delivery_id)
        for delivery in similar[:_OFFERED_MAX]
    ]
    new = Answer("add all its copies, because it is a new delivery", corrects="")
    return Question("delivery", "the list has many of the same books as a recent delivery", others=[*corrections, new])


def _resembles(copies: Mapping[str, int], earlier: Mapping[str, int]) -> bool:
    """A correction repeats half of the earlier rows, or has mostly the same books with other quantities."""
    shared = copies.keys() & earlier.keys()
    repeated = sum(copies[book_id] == earlier[book_id] for book_id in shared)
    repeats_rows = 2 * repeated >= len(earlier)
    has_same_books = 2 * len(shared) > max(len(copies), len(earlier))
    return bool(shared) and (repeats_rows or has_same_books)


def _recent_months() -> list[str]:
    day = dt.datetime.now(dt.UTC).date()
    months = []
    for _ in range(_MONTHS_COMPARED):
        months.append(f"{day:%Y-%m}")
        day = day.replace(day=1) - dt.timedelta(days=1)
    return months


def _read_all(shop: Shop, start_of_id: str) -> list[StockDelivery]:
    parts: dict[str, dict[int, _Part]] = {}
    for entry in shop.run(shop.database.read_all, _PREFIX + start_of_id, timeout_s=storage.READ_ALL_TIMEOUT_S):
        delivery_id, _, number = entry.key.removeprefix(_PREFIX).partition(":")
        parts.setdefault(delivery_id, {})[int(number)] = msgspec.json.decode(str(entry.value), type=_Part)
    return [_assembled(delivery_id, by_number) for delivery_id, by_number in parts.items()]


def _assembled(delivery_id: str, parts: Mapping[int, _Part]) -> StockDelivery:
    copies: dict[str, int] = {}
    for number in sorted(parts):
        copies.update(parts[number].copies)
    return StockDelivery(delivery_id, _without_zeros(copies), parts=len(parts), imported_at_ms=parts[0].at_ms)


def _without_zeros(copies: Mapping[str, int]) -> dict[str, int]:
    return {book_id: count for book_id, count in copies.items() if count}
