"""Looks up, lists and exports orders."""

from collections.abc import Iterable, Iterator
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Final, Literal

import msgspec

from bookstore.shop.book_lists.files import delimited, workbook
from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import ShopError
from utils.domain import spelling
from utils.domain.money import format_cents
from utils.domain.order import PricedItem
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.pb.order_queue_pb2 import GetOrderRequest, OrderRecord, QueuedOrder
from utils.rpc.convert import priced_item_from_proto

FULFILMENT_TIMEOUT_S: Final = 15.0
STATES: Final = {
    OrderRecord.STATE_PENDING: "pending",
    OrderRecord.STATE_APPROVED: "approved",
    OrderRecord.STATE_REJECTED: "rejected",
}
_NUMBERS: Final = ("copies", "shipping", "total")


class OrderFilter(msgspec.Struct, frozen=True):
    """An order must match every field that is set. `sent=False` selects the orders that are waiting to be shipped."""

    state: Literal["pending", "approved", "rejected"] | None = None
    sent: bool | None = None
    day: date | None = None
    title_part: str | None = None
    id_prefix: str | None = None
    contact: str | None = None


class OrderOutcome(msgspec.Struct, frozen=True):
    """What a bulk operation did to one order. `packing_list` is set if the order is now on another packing list."""

    order_id: str
    error: ShopError | None = None
    packing_list: str | None = None


def get_order(shop: Shop, order_id: str) -> OrderRecord:
    """Returns the order with its encrypted delivery data. Raises NotFoundError."""
    request = GetOrderRequest(order_id=order_id, with_delivery=True)
    record: OrderRecord = shop.run(shop.queue.GetOrder, request, timeout=TIMEOUT_S).record
    return record


def iter_orders(shop: Shop, *, to_be_sent: bool = False, packing_list: str = "") -> Iterator[OrderRecord]:
    """Yields orders, oldest first, fetching one page at a time."""
    request = ListOrdersRequest(to_be_sent=to_be_sent, packing_list=packing_list)
    while True:
        page = shop.run(shop.fulfilment.ListOrders, request, timeout=FULFILMENT_TIMEOUT_S)
        yield from page.orders
        if not page.next:
            return
        request.after = page.next


def list_orders(shop: Shop, wanted: OrderFilter) -> list[OrderRecord]:
    """Returns the matching orders, oldest first.

    `wanted.day` is in this machine's time zone. `wanted.title_part` is matched against the titles that the books had
    when they were ordered.
    """
    title = spelling.key(wanted.title_part or "")
    return [
        record
        for record in iter_orders(shop, to_be_sent=wanted.sent is False)
        if (not wanted.state or STATES[record.state] == wanted.state)
        and (not wanted.sent or record.HasField("sent"))
        and (not wanted.day or local_time(record.order.accepted_at_ms).startswith(wanted.day.isoformat()))
        and (not title or any(title in spelling.key(item.display_title) for item in items_of(record.order)))
        and record.order_id.startswith(wanted.id_prefix or "")
        and (not wanted.contact or shop.require_customers().was_placed_by(record, wanted.contact))
    ]


def export_orders(records: Iterable[OrderRecord], suffix: str) -> bytes:
    """Returns a file for accounting: an Excel workbook if `suffix` is ".xlsx", else CSV."""
    columns, rows = list(summary(OrderRecord(state=OrderRecord.STATE_PENDING))), map(summary, records)
    if suffix.lower() != ".xlsx":
        return delimited(columns, (row.values() for row in rows), ",")
    cells = ([Decimal(text) if text and name in _NUMBERS else text for name, text in row.items()] for row in rows)
    return workbook("Orders", columns, cells)


def items_of(order: QueuedOrder) -> list[PricedItem]:
    return [priced_item_from_proto(item) for item in order.items]


def local_time(unix_ms: int) -> str:
    return f"{datetime.fromtimestamp(unix_ms / 1_000, UTC).astimezone():%Y-%m-%d %H:%M}" if unix_ms else ""


def summary(record: OrderRecord) -> dict[str, str]:
    """Returns the order's row in an export. An order that failed verification has no books or amounts."""
    order = record.order if record.HasField("order") else None
    return {
        "order": record.order_id,
        "placed": local_time(record.order.accepted_at_ms),
        "state": STATES[record.state],
        "books": "; ".join(f"{item.quantity} × {item.display_title}" for item in items_of(record.order)),
        "copies": str(sum(item.quantity for item in order.items)) if order else "",
        "shipping": format_cents(order.shipping_cents) if order else "",
        "total": format_cents(order.amount_cents) if order else "",
        "payment": f"{order.instrument.brand} {order.instrument.last_four}".strip() if order else "",
        "confirmation code": record.confirmation_code,
        "refunded": local_time(record.refund.requested_at_ms),
        "refund code": record.refund.refund_code,
        "sent": local_time(record.sent.sent_at_ms),
    }
