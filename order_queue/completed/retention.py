"""Keeps completed orders in memory until PostgreSQL has them and the recorder evicts them (recorder.py).

The id of an evicted order is kept, because an order must never run twice.
"""

import itertools
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from order_queue.completed.evicted_changes import EvictedChanges
from order_queue.completed.record_pages import RecordPages
from order_queue.queue_commands import Evicted
from utils.domain.order_ids import OrderIds
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState


class WitnessedSale(NamedTuple):
    """What the witnesses need to know of an approved order. It has no personal data, so it can outlast an erasure."""

    order_id: str
    position: int
    ended_index: int
    is_captured: bool


def is_captured(record: OrderRecord) -> bool:
    """Whether payment's journal must have the order."""
    is_simulated = record.order is not None and record.order.instrument.method.is_simulated
    return is_simulated and record.state is OrderState.APPROVED


class RetainedOrders:
    """The completed orders of a queue node. The shop can change them later, so they are recorded by `changed_index`."""

    record_type: type[OrderRecord] = OrderRecord

    def __init__(self) -> None:
        self._completed = RecordPages(self.record_type)
        self._completed_ids_by_position: dict[int, str] = {}
        # The log index of each order's latest change, oldest first, until that change is known to be in PostgreSQL.
        self._unrecorded: dict[str, int] = {}
        self._evicted = OrderIds()
        self.evicted_changes = EvictedChanges()
        # This outlasts the order's eviction, but is not part of a snapshot.
        self.last_sale: WitnessedSale | None = None

    def is_evicted(self, order_id: str) -> bool:
        """Whether the order is completed and only PostgreSQL has its record."""
        return order_id in self._evicted

    def has_completed(self, order_id: str) -> bool:
        """Whether the order is completed, in memory or evicted. This decodes no record."""
        return order_id in self._completed.heads or order_id in self._evicted

    def is_remembered(self, order_id: str) -> bool:
        """Whether the order is completed and still in memory."""
        return order_id in self._completed.heads

    def is_unrecorded(self, order_id: str) -> bool:
        return order_id in self._unrecorded

    def unrecorded_ids(self) -> list[str]:
        """Returns the ids of the completed orders whose latest change PostgreSQL may not have."""
        return list(self._unrecorded)

    def first_unrecorded(self, count: int, after_index: int = 0) -> list[OrderRecord]:
        """Returns the next `count` completed orders to write to PostgreSQL, oldest change first.

        Orders that changed at the same log index are always returned together, because MarkRecorded marks all of them
        as written. The result may therefore be longer than `count`.
        """
        chosen: list[OrderRecord] = []
        for order_id, index in self._unrecorded.items():
            if len(chosen) >= count and index != chosen[-1].changed_index:
                break
            if index > after_index:
                chosen.append(self._completed.get(order_id))
        return chosen

    def unrecorded_among(self, order_ids: Iterable[str]) -> list[OrderRecord]:
        return [self._completed.get(order_id) for order_id in order_ids if order_id in self._unrecorded]

    def completed_ids(self) -> list[str]:
        """Returns the ids of the completed orders that are still in memory."""
        return list(self._completed.heads)

    def latest_completed(self, count: int) -> Iterator[OrderRecord]:
        """Yields up to `count` of the completed orders that are still in memory, newest first."""
        return map(self._completed.get, itertools.islice(reversed(self._completed.heads), count))

    def evictable(self, up_to_index: int, orders_max: int, except_ids: Iterable[str] = ()) -> list[str]:
        """Returns the ids of the orders that `Evict` would evict now."""
        kept = frozenset(except_ids)
        if (first := self.first_unrecorded_index(excluding=kept)) is not None:
            up_to_index = min(up_to_index, first - 1)
        found: list[str] = []
        for order_id in self._eviction_candidates():
            if len(found) == orders_max or self._completed.heads[order_id].ended_index > up_to_index:
                break
            if order_id not in kept and self._is_settled(order_id, up_to_index):
                found.append(order_id)
        return found

    def changed_index(self, order_id: str) -> int:
        """Returns that field of a completed order's record, without decoding it. Raises KeyError."""
        return self._completed.heads[order_id].changed_index

    def first_unrecorded_index(self, *, excluding: Collection[str] = ()) -> int | None:
        """Returns the log index of the oldest change that PostgreSQL may not have."""
        return next((index for order_id, index in self._unrecorded.items() if order_id not in excluding), None)

    def unrecorded_count_up_to(self, up_to_index: int) -> int:
        return sum(1 for _ in self._unrecorded_up_to(up_to_index))

    @property
    def remembered_count(self) -> int:
        """The number of completed orders that are still in memory."""
        return len(self._completed.heads)

    @property
    def completed_count(self) -> int:
        """The number of completed orders, including evicted ones."""
        return len(self._completed.heads) + len(self._evicted)

    @property
    def unrecorded_count(self) -> int:
        return len(self._unrecorded)

    def _eviction_candidates(self) -> Iterable[str]:
        return self._completed.heads

    def _is_settled(self, order_id: str, up_to_index: int) -> bool:
        """Whether nothing has happened to the order since this log index."""
        return self.changed_index(order_id) <= up_to_index

    def _load(self, order_id: str) -> OrderRecord | None:
        return self._completed.get(order_id) if order_id in self._completed.heads else None

    def _store(self, record: OrderRecord) -> None:
        self._keep(record)
        # PostgreSQL needs only the order's latest change, which replaces any earlier one that is still unrecorded.
        self._unrecorded.pop(record.order_id, None)
        self._unrecorded[record.order_id] = record.changed_index

    def _keep(self, record: OrderRecord) -> None:
        self._completed.put(record)
        self._index(record)

    def _index(self, record: OrderRecord) -> None:
        self._completed_ids_by_position[record.position] = record.order_id
        is_latest = self.last_sale is None or record.ended_index >= self.last_sale.ended_index
        if is_latest and record.state is OrderState.APPROVED:
            self.last_sale = WitnessedSale(record.order_id, record.position, record.ended_index, is_captured(record))

    def _drop(self, order_id: str) -> None:
        """Removes every trace of the order, so that PostgreSQL's record can take its place."""
        if order_id in self._completed.heads:
            head = self._completed.remove(order_id)
            self._completed_ids_by_position.pop(head.position, None)
        self._unrecorded.pop(order_id, None)
        self._evicted.discard(order_id)

    def _unrecorded_up_to(self, up_to_index: int) -> Iterator[str]:
        return itertools.takewhile(lambda order_id: self._unrecorded[order_id] <= up_to_index, self._unrecorded)

    def _mark_recorded(self, up_to_index: int, except_ids: Iterable[str] = ()) -> None:
        for order_id in set(self._unrecorded_up_to(up_to_index)).difference(except_ids):
            del self._unrecorded[order_id]

    def _evict(self, up_to_index: int, orders_max: int, except_ids: Iterable[str] = ()) -> Evicted:
        evicted = self.evictable(up_to_index, orders_max, except_ids)
        for order_id in evicted:
            head = self._completed.remove(order_id)
            self._completed_ids_by_position.pop(head.position, None)
            if head.changed_index > head.ended_index:
                self.evicted_changes.add(order_id, head.changed_index)
            self._evicted.add(order_id)
        return Evicted(len(evicted))

    def _reload(
        self, encoded: list[bytes], pages: Iterable[bytes], unrecorded: list[tuple[int, str]], evicted: bytes
    ) -> None:
        """Replaces the completed orders with those of a snapshot, and empties `encoded`."""
        self._completed = RecordPages(self.record_type)
        self._completed_ids_by_position = {}
        self._unrecorded = {order_id: index for index, order_id in unrecorded}
        self._evicted = OrderIds(evicted)
        self.last_sale = None
        for record in self._refill(encoded, pages):
            self._index(record)

    def _refill(self, encoded: list[bytes], pages: Iterable[bytes]) -> Iterator[OrderRecord]:
        """Stores and yields the records one by one. Decoding them all together would take several times the memory."""
        encoded.reverse()
        while encoded:
            record = self._completed.decode_record(encoded.pop())
            self._completed.put(record)
            yield record
        for page in pages:
            yield from self._completed.append_page(page)
