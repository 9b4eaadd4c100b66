"""Up to format 13, each change to an order had a command of its own. This module converts them to ChangeOrder.

Each tag and field name is part of the on-disk format, and must never change.
"""

from typing import Any

import msgspec
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue.commands import ChangeOrder, ClosePeriod
from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.billing.bill_events import BillEvent
from bookstore.shop.rules.billing.bookings import Booking
from bookstore.shop.rules.changes import customer, fulfilment, mail_changes as outbox, money, personal_data
from bookstore.shop.rules.changes.change import Cause, Change as TypedChange
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ReadyMark, SentMark, ShopRecord
from bookstore.shop.rules.record.withdrawal import Withdrawal
from order_queue.queue_commands import Bounds, Enqueue
from utils.clocks.history import EventHistory


class _OfOrder(msgspec.Struct, frozen=True):
    order_id: str


class RequestRefund(_OfOrder, frozen=True, tag="RequestRefund"):
    operator: str
    reason: str
    restock: bool
    requested_at_ms: int
    bounds: Bounds
    archived: ShopRecord | None = None


class CompleteRefund(_OfOrder, frozen=True, tag="CompleteRefund", omit_defaults=True):
    """This command was also written in format 14."""

    refund_code: str
    history: EventHistory = msgspec.field(default=(), name="story")
    at_ms: int = 0


class MarkSent(_OfOrder, frozen=True, tag="MarkSent"):
    sent: SentMark
    bounds: Bounds
    archived: ShopRecord | None = None


class TakeBackSent(_OfOrder, frozen=True, tag="TakeBackSent"):
    bounds: Bounds
    archived: ShopRecord | None = None
    packing_list: str = ""


class ErasePersonalData(_OfOrder, frozen=True, tag="ErasePersonalData"):
    bounds: Bounds
    archived: ShopRecord | None = None


class EraseWithTexts(ErasePersonalData, frozen=True, tag="EraseWithTexts"):
    """Also erases the texts that may be about the customer, and skips the email that is still waiting."""


class CorrectDelivery(_OfOrder, frozen=True, tag="CorrectDelivery"):
    before_digest: bytes
    after: bytes
    bounds: Bounds
    archived: ShopRecord | None = None


class CorrectContact(CorrectDelivery, frozen=True, tag="CorrectContact", kw_only=True):
    """Corrects the customer's email address or phone number and its hash, even if the order is shipped."""

    customer_hash: str


class ChangeBill(_OfOrder, frozen=True, tag="ChangeBill"):
    event: BillEvent
    at_ms: int
    archived: ShopRecord | None = None
    operator: str = ""


class AddBooking(_OfOrder, frozen=True, tag="AddBooking"):
    booking: Booking
    at_ms: int
    operator: str
    archived: ShopRecord | None = None


class MarkReady(_OfOrder, frozen=True, tag="MarkReady"):
    ready: ReadyMark | None
    bounds: Bounds
    archived: ShopRecord | None = None


class SetNote(CorrectDelivery, frozen=True, tag="SetNote"):
    """Replaces the encrypted note, unless it has changed since the operator read it."""


class FinishMail(_OfOrder, frozen=True, tag="FinishMail"):
    number: int
    state: MailState
    archived: ShopRecord | None = None


class SendMailAgain(_OfOrder, frozen=True, tag="SendMailAgain"):
    number: int
    bounds: Bounds
    archived: ShopRecord | None = None


class SendLink(_OfOrder, frozen=True, tag="SendLink"):
    at_ms: int
    archived: ShopRecord | None = None


class AddWithdrawal(_OfOrder, frozen=True, tag="AddWithdrawal"):
    withdrawal: Withdrawal
    archived: ShopRecord | None = None


class CloseWithdrawals(_OfOrder, frozen=True, tag="CloseWithdrawals"):
    count: int
    at_ms: int
    operator: str
    bounds: Bounds
    archived: ShopRecord | None = None


