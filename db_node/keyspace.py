"""The key-value store: typed, versioned values, and the copies of each book that undecided orders have reserved."""

from collections import ChainMap, Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice, starmap, takewhile
from typing import cast

import msgspec
from sortedcontainers import SortedList

from db_node import json_values, stock_history
from db_node.values import (
    KeyEntry,
    LoggedOperation,
    Quantities,
    Refusal,
    RefusalReason,
    StockLeft,
    StoredValue,
    Value,
    Written,
    footprint,
)
from utils.db_client.keys import PRICE_PREFIX, STOCK_PREFIX, details_key, stock_key
from utils.domain.movements import MovementCause, MovementKind
from utils.domain.order import REASONS_MAX, Reason
from utils.two_phase_commit.messages import Attempt, VoteKind
from utils.two_phase_commit.participant import HoldResult

# 200,000 books need 600,000 keys.
KEYS_MAX = 1_000_000
# Command types from earlier releases keep their original, lower limit, so that replaying an old log gives the same
# results.
RELEASED_KEYS_MAX = 100_000
# The largest stock level that fits into the int64 of a read response.
COPIES_MAX = 2**63 - 1

_UNWRITTEN = StoredValue(0, 0)


class _Overlay(ChainMap[str, StoredValue]):
    def __len__(self) -> int:
        """Leaves out the new keys, because ChainMap would visit every key to count them."""
        return len(self.maps[-1])


