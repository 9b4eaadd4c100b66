"""The rules for changing a completed order's record.

- An approved order can be refunded once. The first request wins. An order with a bill follows the bill's rules.
- A sold order can be marked as shipped once. A mistaken mark can be undone, and its tracking link can be replaced.
- An order for collection is marked as ready first, even if it is paid only when it is collected.
- The address can be corrected until the order is shipped. The contact can be corrected later, too.
- A message that no longer waits can be sent again once. So can its copy.
- A verified withdrawal cancels an unpaid order with a notice, and holds any other. customer_changes.py has its limits.
- Personal data can be erased once the shop no longer needs it.
"""

import hashlib
from typing import Final

from msgspec.structs import replace

from order_queue import commands
from order_queue.completed.customer_changes import with_link, with_withdrawal, with_withdrawals_closed
from utils.clocks.history import ORDER_QUEUE, append_event
from utils.clocks.vector_clock import VectorClock
from utils.domain import bill_events, bookings
from utils.domain.bill import REVIEW, WITHDRAWAL
from utils.domain.ledger import entries_of
from utils.domain.mail import MailKind, MailState
from utils.domain.order_record import OrderRecord, OrderState, Ready, Refund, Sent
from utils.domain.withdrawal import Withdrawal

# No copy is added to an outbox of this size, so that room is left for the email about later changes.
_MAILS_WITH_COPIES_MAX: Final = 250
# An order with this many entries takes no further payment or reversal. This bounds the size of its record.
_ENTRIES_MAX: Final = 250
_UNPACK: Final = bill_events.Noticed(
    "unpack", "The customer cancelled this packed order. Put its books back on the shelf."
)
_WITHDRAWN_UNPAID: Final = "The customer has withdrawn from this unpaid order, so it is cancelled."


def changed(record: OrderRecord, command: commands.Change, index: int) -> OrderRecord | None:  # noqa: C901 - one case each
    """Returns the new record: `record` itself for a no-op, or None if the change is refused.

    Raises BillRefusedError if a bill refuses the change.
    """
    match command:
        case commands.RequestRefund():
            return _refund_requested(record, command, index)
        case commands.MarkSent(sent=sent):
            return _marked(record, sent, index)
        case commands.TakeBackSent(packing_list=packing_list):
            return _unmarked(record, packing_list, index)
        case commands.MarkReady(ready=ready):
            return _marked_ready(record, ready, index)
        case commands.SetNote():
            return _noted(record, command, index)
        case commands.AddBooking():
            return _booked(record, command, index)
        case commands.CorrectContact():
            return _contact_corrected(record, command, index)
        case commands.CorrectDelivery():
            return _corrected(record, command, index)
        case commands.ErasePersonalData():
            return _erased(record, command, index)
        case commands.ChangeBill(event=event, at_ms=at_ms):
            return with_event(record, event, at_ms, index)
        case commands.FinishMail(number=number, state=state):
            return _mail_finished(record, number, state, index)
        case commands.SendMailAgain(number=number):
            return _mail_copied(record, number, index)
        case commands.SendLink(at_ms=at_ms):
            return with_link(record, at_ms, index)
        case commands.AddWithdrawal(withdrawal=withdrawal):
            return _withdrawn(record, withdrawal, index)
        case commands.CloseWithdrawals(count=count, at_ms=at_ms, operator=operator):
            return with_withdrawals_closed(record, count, at_ms, operator, index)


