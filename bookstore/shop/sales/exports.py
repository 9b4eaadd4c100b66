"""Exports orders for accounting."""

from collections.abc import Iterable
from decimal import Decimal
from typing import Final

from bookstore.shop.sales.order_facts import local_time, sandbox_warning
from bookstore.shop.table_files import delimited, workbook
from utils.domain.money import format_cents
from utils.domain.order_number import order_number
from utils.domain.order_record import OrderRecord, OrderState
from utils.domain.order_status import status_of
from utils.domain.sales import sale_of_record

_NUMBERS: Final = (
    *("copies", "shipping", "total"),
    *("amount paid", "amount refunded", "net", "amount to refund", "tax percent", "tax", "tax refunded"),
)


def export_orders(
    records: Iterable[OrderRecord], suffix: str, time_zone: str = "", *, with_tests: bool = False
) -> bytes:
    """Returns a file for accounting: an Excel workbook if `suffix` is ".xlsx", else CSV."""
    columns = list(summary(OrderRecord("", OrderState.PENDING, 0, b"")))
    rows = (summary(record, time_zone) for record in records if with_tests or not record.is_test)
    if suffix.lower() != ".xlsx":
        return delimited(columns, (row.values() for row in rows), ",")
    cells = ([Decimal(text) if text and name in _NUMBERS else text for name, text in row.items()] for row in rows)
    return workbook("Orders", columns, cells)


def summary(record: OrderRecord, time_zone: str = "") -> dict[str, str]:
    """Returns the order's row in an export. An order that failed verification has no books or amounts."""
    order, bill, refund, sale = record.order, record.bill, record.refund, sale_of_record(record)

    def amount(amount_cents: int) -> str:
        return format_cents(amount_cents, order.currency) if order else ""

    paid, refunded = sale.paid_cents, sale.refunded_cents
    if bill is None:
        to_refund = paid - refunded if refund else 0
    else:
        to_refund = 0 if bill.is_disputed else max(0, paid - bill.refundable_cents - refunded)
    card = f"{order.instrument.brand} {order.instrument.last_four}".strip() if order else ""
    return {
        "order": record.order_id,
        "placed": local_time(record.accepted_at_ms, time_zone),
        "state": status_of(record),
        "books": "; ".join(f"{item.quantity} × {item.display_title}" for item in record.items),
        "copies": str(order.quantity) if order else "",
        "shipping": amount(order.shipping_cents) if order else "",
        "total": amount(order.amount_cents) if order else "",
        "payment": sandbox_warning(record) or card,
        "confirmation code": record.confirmation_code,
        "refunded": local_time(refund.requested_at_ms, time_zone) if refund else "",
        "refund code": refund.refund_code if refund else "",
        "sent": local_time(record.sent.sent_at_ms, time_zone) if record.sent else "",
        "number": order_number(record.position),
        "currency": order.currency if order else "",
        "payment method": order.instrument.method.value if order else "",
        "bill state": bill.state.value if bill else "",
        "amount paid": amount(paid),
        "amount refunded": amount(refunded),
        "net": amount(max(0, sale.net_cents)),
        "amount to refund": amount(to_refund),
        "tax percent": order.tax_percent if order else "",
        "tax": amount(sale.tax_cents),
        "tax refunded": amount(sale.tax_refunded_cents),
    }