class Keyspace:
    """The key-value store, which is also a two-phase commit ResourceManager. Reserves only copies that are free."""

    def __init__(
        self,
        stored: dict[str, StoredValue],
        held: Iterable[Quantities] = (),
        position_of: Callable[[Attempt], int] = lambda _: 0,
    ) -> None:
        """`held` lists the copies that each undecided order has reserved. `position_of` is in the queue's log."""
        self._position_of = position_of
        # Callers must not modify this dictionary.
        self.stored = stored
        # How often any key was ever written. Keys are never deleted, so only a loss of data lowers this number.
        self.writes = sum(each.version for each in stored.values())
        self.footprint = sum(starmap(footprint, stored.items()))
        self._keys = SortedList(stored)
        # The keys whose value or reservations have changed since the last call of `take_changed`.
        self._changed: dict[str, None] = {}
        self._reserved: Counter[str] = Counter()
        for quantities in held:
            self._reserved.update(_by_key(quantities))

    def overlay(self, original: "Keyspace") -> None:
        """Makes this empty keyspace a scratch copy of `original`. It reads that one's keys, but writes only its own."""
        self.stored = cast("dict[str, StoredValue]", _Overlay(self.stored, original.stored))
        self._reserved = original._reserved.copy()  # noqa: SLF001 - of the same class

    def hold(self, attempt: Attempt, work: Quantities) -> HoldResult:
        """Reserves the copies. Votes BUSY if the stock is sufficient, but other orders have reserved too much of it."""
        if reasons := self.shortages(work, sold={}):
            return HoldResult(VoteKind.ABORT, reasons)
        if any(quantity > self._free(key) for key, quantity in _by_key(work).items()):
            return HoldResult(VoteKind.BUSY)
        self._reserved.update(_by_key(work))
        self._changed.update(dict.fromkeys(_by_key(work)))
        return HoldResult(VoteKind.COMMIT)

    def shortages(self, work: Quantities, sold: Quantities) -> tuple[Reason, ...]:
        """Returns a reason for each book whose stock is too small. `sold` has reserved copies that will not return."""
        reasons: list[Reason] = []
        for book_key, quantity in work.items():
            entry = self.get(stock_key(book_key))
            if entry is None:
                reasons.append(Reason("book_unknown", f"We do not have a book called “{book_key}”."))
                continue
            assert isinstance(entry.value, int)
            copies = entry.value - sold.get(book_key, 0)
            if quantity > copies:
                shown = self._title(book_key)
                left = f"Only {copies} of {quantity} copies of “{shown}” are left."
                reasons.append(Reason("out_of_stock", left if copies else f"“{shown}” is sold out."))
        return tuple(reasons[:REASONS_MAX])

    def commit(self, attempt: Attempt, work: Quantities) -> str:
        """Deducts the reserved copies from the stock."""
        self.release(attempt, work)
        for key, quantity in _by_key(work).items():
            self._move_for_order(key, -quantity, self._position_of(attempt))
        return ""

    def release(self, attempt: Attempt, work: Quantities) -> None:
        for key, quantity in _by_key(work).items():
            self._reserved[key] -= quantity
            assert self._reserved[key] >= 0, work
            if not self._reserved[key]:
                del self._reserved[key]
            self._changed[key] = None

    def get(self, key: str) -> KeyEntry | None:
        """Returns None for a key that was never written."""
        stored = self.stored.get(key)
        if stored is None:
            return None
        reserved = self._reserved[key]
        if isinstance(stored.value, int) and stored.value < reserved:
            return KeyEntry(key, reserved, stored.version, reserved, missing=reserved - stored.value)
        return KeyEntry(key, stored.value, stored.version, reserved)

    def scan(self, prefix: str, after_key: str, entries_max: int) -> tuple[list[KeyEntry], bool]:
        """Returns a page of the keys after `after_key` that begin with `prefix`, and whether there are more."""
        later = self._keys.irange(max(prefix, after_key), inclusive=(after_key < prefix, True))
        keys = list(islice(takewhile(lambda key: key.startswith(prefix), later), entries_max + 1))
        page = [entry for key in keys[:entries_max] if (entry := self.get(key)) is not None]
        return page, len(keys) > entries_max

    def reservations(self) -> dict[str, int]:
        """Returns the reserved copies by the book's key. Called from the metrics exporter's thread."""
        return {key.removeprefix(STOCK_PREFIX): copies for key, copies in dict(self._reserved).items()}

    def free_copies(self) -> Iterator[tuple[int, str]]:
        """Yields (number of unreserved copies, key) for each book. Called from the metrics exporter's thread."""
        for key, stored in self.stored.copy().items():
            if key.startswith(STOCK_PREFIX):
                yield max(0, int(stored.value) - self._reserved[key]), key.removeprefix(STOCK_PREFIX)

    def take_changed(self) -> list[str]:
        changed, self._changed = self._changed, {}
        return list(changed)

    def write(self, key: str, value: Value, expected_version: int | None) -> Written | Refusal:
        refusal = self._refuse_version(key, expected_version) or self._refuse_value(key, value)
        return refusal or self._refuse_new([key], RELEASED_KEYS_MAX) or self._write(key, value)

    def write_all(self, values: Mapping[str, Value]) -> Written | Refusal:
        """Writes all values atomically. Returns the highest of the new versions."""
        for key, value in values.items():
            if refusal := self._refuse_value(key, value):
                return refusal
        if refusal := self._refuse_new(values, RELEASED_KEYS_MAX):
            return refusal
        versions = [self._write(key, value).version for key, value in values.items()]
        return Written(max(versions))

    def transact(
        self, operations: Sequence[LoggedOperation], cause: MovementCause | None = None, since_position: int = 0
    ) -> Written | Refusal:
        """Applies all operations or none. No two operations may have the same key.

        A `cause` starts the history of each stock that it changes. No order from `since_position` on may have
        committed yet.
        """
        values: dict[str, Value] = {}
        for operation in operations:
            outcome = self._outcome(operation, is_count=cause is not None and cause.kind is MovementKind.COUNT)
            if isinstance(outcome, Refusal):
                return msgspec.structs.replace(outcome, key=operation.key)
            if outcome is not None:
                values[operation.key] = outcome
        if refusal := self._refuse_new(values, KEYS_MAX):
            return refusal
        # Every check has passed, and a write cannot be refused, so the transaction is atomic.
        versions = [self._write(key, value, cause, since_position).version for key, value in values.items()]
        return Written(max(versions, default=0))

    def _outcome(self, operation: LoggedOperation, *, is_count: bool) -> Value | Refusal | None:
        """Returns the key's new value, or None if the operation only checks the version."""
        if refusal := self._refuse_version(operation.key, operation.expected_version):
            return refusal
        if operation.add is not None:
            return self._sum(operation.key, operation.add, is_count=is_count)
        if operation.put is None:
            return None
        return self._refuse_value(operation.key, operation.put) or operation.put

    def _sum(self, key: str, difference: int, *, is_count: bool) -> int | Refusal:
        stored = self.stored.get(key)
        if stored is None:
            return Refusal(RefusalReason.KEY_UNKNOWN, f"{key} was never written")
        if not isinstance(stored.value, int):
            return Refusal(RefusalReason.WRONG_VALUE, f"{key} holds a value of another type")
        value = stored.value + difference
        # A count reports what is on the shelf, even if orders have reserved more.
        may_fall_short = is_count and key.startswith(STOCK_PREFIX)
        least = -COPIES_MAX // 2 if may_fall_short else self._reserved[key]
        if difference < 0 and value < least:
            free = max(0, stored.value - self._reserved[key])
            return Refusal(RefusalReason.TOO_FEW_COPIES, f"{free} of {key} are free, not {-difference}")
        if value > COPIES_MAX:
            return Refusal(RefusalReason.TOO_MANY_COPIES, f"{key} would be {value}, beyond {COPIES_MAX}")
        return value

    def decrement(self, book_key: str, quantity: int) -> StockLeft | Refusal:
        key = stock_key(book_key)
        entry = self.get(key)
        if entry is None:
            return Refusal(RefusalReason.KEY_UNKNOWN, f"{key} was never written")
        assert isinstance(entry.value, int)
        free = entry.value - entry.reserved
        if quantity > free:
            return Refusal(RefusalReason.TOO_FEW_COPIES, f"{free} copies of {book_key} are free, not {quantity}")
        left = entry.value - quantity
        return StockLeft(left, self._write(key, left).version)

    def restock(self, quantities: Quantities, position: int = 0) -> Refusal | None:
        """Returns the copies of the order at `position` to the inventory atomically."""
        for key, quantity in _by_key(quantities).items():
            if key not in self.stored:
                return Refusal(RefusalReason.KEY_UNKNOWN, f"{key} was never written")
            if (after := int(self.stored[key].value) + quantity) > COPIES_MAX:
                return Refusal(RefusalReason.TOO_MANY_COPIES, f"{key} would be {after}, beyond {COPIES_MAX}")
        for key, quantity in _by_key(quantities).items():
            self._move_for_order(key, quantity, position)
        return None

    def seed(self, integers: Quantities) -> None:
        for key, value in integers.items():
            if key not in self.stored:
                self._put(key, value)

    def _free(self, key: str) -> int:
        return int(self.stored[key].value) - self._reserved[key]

    def _title(self, key: str) -> str:
        """Returns the current title of the book with this key, for a message to the customer."""
        details = self.stored.get(details_key(key), _UNWRITTEN)
        return json_values.title_in(str(details.value)) or key

    def _refuse_version(self, key: str, expected: int | None) -> Refusal | None:
        version = self.stored.get(key, _UNWRITTEN).version
        if expected is not None and expected != version:
            return Refusal(RefusalReason.VERSION_CONFLICT, f"{key} has version {version}, not {expected}")
        return None

    def _refuse_value(self, key: str, value: Value) -> Refusal | None:
        if key.startswith((STOCK_PREFIX, PRICE_PREFIX)) and (not isinstance(value, int) or value < 0):
            return Refusal(RefusalReason.WRONG_VALUE, f"{key} holds a whole number of at least 0")
        if key in self.stored and type(self.stored[key].value) is not type(value):
            return Refusal(RefusalReason.WRONG_VALUE, f"{key} holds a value of another type")
        reserved = self._reserved[key]
        if isinstance(value, int) and value < reserved:
            return Refusal(RefusalReason.TOO_FEW_COPIES, f"{reserved} copies of {key} are reserved, more than {value}")
        return None

    def _refuse_new(self, keys: Iterable[str], keys_max: int) -> Refusal | None:
        old, new = len(self.stored), sum(key not in self.stored for key in keys)
        if new and old + new > keys_max:
            return Refusal(RefusalReason.FULL, f"the database has {old} keys, and {keys_max} are the limit")
        return None

    def _write(self, key: str, value: Value, cause: MovementCause | None = None, since_position: int = 0) -> Written:
        """Writes for a client. Once a stock has a history, a change without a cause is recorded too."""
        stored = self.stored.get(key, _UNWRITTEN)
        history = stored.history
        if history or (cause and key.startswith(STOCK_PREFIX)):
            history = history or stock_history.start(int(stored.value), since_position)
            history = stock_history.with_movement(history, int(value) - int(stored.value), cause or MovementCause())
        return self._put(key, value, history)

    def _move_for_order(self, key: str, difference: int, position: int) -> None:
        stored = self.stored[key]
        history = stored.history and stock_history.with_order(stored.history, difference, position)
        self._put(key, int(stored.value) + difference, history)

    def _put(self, key: str, value: Value, history: bytes = b"") -> Written:
        if key in self.stored:
            self.footprint -= footprint(key, self.stored[key])
        else:
            self._keys.add(key)
        self._changed[key] = None
        version = self.stored.get(key, _UNWRITTEN).version + 1
        self.stored[key] = StoredValue(value, version, history)
        self.footprint += footprint(key, self.stored[key])
        self.writes += 1
        return Written(version)


def _by_key(quantities: Quantities) -> dict[str, int]:
    return {stock_key(book_key): quantity for book_key, quantity in quantities.items()}
