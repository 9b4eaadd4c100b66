"""Prints orders for `bookstore orders`."""

import itertools
import re
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData, address_lines
from bookstore.shop.errors import NotConfiguredError, ShopError
from bookstore.shop.fulfilment.packing import tracking_label
from bookstore.shop.owner_money import with_amounts
from bookstore.shop.rules.accounts.ledger import entries_of, paid_by
from bookstore.shop.rules.billing.lost_sales import is_restock_skipped
from bookstore.shop.rules.invoices.document import title_of
from bookstore.shop.rules.orders.order_status import status_of
from bookstore.shop.rules.record.bill import OWED, Bill, BillRefund, BillState, RefundState
from bookstore.shop.rules.record.entries import EntryKind
from bookstore.shop.rules.record.order_states import FulfilmentState
from bookstore.shop.rules.record.shop_record import ShopRecord, WholeRefund
from bookstore.shop.rules.record.withdrawal import Withdrawal
from bookstore.shop.sales.accounts import kind_label, method_label
from bookstore.shop.sales.exports import summary
from bookstore.shop.sales.order_facts import (
    charge_name,
    due_cents,
    is_counter_sale,
    is_overdue,
    local_time,
    money,
    origin,
    problems,
    sandbox_warning,
)
from bookstore.shop.sales.order_timeline import CLOSINGS
from bookstore.shop.sales.pending import Wait
from bookstore.shop.sales.withdrawals import refund_by_ms, unsettled
from bookstore.shop.storage import read_settings
from utils.domain.money import CURRENCY_CODE, format_cents
from utils.domain.order import QueuedOrder
from utils.domain.order_result import OrderState
from utils.rpc.skipped_orders import SkippedOrders
from utils.settings.schema import ShopSettings
from utils.text import addresses

# Control characters and direction overrides, with which a customer's text could rewrite the screen.
_CONTROLS: Final = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")
_REFUND_STATES: Final = {
    RefundState.REQUESTED: "not done yet",
    RefundState.OWED: "owed",
    RefundState.PENDING: "pending at the provider",
    RefundState.SUCCEEDED: "done",
    RefundState.FAILED: "failed",
    RefundState.REPAID: "repaid by hand",
}
# Scripts read the id from the first column.
_LIST_LINE: Final = "{:32}  {:>8}  {:10}  {:8}  {:11}  {:>10} {:3}  {:10}  {}"


def say(text: str) -> None:
    """Prints text that others wrote. Its further lines are indented, so that they cannot pass for the shop's own."""
    print(_CONTROLS.sub("\ufffd", text.replace("\r\n", "\n")).replace("\n", "\n      "))


def read_settings_or_warn(shop: Shop) -> ShopSettings:
    """Returns the defaults if the settings cannot be read, because orders can be handled without the database."""
    try:
        return read_settings(shop)
    except NotConfiguredError:
        return ShopSettings()
    except ShopError as error:
        print(
            f"The settings cannot be read, so times are this machine's and slips have no sender: {error}",
            file=sys.stderr,
        )
        return ShopSettings()


def show_list(records: Iterator[tuple[ShopRecord, Wait | None]], time_zone: str, skipped: SkippedOrders) -> None:
    """Prints each order as it arrives, and what a pending one is waiting for."""
    # If the first page fails, a heading alone would look like an empty list.
    first = list(itertools.islice(records, 1))
    print(_LIST_LINE.format("order", "number", "placed", "state", "payment", "total", "", "sent", "books"))
    for record, wait in itertools.chain(first, records):
        lines = []
        with skipped.on_bug(record.order_id, record.position):
            lines = list(_list_lines(record, wait, time_zone))
        for line in lines:
            say(line)


