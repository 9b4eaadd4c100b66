"""Adds bills, refunds, email, fulfilment and the ledger to a node of the order queue."""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from pathlib import Path

from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.bills.refund_servicer import RefundServicer
from bookstore.shop.extensions.order_queue.change_servicer import ChangeServicer
from bookstore.shop.extensions.order_queue.fulfilment.customer_servicer import CustomerServicer
from bookstore.shop.extensions.order_queue.fulfilment.eraser import Eraser
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.mail.outbox_servicer import OutboxServicer
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from bookstore.shop.extensions.order_queue.servicer import ShopQueueServicer
from bookstore.shop.extensions.order_queue.stay_live import stay_live
from bookstore.shop.extensions.order_queue.wakeups import LIVE, shop_topics_of
from order_queue.config import QueueConfig
from order_queue.extension import Extension
from order_queue.machine import QueueMachine
from order_queue.memory import DEFAULT_MIB
from order_queue.replica import QueueReplica
from utils.identity.live_marker import live_marker
from utils.observe import metrics
from utils.runtime.retries import keep_running


class ShopExtension(Extension):
    replica_type = ShopReplica
    rows = SHOP_ROWS

    def new_machine(self, *, ageing: int = 0, memory_mib: int = DEFAULT_MIB) -> ShopMachine:
        return ShopMachine(ageing=ageing, memory_mib=memory_mib)

    def new_archive(self, dsn: str) -> ShopRecordStore:
        return ShopRecordStore(dsn)

    def topics(self, machine: QueueMachine) -> Callable[[object], list[str]]:
        return partial(shop_topics_of, machine)

    def servicers(self, replica: QueueReplica, config: QueueConfig) -> list[object]:
        assert isinstance(replica, ShopReplica)
        self._replica = replica
        self._outbox = OutboxServicer(replica)
        metrics.watch("bookstore.orders.unpaid", lambda: len(replica.machine.work.unpaid))
        metrics.watch("bookstore.orders.unmailed", lambda: len(replica.machine.work.next_mails))
        bills = BillServicer(
            replica, read_interval_s=config.bill_read_interval_s, is_etcd_open=config.open_etcd == "on"
        )
        return [
            ShopQueueServicer(replica, check_bill=bills.check_soon),
            ShopArchiveServicer(replica),
            ChangeServicer(replica),
            FulfilmentServicer(replica),
            CustomerServicer(replica),
            RefundServicer(replica),
            bills,
            self._outbox,
        ]

    def background_work(self, config: QueueConfig) -> Iterator[Coroutine[None, None, None]]:
        yield keep_running(stay_live, self._replica)
        if marker := live_marker():
            yield keep_running(self._mark_when_live, marker)
        yield keep_running(self._outbox.keep_expiring)
        if config.database_url and config.personal_data_days:
            yield keep_running(Eraser(self._replica).run, config.personal_data_days)

    async def _mark_when_live(self, marker: Path) -> None:
        """Creates the marker once the queue has applied SetLive. The settings go live only after that command."""
        while not self._replica.machine.is_live:
            await self._replica.wakeups.wait(LIVE)
        # Each start creates it again, so it need not be synced.
        await asyncio.to_thread(marker.touch)
