"""A demonstration that has no PostgreSQL yet works from the queue's memory."""

from unittest import mock

import pytest

from order_queue.shop import log_format
from order_queue.shop.records.record_store import RecordStore
from order_queue.shop.released.rpcs import ReleasedServicer
from tests.support.order_queue import Context, MemoryQueue
from tests.unit.order_queue import words
from utils.pb.billing_pb2 import SetLiveRequest
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.rpc.errors import FailedPrecondition


def servicer_of(queue: MemoryQueue) -> ReleasedServicer:
    archive = RecordStore("")
    archive._query = mock.AsyncMock(side_effect=ConnectionRefusedError)
    return ReleasedServicer(*queue.shared, archive=archive, read_interval_s=30, awaits_postgres=lambda: True)


async def test_it_cannot_go_live_but_accepts_other_settings() -> None:
    queue = MemoryQueue()
    await servicer_of(queue).SetLive(SetLiveRequest(live=False), Context())
    with pytest.raises(FailedPrecondition, match="cannot go live without PostgreSQL"):
        await servicer_of(queue).SetLive(SetLiveRequest(live=True), Context())
    assert not queue.machine.is_live


async def test_it_lists_its_orders() -> None:
    queue = MemoryQueue()
    for command in (words.enqueue(1), words.complete(words.approved(1))):
        queue.consensus.apply(log_format.encode(command))
    page = await servicer_of(queue).ListOrders(ListOrdersRequest(), Context())
    assert [order.order_id for order in page.orders] == [words.order_id(1)]
