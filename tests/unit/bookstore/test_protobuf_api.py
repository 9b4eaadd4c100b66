"""A program that imports the shop library by its released paths gets and passes protobuf records."""

from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest

from bookstore.shop import bills, connection, orders, packing, parcels, privacy, refunds, slips
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from tests.support.bookstore.local_queue import ADA, ITEMS, KEY, LocalQueue
from utils.pb.order_queue_pb2 import GetOrderRequest, OrderRecord, QueuedOrder


@pytest.fixture
def queue(tmp_path: Path) -> LocalQueue:
    return LocalQueue(tmp_path)


@pytest.fixture
def shop(queue: LocalQueue) -> Iterator[Shop]:
    with (
        mock.patch.object(connection, "ClusterChannel", return_value=queue),
        Shop(queue_nodes=["127.0.0.1:1"], customers=CustomerData(KEY)) as shop,
    ):
        yield shop


def test_each_result_equals_the_queues_message(shop: Shop, queue: LocalQueue) -> None:
    # With the key, the results would have the decrypted texts, and the queue's messages the encrypted ones.
    shop.customers = None
    order_id = queue.record(queue.order(notify=True)).order_id

    def message() -> OrderRecord:
        return shop.run(shop.queue.GetOrder, GetOrderRequest(order_id=order_id, with_delivery=True), timeout=1).record

    assert orders.list_orders(shop, orders.OrderFilter()) == list(orders.iter_orders(shop)) == [message()]
    bills.record_payment(shop, order_id, "27.90", operator="ada")
    assert packing.mark_shipped(shop, order_id, operator="ada", tracking_url="RR1").HasField("sent")
    assert refunds.refund_part(shop, order_id, operator="ada", reason="Torn.", amount="1").record.HasField("bill")
    assert orders.find_orders(shop, orders.OrderFilter()).orders == [message()]
    refunds.refund_order(shop, order_id, operator="ada", reason="Lost.")
    bills.confirm_refunds(shop, order_id, [each.refund_id for each in message().bill.refunds], operator="ada")
    assert privacy.erase_order(shop, order_id).erased
    assert orders.get_order(shop, order_id) == message()


def test_functions_accept_protobuf_records(shop: Shop, queue: LocalQueue) -> None:
    queue.order()
    (record,) = orders.iter_orders(shop)
    assert (orders.STATES[record.state], orders.state_of(record)) == ("approved", "unpaid")
    assert (orders.items_of(record.order), orders.method_of(record.order)) == (list(ITEMS), "prepayment")
    assert orders.summary(record=record)["total"] == "27.90"
    assert parcels.printout(shop, iter([record])).without_slip == [(record, "it is waiting for payment")]
    assert "Emma" in slips.render_slips("monday", [slips.Parcel(record.order, ADA)])
    assert shop.require_customers().was_placed_by(record, ADA.customer.contact)


def test_functions_accept_any_iterable(queue: LocalQueue, shop: Shop) -> None:
    class Orders:
        def __iter__(self) -> Iterator[QueuedOrder]:
            return (record.order for record in orders.iter_orders(shop))

    queue.order()
    assert sorted(item.title for item in slips.pick_list(Orders())) == sorted(item.title for item in ITEMS)


def test_an_absent_order_reads_as_an_empty_one() -> None:
    order = OrderRecord(state=OrderRecord.STATE_REJECTED).order
    assert (orders.items_of(order), orders.currency_of(order), orders.method_of(order)) == ([], "EUR", "")
    assert order == QueuedOrder()
