"""Keeps completed orders in memory until PostgreSQL has them and the recorder evicts them (recorder.py).

The id of an evicted order is kept, because an order must never run twice.
"""

import itertools
from collections import OrderedDict
from collections.abc import Collection
from typing import Final

import msgspec

from order_queue.shop import commands
from order_queue.shop.completed.evicted_changes import EvictedChanges
from order_queue.shop.completed.open_work import OpenWork
from shop_rules.record.order_record import OrderRecord, OrderState
from utils.domain.order_ids import OrderIds

# A search for the latest approved order decodes at most this many records.
_SEARCHED_MAX: Final = 200


class RetainedOrders:
    """An order with an unfinished refund or open work (open_work.py) is not evicted."""

    def __init__(self) -> None:
        # Completed orders are kept as encoded bytes, which take a third of the memory of objects and which the garbage
        # collector does not have to traverse.
        self._completed: dict[str, bytes] = {}
        self._completed_ids_by_position: dict[int, str] = {}
        # The log index of each order's latest change, oldest first, until that change is known to be in PostgreSQL.
        self._unrecorded: OrderedDict[str, int] = OrderedDict()
        # An ordered set of order ids, oldest refund request first.
        self._unfinished_refunds: dict[str, None] = {}
        self._evicted = OrderIds()
        self.evicted_changes = EvictedChanges()
        self.work = OpenWork()
        self._encoder = msgspec.msgpack.Encoder()
        self._decoder = msgspec.msgpack.Decoder(OrderRecord)

    def is_evicted(self, order_id: str) -> bool:
        """Whether the order is completed and only PostgreSQL has its record."""
        return order_id in self._evicted

    def first_unrecorded(self, count: int) -> list[OrderRecord]:
        """Returns the next `count` completed orders to write to PostgreSQL, oldest change first.

        Orders that changed at the same log index are always returned together, because MarkRecorded marks all of them
        as written. The result may therefore be longer than `count`.
        """
        chosen: list[OrderRecord] = []
        for order_id, index in self._unrecorded.items():
            if len(chosen) >= count and index != chosen[-1].changed_index:
                break
            chosen.append(self._decoder.decode(self._completed[order_id]))
        return chosen

    def unfinished_refunds(self, count: int, *, excluding: Collection[str] = ()) -> list[OrderRecord]:
        """Returns up to `count` orders whose refund was requested and is not complete."""
        waiting = (order_id for order_id in self._unfinished_refunds if order_id not in excluding)
        return [self._decoder.decode(self._completed[order_id]) for order_id in itertools.islice(waiting, count)]

    def completed_ids(self) -> list[str]:
        """Returns the ids of the completed orders that are still in memory."""
        return list(self._completed)

    def last_approved(self) -> OrderRecord | None:
        records = map(self._decoder.decode, itertools.islice(reversed(self._completed.values()), _SEARCHED_MAX))
        return next((record for record in records if record.state is OrderState.APPROVED), None)

    def evictable(self, up_to_index: int, orders_max: int) -> list[str]:
        """Returns the ids of the orders that `commands.Evict` would evict now."""
        if (first := self.first_unrecorded_index) is not None:
            up_to_index = min(up_to_index, first - 1)
        found: list[str] = []
        for order_id, data in self._completed.items():
            if order_id in self.work:
                continue
            record = self._decoder.decode(data)
            if len(found) == orders_max or record.ended_index > up_to_index:
                break
            if record.changed_index <= up_to_index and order_id not in self._unfinished_refunds:
                found.append(order_id)
        return found

    @property
    def first_unrecorded_index(self) -> int | None:
        """The log index of the oldest change that PostgreSQL may not have."""
        return next(iter(self._unrecorded.values()), None)

    @property
    def remembered_count(self) -> int:
        """The number of completed orders that are still in memory."""
        return len(self._completed)

    @property
    def completed_count(self) -> int:
        """The number of completed orders, including evicted ones."""
        return len(self._completed) + len(self._evicted)

    @property
    def unrecorded_count(self) -> int:
        return len(self._unrecorded)

    def _load(self, order_id: str) -> OrderRecord | None:
        encoded = self._completed.get(order_id)
        return None if encoded is None else self._decoder.decode(encoded)

    def _store(self, record: OrderRecord) -> None:
        self._keep(record)
        # PostgreSQL needs only the order's latest change, which replaces any earlier one that is still unrecorded.
        self._unrecorded[record.order_id] = record.changed_index
        self._unrecorded.move_to_end(record.order_id)

    def _keep(self, record: OrderRecord) -> None:
        self._completed[record.order_id] = self._encoder.encode(record)
        self._completed_ids_by_position[record.position] = record.order_id
        self.work.track(record)

    def _drop(self, order_id: str) -> None:
        """Removes every trace of the order, so that PostgreSQL's record can take its place."""
        if (record := self._load(order_id)) is not None:
            del self._completed[order_id]
            self._completed_ids_by_position.pop(record.position, None)
        self._unrecorded.pop(order_id, None)
        self._unfinished_refunds.pop(order_id, None)
        self._evicted.discard(order_id)
        self.work.discard(order_id)

    def _mark_recorded(self, up_to_index: int) -> None:
        while (first := self.first_unrecorded_index) is not None and first <= up_to_index:
            self._unrecorded.popitem(last=False)

    def _evict(self, up_to_index: int, orders_max: int) -> commands.Evicted:
        evicted = self.evictable(up_to_index, orders_max)
        for order_id in evicted:
            record = self._decoder.decode(self._completed.pop(order_id))
            self._completed_ids_by_position.pop(record.position, None)
            if record.changed_index > record.ended_index:
                self.evicted_changes.add(order_id, record.changed_index)
            self._evicted.add(order_id)
        return commands.Evicted(len(evicted))

    def _dump(self) -> tuple[list[bytes], list[tuple[int, str]], bytes]:
        """Returns the arguments of `_reload`."""
        unrecorded = [(index, order_id) for order_id, index in self._unrecorded.items()]
        return list(self._completed.values()), unrecorded, self._evicted.dump()

    def _reload(self, completed: list[bytes], unrecorded: list[tuple[int, str]], evicted: bytes) -> None:
        """Replaces the state, and empties `completed`."""
        self._completed, self._completed_ids_by_position, self.work = {}, {}, OpenWork()
        requested: list[tuple[int, str]] = []
        # Convert one record at a time. Decoding all records together would take several times the memory.
        completed.reverse()
        while completed:
            # Re-encode the record: an older version may have encoded it differently, and snapshots must be identical.
            self._keep(record := self._decoder.decode(completed.pop()))
            if record.refund is not None and not record.refund.done_index:
                requested.append((record.refund.requested_index, record.order_id))
        self._unfinished_refunds = dict.fromkeys(order_id for _, order_id in sorted(requested))
        self._unrecorded = OrderedDict((order_id, index) for index, order_id in unrecorded)
        self._evicted = OrderIds(evicted)
