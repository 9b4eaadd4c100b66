"""Keeps completed orders in memory until PostgreSQL has them and the recorder evicts them (recorder.py).

The id of an evicted order is kept, because an order must never run twice.
"""

import itertools
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import NamedTuple

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.open_work import OpenWork
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.completed.evicted_changes import EvictedChanges
from order_queue.completed.record_pages import RecordPages, decode_record
from utils.domain.order_ids import OrderIds
from utils.domain.order_result import OrderState


class WitnessedSale(NamedTuple):
    """What the witnesses need to know of an approved order. It has no personal data, so it can outlast an erasure."""

    order_id: str
    position: int
    ended_index: int
    is_captured: bool


def is_captured(record: ShopRecord) -> bool:
    """Whether payment's journal must have the order."""
    is_simulated = record.order is not None and record.order.instrument.method.is_simulated
    return is_simulated and record.state is OrderState.APPROVED


class RetainedOrders:
    """The completed orders of a queue node. One with an unfinished refund or other open work is not evicted."""

    def __init__(self) -> None:
        self._completed = RecordPages()
        self._completed_ids_by_position: dict[int, str] = {}
        # The log index of each order's latest change, oldest first, until that change is known to be in PostgreSQL.
        self._unrecorded: dict[str, int] = {}
        # An ordered set of order ids, oldest refund request first.
        self._unfinished_refunds: dict[str, None] = {}
        self._evicted = OrderIds()
        self.evicted_changes = EvictedChanges()
        self.work = OpenWork()
        # This outlasts the order's eviction, but is not part of a snapshot.
        self.last_sale: WitnessedSale | None = None

    def is_evicted(self, order_id: str) -> bool:
        """Whether the order is completed and only PostgreSQL has its record."""
        return order_id in self._evicted

    def has_completed(self, order_id: str) -> bool:
        """Whether the order is completed, in memory or evicted. This decodes no record."""
        return order_id in self._completed.heads or order_id in self._evicted

    def unrecorded_ids(self) -> list[str]:
        """Returns the ids of the completed orders whose latest change PostgreSQL may not have."""
        return list(self._unrecorded)

    def first_unrecorded(self, count: int) -> list[ShopRecord]:
        """Returns the next `count` completed orders to write to PostgreSQL, oldest change first.

        Orders that changed at the same log index are always returned together, because MarkRecorded marks all of them
        as written. The result may therefore be longer than `count`.
        """
        chosen: list[ShopRecord] = []
        for order_id, index in self._unrecorded.items():
            if len(chosen) >= count and index != chosen[-1].changed_index:
                break
            chosen.append(self._completed.get(order_id))
        return chosen

    def unfinished_refunds(self, count: int, *, excluding: Collection[str] = ()) -> list[ShopRecord]:
        """Returns up to `count` orders whose refund was requested and is not complete."""
        waiting = (order_id for order_id in self._unfinished_refunds if order_id not in excluding)
        return [self._completed.get(order_id) for order_id in itertools.islice(waiting, count)]

    def completed_ids(self) -> list[str]:
        """Returns the ids of the completed orders that are still in memory."""
        return list(self._completed.heads)

    def latest_completed(self, count: int) -> Iterator[ShopRecord]:
        """Yields up to `count` of the completed orders that are still in memory, newest first."""
        return map(self._completed.get, itertools.islice(reversed(self._completed.heads), count))

    def evictable(self, up_to_index: int, orders_max: int) -> list[str]:
        """Returns the ids of the orders that `commands.Evict` would evict now."""
        if (first := self.first_unrecorded_index) is not None:
            up_to_index = min(up_to_index, first - 1)
        found: list[str] = []
        heads = self._completed.heads
        for order_id in self.work.without_work(heads):
            head = heads[order_id]
            if len(found) == orders_max or head.ended_index > up_to_index:
                break
            if head.changed_index <= up_to_index and order_id not in self._unfinished_refunds:
                found.append(order_id)
        return found

    def changed_index(self, order_id: str) -> int:
        """Returns that field of a completed order's record, without decoding it. Raises KeyError."""
        return self._completed.heads[order_id].changed_index

    def rewrite_completed(self, rewrite: Callable[[ShopRecord], ShopRecord]) -> None:
        """Replaces records without a command. This is only for preparing the state of a new cluster."""
        for order_id in self.completed_ids():
            record = self._completed.get(order_id)
            rewritten = rewrite(record)
            if rewritten is not record:
                self._keep(rewritten)

    @property
    def first_unrecorded_index(self) -> int | None:
        """The log index of the oldest change that PostgreSQL may not have."""
        return next(iter(self._unrecorded.values()), None)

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

    def _load(self, order_id: str) -> ShopRecord | None:
        return self._completed.get(order_id) if order_id in self._completed.heads else None

    def _store(self, record: ShopRecord) -> None:
        self._keep(record)
        # PostgreSQL needs only the order's latest change, which replaces any earlier one that is still unrecorded.
        self._unrecorded.pop(record.order_id, None)
        self._unrecorded[record.order_id] = record.changed_index

    def _keep(self, record: ShopRecord) -> None:
        self._completed.put(record)
        self._index(record)

    def _index(self, record: ShopRecord) -> None:
        self._completed_ids_by_position[record.position] = record.order_id
        self.work.track(record)
        is_latest = self.last_sale is None or record.ended_index >= self.last_sale.ended_index
        if is_latest and record.state is OrderState.APPROVED:
            self.last_sale = WitnessedSale(record.order_id, record.position, record.ended_index, is_captured(record))

    def _drop(self, order_id: str) -> None:
        """Removes every trace of the order, so that PostgreSQL's record can take its place."""
        if order_id in self._completed.heads:
            head = self._completed.remove(order_id)
            self._completed_ids_by_position.pop(head.position, None)
        self._unrecorded.pop(order_id, None)
        self._unfinished_refunds.pop(order_id, None)
        self._evicted.discard(order_id)
        self.work.discard(order_id)

    def _mark_recorded(self, up_to_index: int) -> None:
        recorded = itertools.takewhile(lambda order_id: self._unrecorded[order_id] <= up_to_index, self._unrecorded)
        for order_id in list(recorded):
            del self._unrecorded[order_id]

    def _evict(self, up_to_index: int, orders_max: int) -> commands.Evicted:
        evicted = self.evictable(up_to_index, orders_max)
        for order_id in evicted:
            head = self._completed.remove(order_id)
            self._completed_ids_by_position.pop(head.position, None)
            if head.changed_index > head.ended_index:
                self.evicted_changes.add(order_id, head.changed_index)
            self._evicted.add(order_id)
        return commands.Evicted(len(evicted))

    def _reload(
        self, encoded: list[bytes], pages: Iterable[bytes], unrecorded: list[tuple[int, str]], evicted: bytes
    ) -> None:
        """Replaces the completed orders with those of a snapshot, and empties `encoded`."""
        self._completed = RecordPages()
        self._completed_ids_by_position = {}
        self._unrecorded = {order_id: index for index, order_id in unrecorded}
        self._evicted = OrderIds(evicted)
        self.work = OpenWork()
        self.last_sale = None
        requested: list[tuple[int, str]] = []
        for record in self._refill(encoded, pages):
            self._index(record)
            if record.refund is not None and not record.refund.done_index:
                requested.append((record.refund.requested_index, record.order_id))
        self._unfinished_refunds = dict.fromkeys(order_id for _, order_id in sorted(requested))

    def _refill(self, encoded: list[bytes], pages: Iterable[bytes]) -> Iterator[ShopRecord]:
        """Stores and yields the records one by one. Decoding them all together would take several times the memory."""
        encoded.reverse()
        while encoded:
            record = decode_record(encoded.pop())
            self._completed.put(record)
            yield record
        for page in pages:
            yield from self._completed.append_page(page)