def _list_lines(record: ShopRecord, wait: Wait | None, time_zone: str) -> Iterator[str]:
    row = summary(record, time_zone)
    is_refunded = row["state"] == "approved" and (record.refund is not None or row["bill state"] == "refunded")
    # A bill's refund can fail, so it counts only once the money is back.
    is_refunded &= row["bill state"] in ("", "refunded")
    state = "test" if record.is_test else "refunded" if is_refunded else row["state"]
    start = (row["order"], row["number"], row["placed"][:10], state, _payment(record))
    yield _LIST_LINE.format(*start, row["total"], row["currency"], _handover(record) or row["sent"][:10], row["books"])
    for problem in problems(record):
        yield f"  ! {problem}"
    if wait is not None:
        yield f"  {wait.text}"


def _handover(record: ShopRecord) -> str:
    if record.fulfilment is FulfilmentState.RETURNED:
        return "returned"
    if record.fulfilment is FulfilmentState.COLLECTED:
        return "counter" if is_counter_sale(record) else "collected"
    return "ready" if record.is_ready else ""


def _payment(record: ShopRecord) -> str:
    if (bill := record.bill) is None:
        return "simulated" if record.state is OrderState.APPROVED else ""
    if is_overdue(record):
        return "overdue"
    return "refund owed" if bill.state is BillState.REFUND_OWED else bill.state.value


def show_order(record: ShopRecord, time_zone: str = "") -> None:
    test = " (a test order: it is never packed or counted)" if record.is_test else ""
    print(f"order {record.order_id}: {status_of(record)}{test}")
    if record.order is not None:
        _show_contents(record, record.order, time_zone)
    print(f"  order number {record.number}")
    _show_reasons(record)
    if record.bill is not None:
        _show_bill(record, record.bill, time_zone)
    elif record.refund:
        _show_simulated_refund(record.refund, time_zone)
    _show_entries(record, time_zone)
    _show_marks(record, time_zone)
    if record.mails:
        mails = ", ".join(f"{mail.kind} ({mail.state})" for mail in record.mails)
        print(f"  email: {mails}")


def _show_reasons(record: ShopRecord) -> None:
    for reason in record.reasons:
        say(f"  {reason.message} ({reason.code})")
    if record.order is not None:
        for reason in record.order.review_reasons:
            say(f"  flagged as possible fraud: {reason.message}")


def _show_simulated_refund(refund: WholeRefund, time_zone: str) -> None:
    if time_zone:
        at = local_time(refund.requested_at_ms, time_zone)
    else:
        at = f"{datetime.fromtimestamp(refund.requested_at_ms / 1_000, UTC):%Y-%m-%d %H:%M:%S} UTC"
    say(f"  refund requested by {refund.operator} at {at}: {refund.reason}")
    copies = "the copies return to stock" if refund.restock else "the copies are lost"
    progress = f"done, {refund.refund_code}" if refund.refund_code else "not done yet"
    print(f"  {copies}; {progress}")


def _show_entries(record: ShopRecord, time_zone: str) -> None:
    for number, entry in enumerate(entries_of(record), 1):
        facts = (
            local_time(entry.at_ms, time_zone),
            kind_label(entry) + (f" of entry {entry.reverses}" if entry.reverses else ""),
            money(record, entry.amount_cents),
            method_label(entry.method) if entry.kind.is_money else "",
            f"arrived on {local_time(entry.arrived_at_ms, time_zone).split()[0]}" if entry.arrived_at_ms else "",
            entry.author and f"by {entry.author}",
            entry.document and title_of(entry),
        )
        say(f"  entry {number}: {', '.join(filter(None, facts))}")


def _show_marks(record: ShopRecord, time_zone: str) -> None:
    if ready := record.ready:
        say(f"  marked as ready by {ready.operator} at {local_time(ready.at_ms, time_zone)}: {ready.packing_list}")
    if (sent := record.sent) is None or is_counter_sale(record):
        return
    at = local_time(sent.sent_at_ms, time_zone)
    if sent.is_collected:
        say(f"  collected at {at}, handed over by {sent.operator}")
    else:
        say(f"  sent by {sent.operator} at {at}: {sent.packing_list}")
    if sent.tracking_url:
        say(f"  {tracking_label(sent.tracking_url)}: {sent.tracking_url}")


