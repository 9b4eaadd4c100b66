"""Reads the orders that PostgreSQL does not have yet: the pending ones, and the completed ones that are unrecorded.

There can be thousands, and Raft's heartbeats share the event loop. So every scan yields to the loop after each slice.
"""

import asyncio
import bisect
from collections import Counter
from collections.abc import AsyncIterator, Collection
from operator import attrgetter
from typing import Final

from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.order_record import OrderRecord
from utils.rpc.errors import Unavailable
from utils.rpc.skipped_orders import SkippedOrders, of_type

# Every call decodes all unrecorded orders. With more than this, lists would slow down the recorder's catching up.
_UNRECORDED_MAX: Final = 2_000
# A slice takes about 2 ms, because the many lists of one page of the back office each run one in the same iteration.
_COMPLETED_SLICE: Final = 20
_PENDING_SLICE: Final = 200


class UnarchivedOrders:
    """The orders that were pending or unrecorded when this object was made. It serves one call.

    Query PostgreSQL afterwards, and ignore its rows for `read_ids`. An order that is recorded or evicted meanwhile is
    then counted exactly once.
    """

    def __init__(self, machine: ShopMachine, *, with_pending: bool) -> None:
        """Raises Unavailable if too many orders are unrecorded."""
        if machine.unrecorded_count > _UNRECORDED_MAX:
            raise Unavailable(f"{machine.unrecorded_count} orders are not yet in PostgreSQL: try again later")
        self._machine = machine
        self._pending = machine.queue.snapshot() if with_pending else []
        self._unrecorded_ids = machine.unrecorded_ids()
        self.read_ids: set[str] = set()

    async def completed(self, skipped: SkippedOrders) -> AsyncIterator[ShopRecord]:
        """Yields the latest record of each unrecorded order, unless it has been evicted since."""
        for number, order_id in enumerate(self._unrecorded_ids, 1):
            record = None
            with skipped.on_bug(order_id):
                record = self._machine.record(order_id)
            if record is not None:
                self.read_ids.add(order_id)
                yield record
            if number % _COMPLETED_SLICE == 0:
                await asyncio.sleep(0)

    async def find(self, wanted: RecordFilter, count: int, skipped: SkippedOrders) -> list[ShopRecord]:
        """Returns the first `count` matching orders. One for which the filter meets a bug is added to `skipped`."""
        found = await self._find_pending(wanted, count, skipped)
        async for record in self.completed(skipped):
            with skipped.on_bug(record.order_id, record.position):
                self.insert_if_wanted(found, wanted, record)
            del found[count:]
        return found

    def insert_if_wanted(self, found: list[ShopRecord], wanted: RecordFilter, record: OrderRecord) -> None:
        """Inserts the record, as a list shows it, into the sorted list `found`, unless the filter leaves it out."""
        marked = of_type(ShopRecord, self._machine.marked(record))
        # A wrong rank must fail now, and not when a later order is compared with this one.
        of_type(int, wanted.rank(marked))
        if of_type(bool, wanted.includes(marked)):
            bisect.insort(found, marked, key=wanted.rank)
            self.read_ids.add(marked.order_id)

    async def pending_copies(self, book_keys: Collection[str]) -> Counter[str]:
        """Returns the copies that pending orders want of these books. No keys means all books."""
        copies: Counter[str] = Counter()
        for number, record in enumerate(self._pending, 1):
            for item in record.items:
                if not book_keys or item.book_key in book_keys:
                    copies[item.book_key] += item.quantity
                    self.read_ids.add(record.order_id)
            if number % _PENDING_SLICE == 0:
                await asyncio.sleep(0)
        return copies

    async def _find_pending(self, wanted: RecordFilter, count: int, skipped: SkippedOrders) -> list[ShopRecord]:
        found: list[ShopRecord] = []
        for number, pending in enumerate(self._pending_in_range(wanted), 1):
            with skipped.on_bug(pending.order_id, pending.position):
                self.insert_if_wanted(found, wanted, pending)
            if len(found) == count:
                break
            if number % _PENDING_SLICE == 0:
                await asyncio.sleep(0)
        return found

    def _pending_in_range(self, wanted: RecordFilter) -> list[OrderRecord]:
        """Returns the pending orders between the filter's two positions, in the sequence of its list."""
        position = attrgetter("position")
        start = bisect.bisect_right(self._pending, wanted.after, key=position)
        end = bisect.bisect_left(self._pending, wanted.before, key=position) if wanted.before else None
        records = self._pending[start:end]
        return records[::-1] if wanted.newest_first else records
