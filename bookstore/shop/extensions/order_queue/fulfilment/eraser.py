"""Erases the personal data of old orders. The eraser runs only on the queue's leader.

An order's age is measured by PostgreSQL's clock, from the time when the completed order was written there.
"""

import contextlib
from typing import Final

from bookstore.shop.extensions.order_queue.change_servicer import OrderChanger
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.changes.personal_data import EraseAll
from order_queue.records.record_store import STORE_ERRORS
from order_queue.replica import RecordLost
from utils.identity.permissions import ORDER_QUEUE
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.rpc.skipped_orders import SkippedOrders, ends_all_work
from utils.runtime.retries import repeat

_DAY_S: Final = 86_400.0
_INTERVAL_S: Final = 60.0
# At most this many orders are erased per interval. Each erasure temporarily loads the order back into the queue's
# memory.
_ORDERS_MAX: Final = 500


class Eraser:
    def __init__(self, replica: ShopReplica) -> None:
        self._replica = replica
        self._machine = replica.machine
        self._changer = OrderChanger(replica)

    async def run(self, after_days: float) -> None:
        async def step() -> None:
            if self._replica.node.status.ready:
                await self.erase_old(after_days)

        await repeat("erase old personal data", step, every_s=_INTERVAL_S, survives=(*STORE_ERRORS, ServiceError))

    async def erase_old(self, after_days: float) -> None:
        archive = self._replica.configured_archive
        assert archive is not None
        due = await archive.erasable(after_days * _DAY_S, _ORDERS_MAX, self._machine.test_below)
        skipped = SkippedOrders(ORDER_QUEUE, passes=ends_all_work)
        for order_id in due:
            # A lost record has its own alarm, and must not hold up the erasure of other orders.
            # An order that has changed since it was written to PostgreSQL may need its data again.
            with skipped.on_bug(order_id), contextlib.suppress(RecordLost, FailedPrecondition):
                await self._changer.change(order_id, EraseAll())