def _show_contents(record: ShopRecord, order: QueuedOrder, time_zone: str) -> None:
    amounts = order.amounts
    is_billed = order.terms is not None
    total = money(record, amounts.total_cents)
    if not is_billed and order.currency == CURRENCY_CODE:
        total = f"{amounts.total_cents} cents (€{format_cents(amounts.total_cents)})"
    say(f"  {', '.join(f'{item.quantity} × {item.display_title}' for item in order.items)}: {total}")
    _show_lines(record, order)
    _show_placement(record, order, time_zone)


def _show_lines(record: ShopRecord, order: QueuedOrder) -> None:
    amounts = order.amounts
    is_billed = order.terms is not None
    for number, item in enumerate(order.items, 1):
        known = [f"{name} {text}" for name, text in (("SKU", item.sku), ("shelf", item.location)) if text]
        if is_billed:
            details = ", ".join((f"{item.quantity} × {money(record, item.unit_price_cents)}", *known))
            say(f"  line {number}: {item.display_title}: {details}")
        elif known:
            say(f"  {item.display_title}: {', '.join(known)}")
    for line in amounts.lines if is_billed else amounts.adjustments:
        if line.kind != "books":
            say(f"  {line.kind}: {money(record, line.cents)}")
    if amounts.tax_percent:
        print(f"  the total includes {money(record, amounts.tax_cents)} tax at {amounts.tax_percent} %")


def _show_placement(record: ShopRecord, order: QueuedOrder, time_zone: str) -> None:
    terms = order.terms
    payment = order.instrument.method if terms else f"{order.instrument.brand} {order.instrument.last_four}"
    if terms and terms.operator:
        say(f"  {origin(record).lower()}, entered by {terms.operator}" + " for practice" * terms.is_practice)
        payment = paid_by(record) if terms.tender else payment
    code = f", confirmation code {record.confirmation_code}" if record.confirmation_code else ""
    print(f"  placed at {local_time(order.accepted_at_ms, time_zone)}, {payment}{code}")


def _bill_facts(record: ShopRecord, bill: Bill, time_zone: str) -> list[str]:
    facts = [_payment(record)]
    if bill.state is BillState.DUE:
        facts.append(f"to be paid by {local_time(bill.due_at_ms, time_zone)}")
    if bill.closing:
        facts.append(CLOSINGS[bill.closing])
    if bill.received_cents:
        payments = [entry for entry in entries_of(record) if entry.kind is EntryKind.PAYMENT]
        when = f"at {local_time(bill.received_at_ms, time_zone)}" if len(payments) == 1 else "in total"
        if len(payments) == 1 and payments[0].arrived_at_ms:
            when = f"on {local_time(payments[0].arrived_at_ms, time_zone).split()[0]}"
        facts.append(f"{money(record, bill.received_cents)} received {when}")
    if bill.difference_cents and (bill.received_cents or record.is_sent):
        facts.append(f"{money(record, abs(bill.difference_cents))} {'missing' if due_cents(record) else 'too much'}")
    if warning := sandbox_warning(record):
        facts.append(warning)
    if bill.refunded_cents:
        facts.append(f"{money(record, bill.refunded_cents)} refunded")
    if bill.owed_cents:
        facts.append(f"{money(record, bill.owed_cents)} owed to the customer")
    if bill.dispute_status:
        facts.append(bill.dispute_status.label)
    return facts


def _show_bill(record: ShopRecord, bill: Bill, time_zone: str) -> None:
    print(f"  bill: {'; '.join(_bill_facts(record, bill, time_zone))}")
    if provider_id := bill.payment_id or bill.session_id:
        print(f"  at the provider: {provider_id}")
    for refund in bill.refunds:
        _show_refund(record, bill, refund, time_zone)
    for notice in bill.notices:
        state = "holds the order" if record.fulfilment is FulfilmentState.HELD else "open"
        say(f"  notice ({'released' if notice.released else state}): {with_amounts(notice.text)}")


