"""Tells the owner what has happened to an order. It needs only the order's record, so it also works in a live shop."""

import hashlib
from collections.abc import Iterator
from typing import Final, NamedTuple

import msgspec

from bookstore.shop.sales.order_facts import money, sandbox_warning
from utils.domain.bill import OWED, REVIEW, Bill, BillRefund, Closing, RefundState
from utils.domain.mail import MailKind, MailState
from utils.domain.order_record import OrderRecord, OrderState

CLOSINGS: Final = {
    Closing.EXPIRED: "the payment page expired",
    Closing.CANCELLED: "the shop cancelled the order",
    Closing.WITHDRAWN: "the customer withdrew the order",
    Closing.NOT_OPENED: "no payment page could be created",
}
_REFUNDS: Final = {
    RefundState.REQUESTED: "A refund of {} is in progress.",
    RefundState.OWED: "A refund of {} is owed to the customer.",
    RefundState.PENDING: "A refund of {} is pending at Stripe.",
    RefundState.SUCCEEDED: "{} was refunded.",
    RefundState.FAILED: "A refund of {} failed.",
    RefundState.REPAID: "{} was refunded by hand.",
}
_MAILS: Final = {
    MailKind.INSTRUCTIONS: "Payment instructions",
    MailKind.RECEIPT: "Order confirmation",
    MailKind.SHIPPED: "Shipping confirmation",
    MailKind.READY: "Ready for collection",
    MailKind.REFUNDED: "Refund notification",
    MailKind.LAPSED: "Cancellation",
    MailKind.NEW_ORDER: "New order (to you)",
    MailKind.ATTENTION: "Needs attention (to you)",
}


class Event(NamedTuple):
    """`at_ms` is 0 if the record does not say when it happened."""

    text: str
    at_ms: int = 0
    details: tuple[str, ...] = ()


def timeline(record: OrderRecord) -> list[Event]:
    """Returns the events, oldest first. An event without a time follows the one that usually precedes it."""
    events, latest_ms = [], 0
    for event in _events(record):
        latest_ms = max(latest_ms, event.at_ms)
        events.append((event.at_ms or latest_ms, event))
    # The order was placed first, whatever the clocks of different machines say.
    return [events[0][1], *(event for _, event in sorted(events[1:], key=lambda pair: pair[0]))]


def emails(record: OrderRecord) -> list[tuple[str, MailState]]:
    return [(_MAILS[mail.kind], mail.state) for mail in record.mails]


def version(record: OrderRecord) -> str:
    """Returns a text that changes when somebody pays, cancels, refunds, ships or readdresses the order.

    Background work, such as sending email or completing a refund, does not change it.
    """
    bill = record.bill or Bill()
    money_facts = (bill.received_cents, bill.closing or "", len(bill.refunds), record.refund is not None)
    parcel_facts = (record.packing_list, record.tracking_url, record.delivery)
    return hashlib.sha256(msgspec.json.encode((money_facts, parcel_facts))).hexdigest()[:16]


def _events(record: OrderRecord) -> Iterator[Event]:
    order = record.order
    yield Event("The order was placed.", record.accepted_at_ms)
    if record.state is OrderState.REJECTED:
        yield Event("The order was rejected. Nothing was charged.", 0, tuple(each.message for each in record.reasons))
    if order and (reasons := order.review_reasons):
        yield Event("The order was flagged as possible fraud.", 0, tuple(reason.message for reason in reasons))
    if record.bill is not None:
        yield from _bill_events(record, record.bill)
    elif order and record.state is OrderState.APPROVED:
        total = money(record, order.amount_cents)
        yield Event(f"A test payment of {total} was made.", 0, (f"Confirmation code {record.confirmation_code}",))
        if asked := record.refund:
            state = RefundState.SUCCEEDED if asked.refund_code else RefundState.REQUESTED
            stock = "The books were restocked." if asked.restock and asked.refund_code else ""
            yield _event(_REFUNDS[state].format(total), asked.requested_at_ms, asked.operator, asked.reason, stock)
    if sent := record.sent:
        yield _event("The order was shipped.", sent.sent_at_ms, sent.operator, f"Packing list {sent.packing_list}")
    if record.is_erased:
        yield Event("The customer's personal data was erased.")


def _bill_events(record: OrderRecord, bill: Bill) -> Iterator[Event]:
    if any(notice.key == REVIEW and notice.released for notice in bill.notices):
        yield Event("The fraud review was closed.")
    steps = []
    if bill.closing:
        stock = ("The books were restocked.",) if bill.restocked else ()
        steps.append(Event(f"{CLOSINGS[bill.closing].capitalize()}.", 0, stock))
    if bill.received_cents:
        received, sandbox = money(record, bill.received_cents), sandbox_warning(record)
        details = (bill.payment_id and f"Stripe payment {bill.payment_id}", sandbox and f"It was {sandbox}.")
        steps.append(_event(f"A payment of {received} was received.", bill.received_at_ms, "", *details))
    # A cancellation has no time, but it refunds the money that came before it. Later money is refunded as it arrives.
    is_money_first = any(refund.requested_at_ms > bill.received_at_ms for refund in bill.refunds)
    yield from reversed(steps) if is_money_first else steps
    yield from (_refund_event(record, bill, refund) for refund in bill.refunds)
    for notice in bill.notices:
        if notice.key != REVIEW:
            if bill.closing:
                yield _event("The order got a notice.", 0, "", notice.text)
            else:
                released = "The hold was released." * notice.released
                yield _event("The order was put on hold.", 0, "", notice.text, released)


def _refund_event(record: OrderRecord, bill: Bill, refund: BillRefund) -> Event:
    text = _REFUNDS[refund.state].format(money(record, refund.amount_cents))
    if refund.state is RefundState.REPAID and not refund.amount_cents:
        text = "A refund was replaced by one in Stripe's dashboard."
    elif refund.state in OWED and bill.is_disputed:
        text = f"A refund of {money(record, refund.amount_cents)} was not made. The payment is disputed."
    stock = "restocked" if refund.restocked else "being restocked" if refund.restock else "not restocked"
    items = [item for item in record.items if item.title in refund.copies]
    books = [f"{refund.copies[item.title]} × {item.display_title}: {stock}" for item in items]
    why_owed = refund.detail if refund.state in OWED and not bill.is_disputed else ""
    return _event(text, refund.requested_at_ms, refund.operator, refund.reason, *books, why_owed)


def _event(text: str, at_ms: int, operator: str, *details: str) -> Event:
    return Event(text, at_ms, tuple(filter(None, (*details, operator and f"By {operator}"))))
