"""What an order means to the shop's owner: its status, and what the owner has to deal with."""

import enum
from collections.abc import Iterator
from typing import Literal, NamedTuple

from bookstore.shop.rules.mail.queued_mail import undelivered
from bookstore.shop.rules.record.bill import Bill
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.order_states import (
    WITH_CUSTOMER,
    FulfilmentState,
    HoldReason,
    PaymentState,
    Transition,
)
from bookstore.shop.rules.record.shop_record import ShopRecord

# The released values of the filter `--state` and of the export's column. Pages use the states of order_states.py.
Status = Literal["pending", "approved", "rejected", "unpaid", "lapsed"]


class OrderProblem(enum.Enum):
    HELD = enum.auto()
    # The order has a notice, but no parcel to hold.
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
    # All copies of a withdrawn order are refunded, but not all money. The law includes the delivery in the refund.
    WITHDRAWAL_UNREFUNDED = enum.auto()
    # A refund was reversed after the customer's data had been erased.
    NO_ADDRESS = enum.auto()


class FoundProblem(NamedTuple):
    problem: OrderProblem
    amount_cents: int = 0
    # A notice's text, or the kinds of the undeliverable messages.
    detail: str = ""


def status_of(record: ShopRecord) -> str:
    """Returns a `Status`. To the owner, "approved" means sold, so a billed order is approved only once it is paid."""
    payment = record.payment
    return "unpaid" if payment is PaymentState.DUE else "lapsed" if payment.is_cancelled else record.state.value


def is_test_or_practice(record: ShopRecord) -> bool:
    """Whether the order was placed in test mode: with a simulated payment, or by the owner for practice."""
    return record.order is not None and (record.order.terms is None or record.order.terms.is_practice)


def is_due_before(record: ShopRecord, unix_ms: int) -> bool:
    return record.bill is not None and record.payment is PaymentState.DUE and record.bill.due_at_ms < unix_ms


def findings(record: ShopRecord) -> Iterator[FoundProblem]:
    """Yields what the owner has to deal with."""
    yield from _hold_findings(record)
    if record.bill is not None:
        yield from _money_findings(record, record.bill)
        yield from _leftover_findings(record, record.bill)
    if failed := undelivered(record):
        yield FoundProblem(OrderProblem.MAIL_UNDELIVERABLE, detail=", ".join(mail.kind for mail in failed))


def _hold_findings(record: ShopRecord) -> Iterator[FoundProblem]:
    if record.open_withdrawals and not record.is_withdrawn:
        yield FoundProblem(OrderProblem.WITHDRAWAL_UNVERIFIED)
    for hold in record.holds:
        is_held = record.fulfilment is FulfilmentState.HELD
        if hold.reason is HoldReason.WITHDRAWAL:
            yield FoundProblem(
                OrderProblem.RETURN_AWAITED if record.fulfilment in WITH_CUSTOMER else OrderProblem.WITHDRAWN
            )
        elif hold.reason is not HoldReason.REVIEW or needs_review(record):
            yield FoundProblem(OrderProblem.HELD if is_held else OrderProblem.NOTICE, detail=hold.text)


def _money_findings(record: ShopRecord, bill: Bill) -> Iterator[FoundProblem]:
    if bill.owed_cents:
        yield FoundProblem(OrderProblem.REFUND_OWED, bill.owed_cents)
    if bill.suspended_cents:
        yield FoundProblem(OrderProblem.REFUND_SUSPENDED, bill.suspended_cents)
    if record.payment is PaymentState.DUE:
        if bill.received_cents:
            yield FoundProblem(OrderProblem.WRONG_AMOUNT, bill.received_cents)
        if record.fulfilment in WITH_CUSTOMER and bill.difference_cents < 0:
            yield FoundProblem(OrderProblem.SENT_UNPAID, -bill.difference_cents)
    elif bill.difference_cents > 0:
        yield FoundProblem(OrderProblem.SURPLUS, bill.difference_cents)


def _leftover_findings(record: ShopRecord, bill: Bill) -> Iterator[FoundProblem]:
    payment, fulfilment, _ = record.states
    if payment is PaymentState.PAID and fulfilment is FulfilmentState.NONE:
        yield FoundProblem(OrderProblem.NO_ADDRESS)
    if payment is not PaymentState.REFUNDED or bill.difference_cents > 0:
        return
    rest_cents = bill.rest_cents
    if fulfilment in WITH_CUSTOMER:
        if rest_cents and any(one.is_verified and not one.closed_at_ms for one in record.withdrawals):
            yield FoundProblem(OrderProblem.WITHDRAWAL_UNREFUNDED, rest_cents)
    elif rest_cents > bill.kept_cents:
        yield FoundProblem(OrderProblem.MONEY_LEFT, rest_cents)
    elif record.items_left:
        yield FoundProblem(OrderProblem.COPIES_LEFT)


def has_problem(record: ShopRecord, *problems: OrderProblem) -> bool:
    return any(finding.problem in problems for finding in findings(record))


def needs_attention(record: ShopRecord) -> bool:
    return any(findings(record))


def needs_review(record: ShopRecord) -> bool:
    """Whether fraud detection marked the order, and the owner can still decide not to ship it."""
    if (order := record.order) is None or not order.review_reasons:
        return False
    if record.bill is None:
        return record.allows(Transition.HAND_OVER)
    # Most orders that are still on the provider's payment page are abandoned, so they are not worth a review yet.
    return record.has_hold(HoldReason.REVIEW) and (record.bill.is_paid or not order.instrument.method.is_hosted)


def has_waiting_mail(record: ShopRecord) -> bool:
    return any(mail.state is MailState.WAITING for mail in record.mails)