def _show_refund(record: ShopRecord, bill: Bill, refund: BillRefund, time_zone: str) -> None:
    state = ", ".join(filter(None, (_REFUND_STATES[refund.state], refund.provider_id, refund.detail)))
    if refund.state in OWED and bill.is_disputed:
        state = "not made, and the payment is disputed"
    if refund.state is RefundState.REPAID and not refund.amount_cents:
        print("  refund: replaced by one in the provider's dashboard")
    else:
        say(f"  refund of {money(record, refund.amount_cents)}: {state}")
    by = f" by {refund.operator}" if refund.operator else ""
    say(f"    requested{by} at {local_time(refund.requested_at_ms, time_zone)}: {refund.reason}".removesuffix(": "))
    items = [item for item in record.items if item.book_key in refund.copies]
    if books := ", ".join(f"{refund.copies[item.book_key]} × {item.display_title}" for item in items):
        stock = "back in stock" if refund.restocked else "returning to stock"
        if not refund.restock or is_restock_skipped(bill, refund.refund_id):
            stock = "not restocked"
        say(f"    {books}: {stock}")
    if refund.delivery:
        print(f"    for the {charge_name(record)}")


def show_withdrawals(record: ShopRecord, customers: CustomerData | None, time_zone: str) -> None:
    for withdrawal in record.withdrawals:
        kind = "withdrawal" if withdrawal.is_verified else "unverified withdrawal"
        state = _withdrawal_state(record, withdrawal, time_zone)
        say(f"  {kind} received at {local_time(withdrawal.at_ms, time_zone)}: {state}")
        _show_statement(record, withdrawal, customers)
    due_ms = refund_by_ms(record, time_zone)
    if due_ms:
        hold = "" if record.is_sent else "the order is held; "
        print(f"  {hold}the 14 days for a refund end on {local_time(due_ms, time_zone)[:10]}")


def _withdrawal_state(record: ShopRecord, withdrawal: Withdrawal, time_zone: str) -> str:
    if withdrawal.closed_at_ms:
        return f"dealt with by {withdrawal.closed_by} at {local_time(withdrawal.closed_at_ms, time_zone)}"
    return "open" if withdrawal in unsettled(record) else "the order is cancelled or refunded"


def _show_statement(record: ShopRecord, withdrawal: Withdrawal, customers: CustomerData | None) -> None:
    statement = customers.statement(record, withdrawal) if customers else None
    if statement is None:
        cause = "encrypted with another key" if withdrawal.statement else "erased"
        print(f"    the statement is {cause}")
        return
    sender = ", ".join(filter(None, (statement.name, statement.email)))
    say(f"    from {sender}")
    if statement.comment:
        say(f"    comment: {statement.comment}")


def show_note(record: ShopRecord, customers: CustomerData | None) -> None:
    if record.note:
        text = customers and customers.note(record)
        say(f"  private note: {text}" if text else "  the private note is encrypted with another key")


def show_delivery(record: ShopRecord, customers: CustomerData | None) -> None:
    if record.is_erased:
        print("  the customer's data is erased")
    elif not record.delivery:
        return
    elif customers is None or (delivery := customers.delivery(record)) is None:
        print("  the address is encrypted with another key")
    else:
        buyer = delivery.customer.name
        if delivery.collect:
            say(f"  {delivery.shipping_method}: {delivery.recipient or buyer} collects the books in the shop")
        else:
            say(f"  {delivery.shipping_method} to {', '.join(address_lines(delivery))}")
        if delivery.billing_address is not None:
            say(f"  ordered by {', '.join(addresses.address_lines(buyer, delivery.billing_address))}")
        elif delivery.recipient not in ("", buyer):
            say(f"  ordered by {buyer}")
        say(f"  contact: {delivery.customer.contact}" + ("; wrap it as a gift" if delivery.gift_wrapping else ""))
        for name, text in (("message", delivery.gift_message), ("comment", delivery.comment)):
            if text:
                say(f"  {name}: {text}")