Change = (
    RequestRefund
    | CompleteRefund
    | MarkSent
    | TakeBackSent
    | CorrectDelivery
    | CorrectContact
    | ErasePersonalData
    | EraseWithTexts
    | ChangeBill
    | FinishMail
    | SendMailAgain
    | AddBooking
    | MarkReady
    | SetNote
    | SendLink
    | AddWithdrawal
    | CloseWithdrawals
)
# These changes are accepted even if the queue is full.
AlwaysAccepted = ChangeBill | AddBooking | FinishMail | SendLink | AddWithdrawal


class _EraseWithoutTexts(personal_data.Erase, frozen=True):
    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.is_erased:
            return record
        # This raises the refusals.
        super().apply(record, cause)
        return replace(personal_data.without_personal_data(record), erased_index=cause.index)


def upgraded(old: Change) -> ChangeOrder:
    change, at_ms, operator = _parts(old)
    bounds = None if isinstance(old, AlwaysAccepted | CompleteRefund) else old.bounds
    archived = None if isinstance(old, CompleteRefund) else old.archived
    return ChangeOrder(old.order_id, change, at_ms, operator, bounds, archived)


def _parts(old: Change) -> tuple[TypedChange, int, str]:  # noqa: C901 - one case each
    """Returns the change, its time and its operator."""
    match old:
        case RequestRefund():
            return money.RefundAll(old.reason, old.restock), old.requested_at_ms, old.operator
        case CompleteRefund():
            return money.FinishRefund(old.refund_code, old.history), old.at_ms, ""
        case MarkSent(sent=sent):
            ship = fulfilment.Ship(sent.packing_list, sent.tracking_url, sent.is_collected)
            return ship, sent.sent_at_ms, sent.operator
        case TakeBackSent():
            return fulfilment.Unship(old.packing_list), 0, ""
        case MarkReady(ready=ready):
            if ready is None:
                return fulfilment.Unpack(), 0, ""
            return fulfilment.Pack(ready.packing_list), ready.at_ms, ready.operator
        case SetNote():
            return personal_data.SetNote(old.before_digest, old.after), 0, ""
        case CorrectContact():
            return personal_data.CorrectContact(old.before_digest, old.after, old.customer_hash), 0, ""
        case CorrectDelivery():
            return personal_data.CorrectAddress(old.before_digest, old.after), 0, ""
        case EraseWithTexts():
            return personal_data.Erase(), 0, ""
        case ErasePersonalData():
            return _EraseWithoutTexts(), 0, ""
        case AddBooking():
            return money.RecordBooking(old.booking), old.at_ms, old.operator
        case ChangeBill(event=bill_events.Withdraw() | bill_events.CustomerCancel()):
            return customer.GiveUp(isinstance(old.event, bill_events.CustomerCancel)), old.at_ms, old.operator
        case ChangeBill():
            # Only the operator tells whose event it is.
            event: Any = old.event
            is_owners = old.operator and not isinstance(event, bill_events.Disputed)
            return (money.EditBill if is_owners else money.ReportOnBill)(event), old.at_ms, old.operator
        case FinishMail():
            return outbox.FinishMail(old.number, old.state), 0, ""
        case SendMailAgain():
            return outbox.ResendMail(old.number), 0, ""
        case SendLink():
            return customer.SendLink(), old.at_ms, ""
        case AddWithdrawal(withdrawal=new):
            return customer.Withdraw(new.is_verified, new.key, new.statement, new.notify), new.at_ms, ""
        case CloseWithdrawals():
            return customer.CloseWithdrawals(old.count), old.at_ms, old.operator


def opens_ledger(command: object) -> bool:
    """Whether a command of format 13 or earlier needs stored entries. A release without a ledger stopped before it."""
    if isinstance(command, Enqueue):
        return command.order.terms is not None and command.order.terms.needs_ledger
    return isinstance(command, AddBooking | ClosePeriod)
