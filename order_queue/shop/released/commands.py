"""Up to format 13, each change to an order had a command of its own. This module converts them to and from ChangeOrder.

Each tag and field name is part of the on-disk format, and must never change.
"""

from typing import Any, Final

import msgspec
from msgspec.structs import replace

from order_queue.shop.commands import Bounds, ChangeOrder
from shop_rules.billing import bill_events
from shop_rules.billing.bill_events import BillEvent
from shop_rules.billing.bookings import Booking
from shop_rules.changes import customer, fulfilment, money, outbox, personal_data
from shop_rules.changes.change import Cause, Change as TypedChange
from shop_rules.record.mail import MailState
from shop_rules.record.order_record import OrderRecord, Ready, Sent
from shop_rules.record.withdrawal import Withdrawal
from utils.clocks.history import EventHistory


class _OfOrder(msgspec.Struct, frozen=True):
    order_id: str


class RequestRefund(_OfOrder, frozen=True, tag="RequestRefund"):
    operator: str
    reason: str
    restock: bool
    requested_at_ms: int
    bounds: Bounds
    archived: OrderRecord | None = None


class CompleteRefund(_OfOrder, frozen=True, tag="CompleteRefund", omit_defaults=True):
    """This command was also written in format 14."""

    refund_code: str
    story: EventHistory = ()
    at_ms: int = 0


class MarkSent(_OfOrder, frozen=True, tag="MarkSent"):
    sent: Sent
    bounds: Bounds
    archived: OrderRecord | None = None


class TakeBackSent(_OfOrder, frozen=True, tag="TakeBackSent"):
    bounds: Bounds
    archived: OrderRecord | None = None
    packing_list: str = ""


class ErasePersonalData(_OfOrder, frozen=True, tag="ErasePersonalData"):
    bounds: Bounds
    archived: OrderRecord | None = None


class EraseWithTexts(ErasePersonalData, frozen=True, tag="EraseWithTexts"):
    """Also erases the texts that may be about the customer, and skips the email that is still waiting."""


class CorrectDelivery(_OfOrder, frozen=True, tag="CorrectDelivery"):
    before_digest: bytes
    after: bytes
    bounds: Bounds
    archived: OrderRecord | None = None


class CorrectContact(CorrectDelivery, frozen=True, tag="CorrectContact", kw_only=True):
    """Corrects the customer's email address or phone number and its hash, even if the order is shipped."""

    customer_hash: str


class ChangeBill(_OfOrder, frozen=True, tag="ChangeBill"):
    event: BillEvent
    at_ms: int
    archived: OrderRecord | None = None
    operator: str = ""


class AddBooking(_OfOrder, frozen=True, tag="AddBooking"):
    booking: Booking
    at_ms: int
    operator: str
    archived: OrderRecord | None = None


class MarkReady(_OfOrder, frozen=True, tag="MarkReady"):
    ready: Ready | None
    bounds: Bounds
    archived: OrderRecord | None = None


class SetNote(CorrectDelivery, frozen=True, tag="SetNote"):
    """Replaces the encrypted note, unless it has changed since the operator read it."""


class FinishMail(_OfOrder, frozen=True, tag="FinishMail"):
    number: int
    state: MailState
    archived: OrderRecord | None = None


class SendMailAgain(_OfOrder, frozen=True, tag="SendMailAgain"):
    number: int
    bounds: Bounds
    archived: OrderRecord | None = None


class SendLink(_OfOrder, frozen=True, tag="SendLink"):
    at_ms: int
    archived: OrderRecord | None = None


class AddWithdrawal(_OfOrder, frozen=True, tag="AddWithdrawal"):
    withdrawal: Withdrawal
    archived: OrderRecord | None = None


class CloseWithdrawals(_OfOrder, frozen=True, tag="CloseWithdrawals"):
    count: int
    at_ms: int
    operator: str
    bounds: Bounds
    archived: OrderRecord | None = None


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

