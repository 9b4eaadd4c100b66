"""Exports orders for accounting."""

from collections.abc import Iterable
from decimal import Decimal
from typing import Final

from bookstore.shop.sales.order_facts import (
    bill_of,
    currency_of,
    items_of,
    local_time,
    method_of,
    sandbox_warning,
    state_of,
)
from bookstore.shop.table_files import delimited, workbook
from utils.domain.money import format_cents
from utils.domain.order_number import order_number
from utils.domain.sales import sale_of
from utils.pb.order_queue_pb2 import OrderRecord

_NUMBERS: Final = (
    *("copies", "shipping", "total"),
    *("amount paid", "amount refunded", "net", "amount to refund", "tax percent", "tax", "tax refunded"),
)


def export_orders(
    records: Iterable[OrderRecord], suffix: str, time_zone: str = "", *, with_tests: bool = False
) -> bytes:
    """Returns a file for accounting: an Excel workbook if `suffix` is ".xlsx", else CSV."""
    columns = list(summary(OrderRecord(state=OrderRecord.STATE_PENDING)))
    rows = (summary(record, time_zone) for record in records if with_tests or not record.is_test)
    if suffix.lower() != ".xlsx":
        return delimited(columns, (row.values() for row in rows), ",")
    cells = ([Decimal(text) if text and name in _NUMBERS else text for name, text in row.items()] for row in rows)
    return workbook("Orders", columns, cells)


def summary(record: OrderRecord, time_zone: str = "") -> dict[str, str]:
    """Returns the order's row in an export. An order that failed verification has no books or amounts."""
    order, bill, has_order = record.order, bill_of(record), record.HasField("order")

    def amount(amount_cents: int) -> str:
        return format_cents(amount_cents, currency_of(order)) if has_order else ""

    sale = sale_of(
        order.amount_cents,
        order.tax_cents,
        bill,
        is_approved=record.state == OrderRecord.STATE_APPROVED,
        is_refunded=bool(record.refund.refund_code),
    )
    paid, refunded = sale.paid_cents, sale.refunded_cents
    if bill is None:
        to_refund = paid - refunded if record.HasField("refund") else 0
    else:
        to_refund = 0 if bill.is_disputed else max(0, paid - bill.refundable_cents - refunded)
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
        "tax": amount(sale.tax_cents),
        "tax refunded": amount(sale.tax_refunded_cents),
    }
