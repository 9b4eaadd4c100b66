"""Exports orders as they are now, one in each row. ledger_export.py writes the entries, which never change."""

import io
import itertools
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from typing import IO, Final

import msgspec

from bookstore.shop.rules.accounts.ledger import entries_of, is_simulated
from bookstore.shop.rules.accounts.sales import sale_of_record
from bookstore.shop.rules.orders.order_status import status_of
from bookstore.shop.rules.record.bill import RETURNED
from bookstore.shop.rules.record.entries import Entry, EntryKind, standing
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.order_facts import local_time, sandbox_warning
from utils.domain.money import format_cents
from utils.domain.order_result import OrderState
from utils.text.table_files import Value, write_delimited, write_workbook

_NUMBERS: Final = (
    *("copies", "shipping", "total"),
    *("amount paid", "amount refunded", "net", "amount to refund", "tax percent", "tax", "tax refunded"),
    "net sales",
)


def export_orders(
    records: Iterable[ShopRecord], suffix: str, time_zone: str = "", *, with_tests: bool = False
) -> bytes:
    """Returns an Excel workbook if `suffix` is ".xlsx", else CSV. Unless `with_tests`, it applies `without_tests`."""
    content = io.BytesIO()
    write_orders(content, records if with_tests else without_tests(records), suffix, time_zone)
    return content.getvalue()


def write_orders(file: IO[bytes], records: Iterable[ShopRecord], suffix: str, time_zone: str = "") -> None:
    """Writes all the records in the format of `export_orders`, and keeps only one of them in memory."""
    columns = list(summary(ShopRecord("", OrderState.PENDING, 0, b"")))
    rows = (_cells(summary(record, time_zone)) for record in records)
    if suffix.lower() == ".xlsx":
        write_workbook(file, "Orders", columns, rows)
    else:
        write_delimited(file, columns, rows, ",")


def _cells(row: dict[str, str]) -> list[Value]:
    return [Decimal(text) if text and name in _NUMBERS else text for name, text in row.items()]


def without_tests(records: Iterable[ShopRecord]) -> Iterator[ShopRecord]:
    """Leaves out the test orders and, if any order is paid with real money, all that are paid with simulated money."""
    remaining = iter(records)
    # In a demonstration shop this list gets every order. A caller that can read twice avoids it with `export_rule`.
    read: list[bytes] = []

    def remember(record: ShopRecord) -> ShopRecord:
        read.append(msgspec.msgpack.encode(record))
        return record

    is_kept = export_rule(map(remember, remaining))
    decoded = map(msgspec.msgpack.Decoder(ShopRecord).decode, read)
    yield from filter(is_kept, itertools.chain(decoded, remaining))


def export_rule(records: Iterable[ShopRecord]) -> Callable[[ShopRecord], bool]:
    """Returns the filter of `without_tests`, for a second pass over the records. Reads up to the first real payment."""
    has_real = any(_is_real(record) for record in records if not record.is_test)
    return lambda record: not record.is_test and not (has_real and has_simulated_payment(record))


def has_simulated_payment(record: ShopRecord) -> bool:
    """An order that failed verification has no payment of either kind."""
    return record.order is not None and is_simulated(record)


def _is_real(record: ShopRecord) -> bool:
    if record.order is None or is_simulated(record):
        return False
    # Only its payment page tells whether an order is in Stripe's sandbox.
    return not record.order.instrument.method.is_hosted or bool(record.bill and record.bill.session_id)


def _full_refund(record: ShopRecord) -> tuple[int, str]:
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


def summary(record: ShopRecord, time_zone: str = "") -> dict[str, str]:
    """Returns the order's row in an export. An order that failed verification has no books or amounts."""
    return _order_columns(record, time_zone) | _money_columns(record)


def _order_columns(record: ShopRecord, time_zone: str) -> dict[str, str]:
    order = record.order
    bill = record.bill
    refunded_at_ms, refund_code = _full_refund(record)
    return {
        "order": record.order_id,
        "placed": local_time(record.accepted_at_ms, time_zone),
        "state": status_of(record),
        "books": "; ".join(f"{item.quantity} × {item.display_title}" for item in record.items),
        "copies": str(order.quantity) if order else "",
        "shipping": _amount(record, order.shipping_cents) if order else "",
        "total": _amount(record, order.amount_cents) if order else "",
        "payment": sandbox_warning(record) or _instrument(record),
        "confirmation code": record.confirmation_code if bill is None or bill.is_paid else "",
        "refunded": local_time(refunded_at_ms, time_zone),
        "refund code": refund_code,
        "sent": local_time(record.sent.sent_at_ms, time_zone) if record.sent else "",
        "number": record.number,
        "currency": order.currency if order else "",
        "payment method": order.instrument.method.value if order else "",
        "bill state": bill.state.value if bill else "",
    }


def _money_columns(record: ShopRecord) -> dict[str, str]:
    order = record.order
    bill = record.bill
    sale = sale_of_record(record)
    entries = entries_of(record)
    net_sales_cents = sum(entry.amount_cents for entry in entries if not entry.kind.is_money)
    return {
        "amount paid": _amount(record, sale.paid_cents),
        "amount refunded": _amount(record, sale.refunded_cents),
        "net": _amount(record, sale.net_cents),
        "amount to refund": _amount(record, _cents_to_refund(record, sale.net_cents)),
        "tax percent": order.tax_percent if order else "",
        "tax": _amount(record, sale.tax_cents),
        "tax refunded": _amount(record, sale.tax_refunded_cents),
        "net sales": _amount(record, net_sales_cents),
        "paid by": _methods(entries, EntryKind.PAYMENT),
        "refunded by": _methods(entries, EntryKind.REFUND, EntryKind.CHARGEBACK),
        "closed because": bill.closing.value if bill and bill.closing else "",
    }


def _amount(record: ShopRecord, amount_cents: int) -> str:
    return format_cents(amount_cents, record.order.currency) if record.order else ""


def _instrument(record: ShopRecord) -> str:
    order = record.order
    if order is None:
        return ""
    if order.terms and order.terms.is_practice:
        return "practice, with no real money"
    return f"{order.instrument.brand} {order.instrument.last_four}".strip()


def _methods(entries: tuple[Entry, ...], *kinds: EntryKind) -> str:
    methods = [entry.method for entry in standing(entries).values() if entry.kind in kinds]
    return "; ".join(dict.fromkeys(methods))


def _cents_to_refund(record: ShopRecord, net_cents: int) -> int:
    bill = record.bill
    if bill is None:
        return net_cents if record.refund else 0
    if bill.is_disputed:
        return bill.owed_cents
    return max(0, net_cents - bill.refundable_cents)