def with_event(record: OrderRecord, event: bill_events.BillEvent, at_ms: int, index: int) -> OrderRecord | None:
    if record.order is None or record.bill is None:
        return None
    bill = bill_events.apply(record.order, record.bill, event, at_ms)
    if bill == record.bill:
        return record
    if bill.closing and record.is_sent:
        # Its payment was reversed. A cancellation would put copies on sale that are not in the shop.
        raise bill_events.BillRefusedError("its books have left the shop, so record its payment or write it off")
    if isinstance(event, bill_events.Received):
        _require_room(record)
    if isinstance(event, bill_events.CustomerCancel) and record.ready:
        # The copies go back on sale, and only the owner can take them out of the parcel.
        bill = bill_events.apply(record.order, bill, _UNPACK, at_ms)
    if bill.is_paid and record.has_withdrawal_notice:
        # The payment has won the race. The order is not cancelled after all, and the withdrawal itself holds it.
        keys = tuple(notice.key for notice in bill.notices if notice.is_about_withdrawal)
        bill = bill_events.apply(record.order, bill, bill_events.Release(keys), at_ms)
    after = replace(record, bill=bill, revised_index=index)
    # A cancellation or a whole refund ends the fraud review. A withdrawn order can still be paid, so it stays held.
    is_cancelled = bill.closing is not None and not bill.can_be_revived
    if after.is_held_for_review and (is_cancelled or (bill.is_paid and not after.is_sold)):
        return with_event(after, bill_events.Release((REVIEW,)), at_ms, index)
    return after


def without_personal_data(record: OrderRecord) -> OrderRecord:
    order = record.order
    if order is not None:
        order = replace(order, customer_hash="", terms=order.terms and replace(order.terms, client_hash=""))
    return replace(record, order=order, delivery=b"", note=b"")


def without_texts(record: OrderRecord) -> OrderRecord:
    """Returns the record without the texts that may be about the customer, and without waiting email about them."""
    # A warning about money has no personal data, and must still reach the owner.
    mails = tuple(
        replace(mail, state=MailState.SKIPPED)
        if mail.state is MailState.WAITING and mail.kind is not MailKind.ATTENTION
        else mail
        for mail in record.mails
    )
    return replace(
        record,
        order=record.order and replace(record.order, review_reasons=()),
        refund=record.refund and replace(record.refund, reason=""),
        sent=record.sent and replace(record.sent, tracking_url=""),
        bill=record.bill and bill_events.without_texts(record.bill),
        mails=mails,
        withdrawals=tuple(replace(one, key="", statement=b"") for one in record.withdrawals),
    )


def _withdrawn(record: OrderRecord, withdrawal: Withdrawal, index: int) -> OrderRecord | None:
    after = with_withdrawal(record, withdrawal, index)
    if after is None or after is record or not withdrawal.is_verified:
        return after
    if after.can_be_cancelled:
        after = with_event(after, bill_events.CustomerCancel(), withdrawal.at_ms, index)
    if after is None or after.bill is None or not after.bill.closing:
        return after
    # A cancelled order has no open withdrawal, so only a notice brings it to the owner's attention.
    notice = bill_events.Noticed(f"{WITHDRAWAL}{len(after.withdrawals)}", _WITHDRAWN_UNPAID)
    return with_event(after, notice, withdrawal.at_ms, index)


def _booked(record: OrderRecord, command: commands.AddBooking, index: int) -> OrderRecord | None:
    if record.order is None or record.bill is None:
        return None
    bill = bookings.apply(record.order, record.bill, entries_of(record), command.booking, command.at_ms)
    if bill == record.bill:
        return record
    if not isinstance(command.booking, bookings.Settlement):
        _require_room(record)
    return replace(record, bill=bill, revised_index=index)


def _require_room(record: OrderRecord) -> None:
    if len(record.entries) >= _ENTRIES_MAX:
        raise bill_events.BillRefusedError(f"it already has {_ENTRIES_MAX} entries")


def _marked_ready(record: OrderRecord, ready: Ready | None, index: int) -> OrderRecord | None:
    if (ready is None) == (record.ready is None):
        return record
    is_allowed = record.is_to_be_packed if ready else not record.is_sent
    return replace(record, ready=ready, revised_index=index) if is_allowed else None


