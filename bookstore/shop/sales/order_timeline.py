"""Tells the owner what has happened to an order. It needs only the order's record, so it also works in a live shop."""

import hashlib
from collections.abc import Iterator
from typing import Final, NamedTuple

import msgspec

from bookstore.operation.stuck_orders import waivers
from bookstore.shop.owner_money import with_amounts
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.billing.lost_sales import is_restock_skipped
from bookstore.shop.rules.orders.timeline import timeline_of
from bookstore.shop.rules.record.bill import OWED, RETURNED, Bill, Closing, RefundState
from bookstore.shop.rules.record.entries import Entry, EntryKind
from bookstore.shop.rules.record.mail import MailKind, MailState
from bookstore.shop.rules.record.shop_record import ShopRecord, TimelineItem
from bookstore.shop.sales.accounts import method_label
from bookstore.shop.sales.order_facts import charge_name, is_counter_sale, money, sandbox_warning
from utils.domain.order_result import OrderState

CLOSINGS: Final = {
    Closing.EXPIRED: "the payment page expired",
    Closing.CANCELLED: "the shop cancelled the order",
    Closing.WITHDRAWN: "the customer cancelled the order",
    Closing.NOT_OPENED: "no payment page could be created",
}
# A kind that is missing here is shown by its name. One without a sentence is told by the items that follow it.
_SENTENCES: Final = {
    **dict.fromkeys(("received", "payment", "reversal", "settlement", "repaid", "disputed", "noticed", "release"), ""),
    **dict.fromkeys(("refund", "refund_all", "refund_reported", "restocked"), ""),
    **dict.fromkeys(("cancel", "give_up", "expired", "not_opened", "return_unpaid"), ""),
    "omitted": "Earlier changes are no longer shown.",
    "opened": "The payment page was created.",
    "refund_request": "A refund of {amount} was requested.",
    "keep_rest": "The remaining {amount} was kept.",
    "hold": "The order was put on hold.",
    "hold_released": "The hold was released.",
    "notice": "The order got a notice.",
    "notice_closed": "The notice was closed.",
    "review_closed": "The fraud review was closed.",
    "pack": "The order was marked as ready for collection.",
    "unpack": "The order was marked as not ready.",
    "ship": "The order was shipped.",
    "unship": "The order was marked as not shipped.",
    "track": "The tracking was saved.",
    "collect": "The order was collected.",
    "uncollect": "The order was marked as not collected.",
    "withdraw": "The customer withdrew from the order.",
    "unverified": "An unverified withdrawal was received.",
    "close_withdrawals": "The withdrawal was marked as dealt with.",
    "send_link": "The link to the order was requested.",
    "correct_address": "The shipping address was changed.",
    "correct_contact": "The customer's contact was changed.",
    "set_note": "The note was changed.",
    "erase": "The customer's personal data was erased.",
}
_MAIL_OUTCOMES: Final = {MailState.SENT: "was sent", MailState.UNDELIVERABLE: "could not be delivered"}
_OPEN_REFUNDS: Final = {
    RefundState.REQUESTED: "A refund of {} is in progress.",
    RefundState.OWED: "A refund of {} is owed to the customer.",
    RefundState.PENDING: "A refund of {} is pending at Stripe.",
    RefundState.FAILED: "A refund of {} failed.",
}
_ENTRIES: Final = {
    EntryKind.PAYMENT: "A payment of {} was received.",
    EntryKind.CANCELLATION: "A refund of {} was requested.",
    EntryKind.REFUND: "{} was refunded.",
    EntryKind.WRITE_OFF: "{} was written off.",
    EntryKind.CHARGEBACK: "The customer's bank charged back {}.",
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
    MailKind.LINK: "Link to the order",
    MailKind.WITHDRAWAL: "Withdrawal acknowledgement",
    MailKind.NEW_WITHDRAWAL: "Withdrawal (to you)",
}


class TimelineEvent(NamedTuple):
    """`at_ms` is 0 if the record does not say when it happened."""

    text: str
    at_ms: int = 0
    details: tuple[str, ...] = ()


def timeline(record: ShopRecord) -> list[TimelineEvent]:
    """Returns the checkout's events, the later changes in their sequence, and the refunds that are still open."""
    changes = (_item_event(record, item) for item in timeline_of(record))
    return [*_checkout_events(record), *(event for event in changes if event.text), *_open_refunds(record)]


def emails(record: ShopRecord) -> list[tuple[str, MailState]]:
    return [(_MAILS[mail.kind], mail.state) for mail in record.mails]


def version(record: ShopRecord) -> str:
    """Returns a text that changes when somebody pays, cancels, refunds, packs, ships, readdresses or withdraws.

    So does a dispute. Background work, such as sending email or completing a refund, does not change it.
    """
    bill = record.bill or Bill()
    money_facts = (bill.received_cents, bill.price_cents, bill.closing, len(bill.refunds), record.refund is not None)
    parcel_facts = (record.packing_list, record.tracking_url, record.delivery, record.ready, len(record.withdrawals))
    facts = (money_facts, parcel_facts, record.fulfilment, bill.dispute_status)
    return hashlib.sha256(msgspec.json.encode(facts)).hexdigest()[:16]


