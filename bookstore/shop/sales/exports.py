"""Exports orders as they are now, one in each row. ledger_export.py writes the entries, which never change."""

import itertools
from collections.abc import Iterable, Iterator
from decimal import Decimal
from typing import Final

import msgspec

from bookstore.shop.sales.order_facts import local_time, sandbox_warning
from bookstore.shop.table_files import delimited, workbook
from shop_rules.accounts.ledger import entries_of, is_simulated
from shop_rules.accounts.sales import sale_of_record
from shop_rules.orders.order_status import status_of
from shop_rules.record.bill import RETURNED
from shop_rules.record.entries import EntryKind, standing
from shop_rules.record.order_record import OrderRecord, OrderState
from utils.domain.money import format_cents

_NUMBERS: Final = (
    *("copies", "shipping", "total"),
    *("amount paid", "amount refunded", "net", "amount to refund", "tax percent", "tax", "tax refunded"),
    "net sales",
)


def export_orders(
    records: Iterable[OrderRecord], suffix: str, time_zone: str = "", *, with_tests: bool = False
) -> bytes:
    """Returns an Excel workbook if `suffix` is ".xlsx", else CSV. Unless `with_tests`, it applies `without_tests`."""
    columns = list(summary(OrderRecord("", OrderState.PENDING, 0, b"")))
    rows = (summary(record, time_zone) for record in (records if with_tests else without_tests(records)))
    cells = ([Decimal(text) if text and name in _NUMBERS else text for name, text in row.items()] for row in rows)
    return workbook("Orders", columns, cells) if suffix.lower() == ".xlsx" else delimited(columns, cells, ",")


def without_tests(records: Iterable[OrderRecord]) -> Iterator[OrderRecord]:
    """Leaves out the test orders and, if any order is paid with real money, all that are paid with simulated money."""
    remaining = (record for record in records if not record.is_test)
    # In a demonstration shop this list gets every order, so they are encoded to save memory.
    read, has_real = [], False
    for record in remaining:
        read.append(msgspec.msgpack.encode(record))
        if has_real := _is_real(record):
            break
    for record in itertools.chain(map(msgspec.msgpack.Decoder(OrderRecord).decode, read), remaining):
        if not (has_real and has_simulated_payment(record)):
            yield record


def has_simulated_payment(record: OrderRecord) -> bool:
    """An order that failed verification has no payment of either kind."""
    return record.order is not None and is_simulated(record)


def _is_real(record: OrderRecord) -> bool:
    if record.order is None or is_simulated(record):
        return False
    # Only its payment page tells whether an order is in Stripe's sandbox.
    return not record.order.instrument.method.is_hosted or bool(record.bill and record.bill.session_id)


def _full_refund(record: OrderRecord) -> tuple[int, str]:
    """Returns when the last part of a full refund was requested, or 0, and its code once all money is returned."""
    if record.refund:
        return record.refund.requested_at_ms, record.refund.refund_code
    if (bill := record.bill) is None or not bill.cancelled_cents:
        return 0, ""
    full_cents = bill.price_cents if bill.is_paid else bill.received_cents
    if bill.cancelled_cents < full_cents:
        return 0, ""
    parts = [refund for refund in bill.refunds if refund.amount_cents and not refund.is_surplus]
    returned = [refund for refund in parts if refund.state in RETURNED]
    is_done = returned and sum(refund.amount_cents for refund in returned) >= full_cents
    code = (returned[-1].provider_id or returned[-1].refund_id) if is_done else ""
    # The reversal of a payment can leave a refund without an amount.
    return (parts or bill.refunds)[-1].requested_at_ms, code


def summary(record: OrderRecord, time_zone: str = "") -> dict[str, str]:
    """Returns the order's row in an export. An order that failed verification has no books or amounts."""
    order, bill, refund, sale = record.order, record.bill, record.refund, sale_of_record(record)
    entries = entries_of(record)

    def amount(amount_cents: int) -> str:
        return format_cents(amount_cents, order.currency) if order else ""

    def methods(*kinds: EntryKind) -> str:
        return "; ".join(dict.fromkeys(entry.method for entry in standing(entries).values() if entry.kind in kinds))

    if bill is None:
        to_refund = sale.net_cents if refund else 0
    else:
        to_refund = bill.owed_cents if bill.is_disputed else max(0, sale.net_cents - bill.refundable_cents)
    card = f"{order.instrument.brand} {order.instrument.last_four}".strip() if order else ""
    practice = "practice, with no real money" if order and order.terms and order.terms.is_practice else ""
    refunded_at_ms, refund_code = _full_refund(record)
    return {
        "order": record.order_id,
        "placed": local_time(record.accepted_at_ms, time_zone),
        "state": status_of(record),
        "books": "; ".join(f"{item.quantity} × {item.display_title}" for item in record.items),
        "copies": str(order.quantity) if order else "",
        "shipping": amount(order.shipping_cents) if order else "",
        "total": amount(order.amount_cents) if order else "",
        "payment": sandbox_warning(record) or practice or card,
        "confirmation code": record.confirmation_code if bill is None or bill.is_paid else "",
        "refunded": local_time(refunded_at_ms, time_zone),
        "refund code": refund_code,
        "sent": local_time(record.sent.sent_at_ms, time_zone) if record.sent else "",
        "number": record.number,
        "currency": order.currency if order else "",
        "payment method": order.instrument.method.value if order else "",
        "bill state": bill.state.value if bill else "",
        "amount paid": amount(sale.paid_cents),
        "amount refunded": amount(sale.refunded_cents),
        "net": amount(sale.net_cents),
        "amount to refund": amount(to_refund),
        "tax percent": order.tax_percent if order else "",
        "tax": amount(sale.tax_cents),
        "tax refunded": amount(sale.tax_refunded_cents),
        "net sales": amount(sum(entry.amount_cents for entry in entries if not entry.kind.is_money)),
        "paid by": methods(EntryKind.PAYMENT),
        "refunded by": methods(EntryKind.REFUND, EntryKind.CHARGEBACK),
        "closed because": bill.closing.value if bill and bill.closing else "",
    }
