"""What an order means to the shop's owner: its status, and what the owner has to deal with."""

import enum
from collections.abc import Iterator
from typing import Literal, NamedTuple

from utils.domain.bill import REVIEW, Bill, BillState
from utils.domain.mail import MailState
from utils.domain.order_record import OrderRecord
from utils.domain.outbox import undelivered

Status = Literal["pending", "approved", "rejected", "unpaid", "lapsed"]


class Problem(enum.Enum):
    HELD = enum.auto()
    # A closed bill has a notice, but no parcel to hold.
    NOTICE = enum.auto()
    REFUND_OWED = enum.auto()
    REFUND_SUSPENDED = enum.auto()
    WRONG_AMOUNT = enum.auto()
    # Partial refunds have left money, or copies, in an order that will never be shipped.
    MONEY_LEFT = enum.auto()
    COPIES_LEFT = enum.auto()
    MAIL_UNDELIVERABLE = enum.auto()
    # More money has arrived for a paid order.
    SURPLUS = enum.auto()
    # The payment was reversed after the books had left the shop.
    SENT_UNPAID = enum.auto()
    # The customer has withdrawn from an order that is still in the shop, or from one that has left it.
    WITHDRAWN = enum.auto()
    RETURN_AWAITED = enum.auto()
    WITHDRAWAL_UNVERIFIED = enum.auto()


class Finding(NamedTuple):
    problem: Problem
    amount_cents: int = 0
    # A notice's text, or the kinds of the undeliverable messages.
    detail: str = ""


def status_of(record: OrderRecord) -> str:
    """Returns a `Status`. To the owner, "approved" means sold, so a billed order is approved only once it is paid."""
    if record.bill is None or record.bill.is_paid:
        return record.state.value
    return "lapsed" if record.bill.closing else "unpaid"


def is_due_before(record: OrderRecord, unix_ms: int) -> bool:
    return record.bill is not None and status_of(record) == "unpaid" and record.bill.due_at_ms < unix_ms


def findings(record: OrderRecord) -> Iterator[Finding]:
    """Yields what the owner has to deal with."""
    if record.is_withdrawn:
        yield Finding(Problem.RETURN_AWAITED if record.is_sent else Problem.WITHDRAWN)
    elif record.open_withdrawals:
        yield Finding(Problem.WITHDRAWAL_UNVERIFIED)
    if record.bill is not None:
        yield from _notice_findings(record, record.bill)
        yield from _money_findings(record, record.bill)
    if failed := undelivered(record):
        yield Finding(Problem.MAIL_UNDELIVERABLE, detail=", ".join(mail.kind for mail in failed))


def _notice_findings(record: OrderRecord, bill: Bill) -> Iterator[Finding]:
    for notice in bill.open_notices:
        if notice.key != REVIEW or needs_review(record):
            yield Finding(Problem.NOTICE if bill.closing else Problem.HELD, detail=notice.text)


def _money_findings(record: OrderRecord, bill: Bill) -> Iterator[Finding]:
    if bill.owed_cents:
        yield Finding(Problem.REFUND_OWED, bill.owed_cents)
    if bill.suspended_cents:
        yield Finding(Problem.REFUND_SUSPENDED, bill.suspended_cents)
    if bill.state is BillState.DUE and bill.received_cents:
        yield Finding(Problem.WRONG_AMOUNT, bill.received_cents)
    if bill.state is BillState.DUE and record.is_sent and bill.difference_cents < 0:
        yield Finding(Problem.SENT_UNPAID, -bill.difference_cents)
    if bill.is_paid and bill.difference_cents > 0:
        yield Finding(Problem.SURPLUS, bill.difference_cents)
    elif bill.is_paid and not (record.is_sent or record.is_sold or bill.is_disputed):
        if bill.refundable_cents:
            yield Finding(Problem.MONEY_LEFT, bill.refundable_cents)
        elif record.items_left:
            yield Finding(Problem.COPIES_LEFT)


def needs_attention(record: OrderRecord) -> bool:
    return any(findings(record))


def needs_review(record: OrderRecord) -> bool:
    """Whether fraud detection marked the order, and the owner can still decide not to ship it."""
    if (order := record.order) is None or not order.review_reasons:
        return False
    if record.bill is None:
        return record.is_to_be_sent
    # Most orders that are still on the provider's payment page are abandoned, so they are not worth a review yet.
    return record.is_held_for_review and (record.bill.is_paid or not order.instrument.method.is_hosted)


def has_waiting_mail(record: OrderRecord) -> bool:
    return any(mail.state is MailState.WAITING for mail in record.mails)
