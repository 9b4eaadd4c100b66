"""Decides which email a change to an order causes."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from bookstore.shop.rules.record.bill import RETURNED, REVIEW, Bill, BillRefund, Closing, RefundState
from bookstore.shop.rules.record.entries import receipt_correction
from bookstore.shop.rules.record.mail import Mail, MailKind, MailState
from bookstore.shop.rules.record.order_states import FulfilmentState, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.order_result import OrderState

# This limit bounds a record's size, even if an order is marked as shipped and unmarked again and again.
_MAILS_MAX: Final = 500


def with_mails(before: ShopRecord, after: ShopRecord) -> ShopRecord:
    """Returns `after` with the messages about its change added to the outbox."""
    if after.order is None or after.state is not OrderState.APPROVED:
        return after
    mails = (*after.mails, *_about_withdrawal(before, after))
    if not after.order.notify:
        return replace(after, mails=mails)
    if before.is_sent and _shipment(before) != _shipment(after):
        unsent = Mail(MailKind.SHIPPED)
        mails = tuple(replace(mail, state=MailState.SKIPPED) if mail == unsent else mail for mail in mails)
    return replace(after, mails=(*mails, *_caused(before, after))[:_MAILS_MAX])


def _about_withdrawal(before: ShopRecord, after: ShopRecord) -> Iterator[Mail]:
    assert after.order is not None
    for new in after.withdrawals[len(before.withdrawals) :]:
        if new.is_verified and (after.order.notify or new.notify) and not after.order.from_lab:
            for kind in (MailKind.WITHDRAWAL, MailKind.NEW_WITHDRAWAL):
                yield Mail(kind, withdrawal=len(after.withdrawals))


def _caused(before: ShopRecord, after: ShopRecord) -> Iterator[Mail]:
    assert after.order is not None
    is_new = before.state is OrderState.PENDING
    if after.bill is not None:
        is_hosted = after.order.instrument.method.is_hosted
        yield from _about_bill(before.bill or Bill(), after.bill, is_new=is_new, is_hosted=is_hosted)
    elif is_new:
        yield from (Mail(MailKind.RECEIPT), Mail(MailKind.NEW_ORDER))
    elif before.refund and after.refund and after.refund.done_index != before.refund.done_index:
        yield Mail(MailKind.REFUNDED)
    if _is_newly_short(before, after):
        yield Mail(MailKind.INSTRUCTIONS)
    if after.payment is PaymentState.PAID and receipt_correction(after.entries) in after.entries[len(before.entries) :]:
        yield Mail(MailKind.RECEIPT)
    if after.ready and not before.ready:
        yield Mail(MailKind.READY)
    if after.fulfilment is FulfilmentState.SHIPPED and not after.is_erased and _shipment(before) != _shipment(after):
        yield Mail(MailKind.SHIPPED)


def _is_newly_short(before: ShopRecord, after: ShopRecord) -> bool:
    """Whether the customer must be told what is missing: too little has arrived, or their receipt no longer holds."""
    old, new = before.bill, after.bill
    # Without stored entries, nodes of a version that lacks this rule may apply the same command.
    if old is None or new is None or not after.entries or new.session_id or new.difference_cents >= 0:
        return False
    return old.is_paid or new.received_cents not in (0, old.received_cents)


def _shipment(record: ShopRecord) -> str | None:
    """Returns the tracking link, which may be empty, or None if the order is not shipped.

    A new link gets a new message, because a waiting one may already be on its way with the old link.
    """
    return record.sent.tracking_url if record.sent is not None and record.is_sent else None


def _about_bill(before: Bill, after: Bill, *, is_new: bool, is_hosted: bool) -> Iterator[Mail]:
    yield from _about_payment(before, after, is_new=is_new, is_hosted=is_hosted)
    yield from _about_lapse(before, after, is_hosted=is_hosted)
    yield from _about_refunds(before, after)
    if _is_unexpectedly_owed(before, after, is_hosted=is_hosted) or _has_unannounced_notice(before, after):
        yield Mail(MailKind.ATTENTION)


def _about_payment(before: Bill, after: Bill, *, is_new: bool, is_hosted: bool) -> Iterator[Mail]:
    was_just_paid = after.is_paid and not before.is_paid
    if was_just_paid:
        yield Mail(MailKind.RECEIPT)
    elif is_new and not is_hosted:
        yield Mail(MailKind.INSTRUCTIONS)
    # Many customers leave a payment page without paying, so the owner hears of such an order once it is paid.
    is_new_to_owner = was_just_paid if is_hosted else is_new
    if is_new_to_owner:
        yield Mail(MailKind.NEW_ORDER)


def _about_lapse(before: Bill, after: Bill, *, is_hosted: bool) -> Iterator[Mail]:
    # A customer who leaves a payment page to change the order has had no email, and needs none.
    has_left_payment_page = is_hosted and after.closing is Closing.WITHDRAWN
    if after.restocked and not before.restocked and not has_left_payment_page:
        yield Mail(MailKind.LAPSED)


def _about_refunds(before: Bill, after: Bill) -> Iterator[Mail]:
    earlier_ids = {refund.refund_id for refund in before.refunds}
    for refund in _changed_refunds(before, after):
        # A refund without an amount either removes copies, or was replaced by one in the provider's dashboard.
        was_replaced = not refund.amount_cents and refund.refund_id in earlier_ids
        if refund.state in RETURNED and not was_replaced:
            yield Mail(MailKind.REFUNDED, refund_id=refund.refund_id)


def _is_unexpectedly_owed(before: Bill, after: Bill, *, is_hosted: bool) -> bool:
    is_newly_owed = any(refund.state is RefundState.OWED for refund in _changed_refunds(before, after))
    return is_newly_owed and (is_hosted or after.closing is Closing.WITHDRAWN)


def _has_unannounced_notice(before: Bill, after: Bill) -> bool:
    """The message about the new order mentions a fraud review, and a withdrawal has a message of its own."""
    added = after.notices[len(before.notices) :]
    return any(notice.key != REVIEW and not notice.is_about_withdrawal and not notice.released for notice in added)


def _changed_refunds(before: Bill, after: Bill) -> list[BillRefund]:
    """Returns the refunds that are new, or in a new state."""
    earlier_states = {refund.refund_id: refund.state for refund in before.refunds}
    return [refund for refund in after.refunds if refund.state is not earlier_states.get(refund.refund_id)]