def _checkout_events(record: ShopRecord) -> Iterator[TimelineEvent]:
    order = record.order
    operator = order.terms.operator if order and order.terms else ""
    how = "entered at the counter" if is_counter_sale(record) else "taken by telephone" if operator else "placed"
    yield _event(f"The order was {how}.", record.accepted_at_ms or record.recorded_at_ms, operator)
    if record.state is OrderState.REJECTED:
        yield TimelineEvent(
            "The order was rejected. Nothing was charged.", 0, tuple(each.message for each in record.reasons)
        )
    yield from (TimelineEvent(f"{waiver}.") for waiver in waivers(record))
    if order and (reasons := order.review_reasons):
        yield TimelineEvent("The order was flagged as possible fraud.", 0, tuple(reason.message for reason in reasons))
    if order and record.state is OrderState.APPROVED and record.bill is None:
        at_ms = next((entry.at_ms for entry in entries_of(record) if entry.kind is EntryKind.PAYMENT), 0)
        text = f"A test payment of {money(record, order.amount_cents)} was made."
        yield TimelineEvent(text, at_ms, (f"Confirmation code {record.confirmation_code}",))


def _item_event(record: ShopRecord, item: TimelineItem) -> TimelineEvent:
    bill = record.bill or Bill()
    details = list(item.texts)
    text = _SENTENCES.get(item.kind, f"{item.kind.replace('_', ' ').capitalize()}.")
    text = text.format(amount=money(record, item.amount_cents))
    match item.kind:
        case "entry":
            return _entry_event(record, bill, entries_of(record)[int(item.subject) - 1])
        case "refund_request" if refund := bill.find_refund(item.subject):
            if refund.state is RefundState.REPAID and not item.amount_cents:
                text = "A refund was requested, and later replaced by one in Stripe's dashboard."
            stock = "restocked" if refund.restocked else "being restocked"
            if not refund.restock or is_restock_skipped(bill, refund.refund_id):
                stock = "not restocked"
            books = (book for book in record.items if book.book_key in refund.copies)
            details += (f"{refund.copies[book.book_key]} × {book.display_title}: {stock}" for book in books)
            details.append(f"For the {charge_name(record)}" * refund.delivery)
        case "finish_refund" if record.order and record.refund:
            text = _ENTRIES[EntryKind.REFUND].format(money(record, record.order.amount_cents))
            details.append("The books were restocked." * record.refund.restock)
        case "closing":
            text = f"{CLOSINGS[Closing(item.subject)].capitalize()}."
            if bill.restocked and bill.closing == item.subject and not is_restock_skipped(bill):
                details.append(f"The books {'came back, and ' * record.is_sent}were restocked.")
        case "hold" | "notice":
            details.append(with_amounts(bill.notices[int(item.subject)].text))
        case "pack" | "ship":
            details.append(f"Packing list {item.subject}")
        case "finish_mail":
            name, state = emails(record)[int(item.subject)]
            text = f"The email “{name}” {_MAIL_OUTCOMES.get(state, 'was not sent')}."
        case "resend_mail":
            text = f"The email “{emails(record)[int(item.subject)][0]}” was queued again."
    return _event(text, item.at_ms, item.author, *details)


def _entry_event(record: ShopRecord, bill: Bill, entry: Entry) -> TimelineEvent:
    amount = money(record, abs(entry.amount_cents))
    if entry.reverses:
        return _event(f"The {entry.kind} of {amount} was reversed.", entry.at_ms, entry.author)
    if entry.kind is EntryKind.WRITE_OFF and entry.amount_cents > 0:
        return _event(f"An overpayment of {amount} was kept.", entry.at_ms, entry.author)
    details = [method_label(entry.method)] if entry.kind.is_money and method_label(entry.method) != entry.author else []
    if entry.kind is EntryKind.PAYMENT and bill.session_id:
        sandbox = sandbox_warning(record)
        details = [bill.payment_id and f"Stripe payment {bill.payment_id}", sandbox and f"It was {sandbox}."]
    # The event has the time of the entry, and the entry shows the earlier day on which the money arrived.
    text = "A payment of {} was recorded." if entry.arrived_at_ms else _ENTRIES[entry.kind]
    return _event(text.format(amount), entry.at_ms, entry.author, *details)


def _open_refunds(record: ShopRecord) -> Iterator[TimelineEvent]:
    """These describe the present, so they have no time."""
    if (bill := record.bill) is None:
        if record.order and record.refund and not record.refund.refund_code:
            yield TimelineEvent(_OPEN_REFUNDS[RefundState.REQUESTED].format(money(record, record.order.amount_cents)))
        return
    for refund in bill.refunds:
        amount = money(record, refund.amount_cents)
        if refund.state in OWED and bill.is_disputed:
            yield TimelineEvent(f"A refund of {amount} was not made. The payment is disputed.")
        elif refund.state not in RETURNED:
            yield _event(_OPEN_REFUNDS[refund.state].format(amount), 0, "", refund.detail * (refund.state in OWED))


def _event(text: str, at_ms: int, operator: str, *details: str) -> TimelineEvent:
    return TimelineEvent(text, at_ms, tuple(filter(None, (*details, operator and f"By {operator}"))))
