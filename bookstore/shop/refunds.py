"""Refunds approved orders."""

from bookstore.shop.connection import TIMEOUT_S, Shop
from utils.pb.order_queue_pb2 import OrderRecord
from utils.pb.refund_pb2 import RequestRefundRequest


def refund_order(
    shop: Shop, order_id: str, *, operator: str, reason: str, restock: bool = True, wait_s: float = 0
) -> OrderRecord:
    """Requests a full refund, and waits up to `wait_s` for it. It is complete once `refund.refund_code` is set.

    The customer sees `reason`. Idempotent: the first request wins. Raises RefusedError unless the order is approved.
    """
    request = RequestRefundRequest(
        order_id=order_id, operator=operator, reason=reason, restock=restock, wait_ms=max(0, int(wait_s * 1_000))
    )
    record: OrderRecord = shop.run(shop.refunds.RequestRefund, request, timeout=wait_s + TIMEOUT_S).record
    return record
