"""A demonstration that has no PostgreSQL yet works from the queue's memory."""

from unittest import mock

import pytest

from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import Context, MemoryQueue
from utils.pb.billing_pb2 import SetLiveRequest
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.rpc.errors import FailedPrecondition


def replica_of(queue: MemoryQueue) -> ShopReplica:
    archive = ShopRecordStore("")
    archive._query = archive._read = mock.AsyncMock(side_effect=ConnectionRefusedError)
    return ShopReplica(*queue.shared, archive=archive, awaits_postgres=lambda: True)


async def test_it_cannot_go_live_but_accepts_other_settings() -> None:
    queue = MemoryQueue()
    bills = BillServicer(replica_of(queue), read_interval_s=30)
    await bills.SetLive(SetLiveRequest(live=False), Context())
    with pytest.raises(FailedPrecondition, match="cannot go live without PostgreSQL"):
        await bills.SetLive(SetLiveRequest(live=True), Context())
    assert not queue.machine.is_live


async def test_it_lists_its_orders() -> None:
    queue = MemoryQueue()
    for command in (words.enqueue(1), words.complete(words.approved(1))):
        queue.consensus.apply(log_format.encode(command))
    page = await FulfilmentServicer(replica_of(queue)).ListOrders(ListOrdersRequest(), Context())
    assert [order.order_id for order in page.orders] == [words.order_id(1)]