def _noted(record: OrderRecord, command: commands.SetNote, index: int) -> OrderRecord | None:
    if record.note == command.after:
        return record
    if not record.ended_index or record.is_erased or hashlib.sha256(record.note).digest() != command.before_digest:
        return None
    return replace(record, note=command.after, revised_index=index)


def _erased(record: OrderRecord, command: commands.ErasePersonalData, index: int) -> OrderRecord | None:
    after = without_texts(record) if isinstance(command, commands.EraseWithTexts) else record
    if record.erased_index and after == record:
        return record
    return None if record.needs_personal_data else replace(without_personal_data(after), erased_index=index)


def _corrected(record: OrderRecord, command: commands.CorrectDelivery, index: int) -> OrderRecord | None:
    if record.state is not OrderState.APPROVED or not record.delivery:
        return None
    if record.delivery == command.after:
        return record
    if record.is_sent or hashlib.sha256(record.delivery).digest() != command.before_digest:
        return None
    return replace(record, delivery=command.after, revised_index=index)


def _contact_corrected(record: OrderRecord, command: commands.CorrectContact, index: int) -> OrderRecord | None:
    if record.state is not OrderState.APPROVED or record.order is None or not record.delivery:
        return None
    if (record.delivery, record.order.customer_hash) == (command.after, command.customer_hash):
        return record
    if hashlib.sha256(record.delivery).digest() != command.before_digest:
        return None
    order = replace(record.order, customer_hash=command.customer_hash)
    return replace(record, order=order, delivery=command.after, revised_index=index)


def _refund_requested(record: OrderRecord, command: commands.RequestRefund, index: int) -> OrderRecord | None:
    if record.bill is not None:
        whole = bill_events.Refund(bill_events.WHOLE, command.operator, command.reason, command.restock)
        return with_event(record, whole, command.requested_at_ms, index)
    if record.refund is not None:
        return record
    if record.state is not OrderState.APPROVED:
        return None
    refund = Refund(command.operator, command.reason, command.restock, command.requested_at_ms, index)
    history = append_event(record.story, ORDER_QUEUE, "refund requested", VectorClock())
    return replace(record, refund=refund, story=history)


def _marked(record: OrderRecord, sent: Sent, index: int) -> OrderRecord | None:
    if record.sent is None or not record.is_sent:
        return replace(record, sent=replace(sent, sent_index=index)) if record.is_to_be_sent else None
    if sent.tracking_url in ("", record.sent.tracking_url):
        return record
    if record.erased_index:
        return None
    return replace(record, sent=replace(record.sent, tracking_url=sent.tracking_url, sent_index=index))


def _unmarked(record: OrderRecord, packing_list: str, index: int) -> OrderRecord | None:
    is_sent_unpaid = record.sent is not None and record.bill is not None and not record.bill.is_paid
    if not (record.is_sold or is_sent_unpaid) or not record.delivery:
        return None
    if record.sent is None or record.sent.taken_back or packing_list not in ("", record.sent.packing_list):
        return record
    return replace(record, sent=replace(record.sent, sent_index=index, taken_back=True))


def _mail_finished(record: OrderRecord, number: int, state: MailState, index: int) -> OrderRecord | None:
    if number >= len(record.mails):
        return None
    if record.mails[number].state is not MailState.WAITING:
        return record
    mails = (*record.mails[:number], replace(record.mails[number], state=state), *record.mails[number + 1 :])
    return replace(record, mails=mails, revised_index=index)


def _mail_copied(record: OrderRecord, number: int, index: int) -> OrderRecord | None:
    mails = list(record.mails)
    if number >= len(mails) or (mail := mails[number]).state is MailState.WAITING:
        return None
    if mail.resent_as:
        return record
    if len(mails) >= _MAILS_WITH_COPIES_MAX:
        return None
    mails[number] = replace(mail, resent_as=len(mails))
    return replace(record, mails=(*mails, replace(mail, state=MailState.WAITING)), revised_index=index)
