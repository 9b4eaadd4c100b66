"""Looks up, lists and exports orders."""

import re
import time
from collections.abc import Collection, Iterable, Iterator
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Final, Literal
from zoneinfo import ZoneInfo

import msgspec

from bookstore.shop.book_lists.files import delimited, workbook
from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, ShopError
from utils.domain import spelling
from utils.domain.bill import Bill, BillState
from utils.domain.mail import Mail, MailState
from utils.domain.money import CURRENCY_CODE, format_cents
from utils.domain.order import ORDER_ID, PricedItem
from utils.domain.order_number import order_number, position_of
from utils.money_text import display_amount
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.pb.order_queue_pb2 import GetOrderRequest, OrderRecord, QueuedOrder
from utils.rpc.convert import order_record_from_proto, payment_method_from_proto, priced_item_from_proto
from utils.rpc.mirror import struct_from_proto

FULFILMENT_TIMEOUT_S: Final = 15.0
STATES: Final = {
    OrderRecord.STATE_PENDING: "pending",
    OrderRecord.STATE_APPROVED: "approved",
    OrderRecord.STATE_REJECTED: "rejected",
}
State = Literal["pending", "approved", "rejected", "unpaid", "lapsed"]
_NUMBERS: Final = (
    *("copies", "shipping", "total"),
    *("amount paid", "amount refunded", "net", "amount to refund", "tax percent", "tax", "tax refunded"),
)


class OrderFilter(msgspec.Struct, frozen=True):
    """An order must match every field that is set. `sent=False` selects the orders that are waiting to be shipped.

    `state` is compared with `state_of`. `overdue` selects unpaid orders past their deadline, and `attention` the orders
    that have `problems`.
    """

    state: State | None = None
    sent: bool | None = None
    day: date | None = None
    title_part: str | None = None
    id_prefix: str | None = None
    contact: str | None = None
    overdue: bool = False
    attention: bool = False


class OrderOutcome(msgspec.Struct, frozen=True):
    """What a bulk operation did to one order. `packing_list` is set if the order is now on another packing list."""

    order_id: str
    error: ShopError | None = None
    packing_list: str | None = None


def resolve_order_id(shop: Shop, reference: str) -> str:
    """Returns the id for an order id or an order number, as people type them. All other operations take ids.

    Raises InvalidInputError if a number's check digit is wrong, and NotFoundError if no order has the number.
    """
    text = spelling.code(reference).lower()
    if ORDER_ID.fullmatch(text):
        return text
    digits = spelling.compact(re.sub(r"^(order)?\s*(no\b|nr\b|number|#)?[\s.:#]*", "", text))
    if (position := position_of(digits)) is None:
        if re.fullmatch(r"[0-9]{3,18}", digits):
            raise InvalidInputError(f"{reference!r} is a mistyped order number: its check digit does not match")
        return reference
    page = shop.run(shop.fulfilment.ListOrders, ListOrdersRequest(after=position - 1), timeout=FULFILMENT_TIMEOUT_S)
    if not page.orders or page.orders[0].position != position:
        raise NotFoundError(f"no order has the number {order_number(position)}")
    return str(page.orders[0].order_id)


def get_order(shop: Shop, order_id: str) -> OrderRecord:
    """Returns the order with its encrypted delivery data. Raises NotFoundError."""
    request = GetOrderRequest(order_id=order_id, with_delivery=True)
    record: OrderRecord = shop.run(shop.queue.GetOrder, request, timeout=TIMEOUT_S).record
    return record


def iter_orders(
    shop: Shop, *, to_be_sent: bool = False, packing_list: str = "", bill_states: Collection[BillState] = ()
) -> Iterator[OrderRecord]:
    """Yields orders, oldest first, fetching one page at a time."""
    request = ListOrdersRequest(to_be_sent=to_be_sent, packing_list=packing_list, bill_states=bill_states)
    while True:
        page = shop.run(shop.fulfilment.ListOrders, request, timeout=FULFILMENT_TIMEOUT_S)
        yield from page.orders
        if not page.next:
            return
        request.after = page.next


def list_orders(shop: Shop, wanted: OrderFilter, time_zone: str = "") -> list[OrderRecord]:
    """Returns the matching orders, oldest first.

    `wanted.day` is in `time_zone`, which defaults to this machine's. `wanted.title_part` is matched against the titles
    that the books had when they were ordered.
    """
    title = spelling.key(wanted.title_part or "")
    bill_states = [BillState.DUE] if wanted.state == "unpaid" or wanted.overdue else []
    return [
        record
        for record in iter_orders(shop, to_be_sent=wanted.sent is False, bill_states=bill_states)
        if (not wanted.state or state_of(record) == wanted.state)
        and (not wanted.sent or record.HasField("sent"))
        and (not wanted.day or local_time(record.order.accepted_at_ms, time_zone).startswith(wanted.day.isoformat()))
        and (not title or any(title in spelling.key(item.display_title) for item in items_of(record.order)))
        and record.order_id.startswith(wanted.id_prefix or "")
        and (not wanted.contact or shop.require_customers().was_placed_by(record, wanted.contact))
        and (not wanted.overdue or is_overdue(record))
        and (not wanted.attention or problems(record))
    ]


def export_orders(records: Iterable[OrderRecord], suffix: str, time_zone: str = "") -> bytes:
    """Returns a file for accounting, without test orders: an Excel workbook if `suffix` is ".xlsx", else CSV."""
    columns = list(summary(OrderRecord(state=OrderRecord.STATE_PENDING)))
    rows = (summary(record, time_zone) for record in records if not record.is_test)
    if suffix.lower() != ".xlsx":
        return delimited(columns, (row.values() for row in rows), ",")
    cells = ([Decimal(text) if text and name in _NUMBERS else text for name, text in row.items()] for row in rows)
    return workbook("Orders", columns, cells)


