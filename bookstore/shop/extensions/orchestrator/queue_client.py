"""The shop's client of the order queue, which also reads bills and makes a customer's changes."""

import msgspec

from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.clients.order_queue import BlockingOrderQueue
from utils.domain.order_record import OrderRecord
from utils.pb import change_pb2, customer_pb2, order_queue_pb2 as pb
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.pb.customer_pb2_grpc import CustomerServiceStub


class ShopQueue(BlockingOrderQueue):
    """Every record that it returns is a ShopRecord."""

    @staticmethod
    def read_record(message: pb.OrderRecord) -> ShopRecord:
        return order_record_from_proto(message)

    def get_with_delivery(self, order_id: str, *, timeout_s: float) -> ShopRecord:
        """Returns the order with its encrypted data, without waiting. Raises NotFound."""
        return as_shop_record(self.get_order(order_id, wait_s=0, timeout_s=timeout_s, with_delivery=True))

    def find_order(self, position: int, *, timeout_s: float) -> ShopRecord:
        """Returns the approved order at this position, with its encrypted data. Raises NotFound."""
        request = customer_pb2.FindOrderRequest(position=position)
        response = self._run(CustomerServiceStub(self._channel).FindOrder(request, timeout=timeout_s))
        return as_shop_record(self._opened(response.record))

    def change(self, order_id: str, change: msgspec.Struct, *, timeout_s: float) -> ShopRecord:
        """Makes a customer's change. Raises FailedPrecondition if the order refuses it."""
        text = msgspec.json.encode(change).decode()
        request = change_pb2.ChangeOrderRequest(order_id=order_id, change=text)
        response = self._run(ChangeServiceStub(self._channel).ChangeOrder(request, timeout=timeout_s))
        return as_shop_record(self._opened(response.record))


def as_shop_record(record: OrderRecord) -> ShopRecord:
    """Narrows the type of a record that a ShopQueue returned through the checkout's code."""
    assert isinstance(record, ShopRecord), "the record was not read by a ShopQueue"
    return record