# The fields that format 13 has in each event and booking.
_FIELDS: Final = {
    "opened": "session_id url due_at_ms",
    "not_opened": "reason is_repeat",
    "received": "amount_cents session_id payment_id",
    "expired": "session_id",
    "refund_reported": "state refund_id provider_id amount_cents detail payment_id obstacle",
    "disputed": "dispute_id state amount_cents",
    "restocked": "refund_id",
    "noticed": "key text",
    "cancel": "",
    "refund": "key operator reason restock copies amount_cents",
    "repaid": "refund_ids",
    "release": "keys",
    "payment": "key amount_cents tender",
    "reversal": "number",
    "settlement": "difference_cents repay",
}


class _EraseWithoutTexts(personal_data.Erase, frozen=True):
    def apply(self, record: OrderRecord, cause: Cause) -> OrderRecord:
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
            return money.FinishRefund(old.refund_code, old.story), old.at_ms, ""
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


def downgraded(command: ChangeOrder, record: OrderRecord) -> Change | None:  # noqa: C901
    """Returns None if only a later format has the change. `record` is the order before the change."""
    order_id = command.order_id
    at_ms = command.at_ms
    operator = command.operator
    archived = command.archived
    bounds = command.bounds or Bounds(0, 0)
    match command.change:
        case money.RefundAll(reason, restock):
            return RequestRefund(order_id, operator, reason, restock, at_ms, bounds, archived)
        case money.FinishRefund(refund_code, story):
            return CompleteRefund(order_id, refund_code, story, at_ms)
        case fulfilment.Ship(packing_list, tracking_url, is_collected):
            sent = Sent(operator, packing_list, at_ms, tracking_url=tracking_url, is_collected=is_collected)
            return MarkSent(order_id, sent, bounds, archived)
        case fulfilment.Unship(packing_list):
            return TakeBackSent(order_id, bounds, archived, packing_list)
        case fulfilment.Pack(packing_list):
            return MarkReady(order_id, Ready(operator, packing_list, at_ms), bounds, archived)
        case fulfilment.Unpack():
            return MarkReady(order_id, None, bounds, archived)
        case personal_data.SetNote(before_digest, after):
            return SetNote(order_id, before_digest, after, bounds, archived)
        case personal_data.CorrectContact(before_digest, after, customer_hash):
            return CorrectContact(order_id, before_digest, after, bounds, archived, customer_hash=customer_hash)
        case personal_data.CorrectAddress(before_digest, after):
            return CorrectDelivery(order_id, before_digest, after, bounds, archived)
        case personal_data.EraseAll():
            # It is an Erase too, but no released command erases the discount code.
            return None
        case personal_data.Erase():
            kind = EraseWithTexts if personal_data.has_texts(record) else ErasePersonalData
            return kind(order_id, bounds, archived)
        case money.RecordBooking(booking) if _is_released(booking):
            return AddBooking(order_id, booking, at_ms, operator, archived)
        case money.EditBill(event) | money.ReportOnBill(event) if _is_released(event):
            return ChangeBill(order_id, _without_payment_id(event), at_ms, archived, operator)
        case customer.GiveUp(any_method):
            given_up = bill_events.CustomerCancel() if any_method else bill_events.Withdraw()
            return ChangeBill(order_id, given_up, at_ms, archived)
        case outbox.FinishMail(number, state):
            return FinishMail(order_id, number, state, archived)
        case outbox.ResendMail(number):
            return SendMailAgain(order_id, number, bounds, archived)
        case customer.SendLink():
            return SendLink(order_id, at_ms, archived)
        case customer.Withdraw(is_verified, key, statement, notify):
            return AddWithdrawal(order_id, Withdrawal(at_ms, is_verified, key, statement, notify=notify), archived)
        case customer.CloseWithdrawals(count):
            return CloseWithdrawals(order_id, count, at_ms, operator, bounds, archived)
    return None


def _is_released(value: BillEvent | Booking) -> bool:
    if (known := _FIELDS.get(str(value.__struct_config__.tag))) is None:
        return False
    newer = (field for field in msgspec.structs.fields(value) if field.name not in known.split())
    return all(getattr(value, field.name) == field.default for field in newer)


def _without_payment_id(event: BillEvent) -> BillEvent:
    """The leader has checked the id, which older nodes would ignore. A bill's payment never changes."""
    return replace(event, payment_id=msgspec.UNSET) if isinstance(event, bill_events.RefundReported) else event