def items_of(order: QueuedOrder) -> list[PricedItem]:
    return [priced_item_from_proto(item) for item in order.items]


def bill_of(record: OrderRecord) -> Bill | None:
    return struct_from_proto(record.bill, Bill) if record.HasField("bill") else None


def mails_of(record: OrderRecord) -> list[Mail]:
    return [struct_from_proto(mail, Mail) for mail in record.mails]


def currency_of(order: QueuedOrder) -> str:
    return order.currency or CURRENCY_CODE


def method_of(order: QueuedOrder) -> str:
    return payment_method_from_proto(order.instrument.method).value if order.instrument.method else ""


def money(record: OrderRecord, amount_cents: int) -> str:
    """Returns an amount in the order's currency, such as "£12.50"."""
    return display_amount(amount_cents, currency_of(record.order))


def state_of(record: OrderRecord) -> str:
    """Returns a `State`. To the owner, "approved" means sold, so a billed order is approved only once it is paid."""
    if (bill := bill_of(record)) is None or bill.is_paid:
        return STATES[record.state]
    return "lapsed" if bill.closing else "unpaid"


def is_overdue(record: OrderRecord) -> bool:
    return state_of(record) == "unpaid" and record.bill.due_at_ms < time.time() * 1_000


def problems(record: OrderRecord) -> list[str]:
    """Describes what the owner has to deal with."""
    bill = bill_of(record) or Bill()
    found = [f"held: {notice.text}" for notice in bill.open_notices]
    if bill.owed_cents:
        found.append(f"a refund of {money(record, bill.owed_cents)} is owed")
    if bill.state is BillState.DUE and bill.received_cents:
        found.append(f"{money(record, bill.received_cents)} was received instead of {money(record, bill.amount_cents)}")
    if leftovers := unshipped_leftovers(record):
        found.append(leftovers)
    undeliverable = [mail.kind for mail in mails_of(record) if mail.state is MailState.UNDELIVERABLE]
    # Nobody can dismiss a failed email, so it stops being a problem when the order is settled.
    if undeliverable and order_record_from_proto(record).needs_personal_data:
        found.append(f"email was undeliverable: {', '.join(undeliverable)}")
    return found


def unshipped_leftovers(record: OrderRecord) -> str:
    """Describes the money or copies that partial refunds have left in an order that will never be shipped, or ""."""
    if not record.bill.is_paid or (order := order_record_from_proto(record)).is_sent or order.is_sold:
        return ""
    assert order.bill is not None
    command = f"`orders refund {order_number(record.position)}`"
    if cents := order.bill.refundable_cents:
        return f"nothing is left to ship, but {money(record, cents)} is not refunded: {command} refunds it"
    if order.items_left:
        return f"all money is refunded, but the copies are not back in stock: {command} returns them"
    return ""


def sandbox_warning(record: OrderRecord) -> str:
    """Returns "" unless the order was paid with a test card in Stripe's sandbox."""
    bill = bill_of(record)
    return "paid in Stripe's sandbox, with no real money" if bill and bill.is_sandbox and bill.received_cents else ""


def local_time(unix_ms: int, time_zone: str = "") -> str:
    zone = ZoneInfo(time_zone) if time_zone else None
    return f"{datetime.fromtimestamp(unix_ms / 1_000, UTC).astimezone(zone):%Y-%m-%d %H:%M}" if unix_ms else ""


def summary(record: OrderRecord, time_zone: str = "") -> dict[str, str]:
    """Returns the order's row in an export. An order that failed verification has no books or amounts."""
    order, bill, has_order = record.order, bill_of(record), record.HasField("order")

    def amount(amount_cents: int) -> str:
        return format_cents(amount_cents, currency_of(order)) if has_order else ""

    is_sale = state_of(record) == "approved"
    if bill is None:
        paid = order.amount_cents if is_sale else 0
        refunded = paid if record.refund.refund_code else 0
        to_refund = paid - refunded if record.HasField("refund") else 0
    else:
        paid, refunded = bill.received_cents, bill.refunded_cents
        to_refund = max(0, paid - bill.refundable_cents - refunded)
    tax = order.tax_cents if is_sale else 0
    return {
        "order": record.order_id,
        "placed": local_time(order.accepted_at_ms, time_zone),
        "state": state_of(record),
        "books": "; ".join(f"{item.quantity} × {item.display_title}" for item in items_of(order)),
        "copies": str(sum(item.quantity for item in order.items)) if has_order else "",
        "shipping": amount(order.shipping_cents),
        "total": amount(order.amount_cents),
        "payment": sandbox_warning(record) or f"{order.instrument.brand} {order.instrument.last_four}".strip(),
        "confirmation code": record.confirmation_code,
        "refunded": local_time(record.refund.requested_at_ms, time_zone),
        "refund code": record.refund.refund_code,
        "sent": local_time(record.sent.sent_at_ms, time_zone),
        "number": order_number(record.position),
        "currency": currency_of(order) if has_order else "",
        "payment method": method_of(order),
        "bill state": bill.state.value if bill else "",
        "amount paid": amount(paid),
        "amount refunded": amount(refunded),
        "net": amount(max(0, paid - refunded)),
        "amount to refund": amount(to_refund),
        "tax percent": order.tax_percent,
        "tax": amount(tax),
        # An order has one tax rate, so a refund's share of the tax is proportional. Halves are rounded up.
        "tax refunded": amount((2 * tax * min(refunded, paid) + paid) // (2 * paid) if paid else 0),
    }
