"""The shop's commands in the queue's Raft log, their results, and the stored format of all commands.

Each command's tag and field names are part of the on-disk format. docs/formats.md explains how they may change.
"""

# This module also offers the names of queue_commands.py, so that it has every command of the log.
# ruff: noqa: PLC0414

from typing import Any, Final

import msgspec

from order_queue.queue_commands import (
    Bounds as Bounds,
    Completed as Completed,
    CompleteOrders as CompleteOrders,
    Enqueue as Enqueue,
    Full as Full,
    InArchive as InArchive,
    QueueCommand,
    RecordRejection as RecordRejection,
    Registered as Registered,
    Registration as Registration,
    ResultAlarm as ResultAlarm,
    TooManyUnpaid as TooManyUnpaid,
)
from utils.clocks.history import EventHistory
from utils.domain.bill_events import BillEvent, CustomerCancel, Disputed, NotOpened, RefundReported
from utils.domain.bookings import Booking
from utils.domain.lab_orders import passes_for_lab_order
from utils.domain.mail import MailState
from utils.domain.order import QUEUE_VERSION, QueuedOrder
from utils.domain.order_record import OrderRecord, Ready, Sent
from utils.domain.withdrawal import Withdrawal
from utils.storage.formats import Format


class MarkRecorded(msgspec.Struct, frozen=True, tag=True):
    """Records that PostgreSQL has stored every change made to completed orders up to the given log index."""

    up_to_index: int


# The stored tag predates the name of the class, and must not change.
class Evict(msgspec.Struct, frozen=True, tag="Forget"):
    """Evicts the orders that completed at or before log index `up_to_index` and are already in PostgreSQL.

    The queue remembers the ids of evicted orders. One command evicts at most `orders_max` orders, oldest first.
    """

    up_to_index: int
    orders_max: int


class RequestRefund(msgspec.Struct, frozen=True, tag=True):
    """An operator's request to refund an approved order."""

    order_id: str
    operator: str
    reason: str
    restock: bool
    requested_at_ms: int
    bounds: Bounds
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class CompleteRefund(msgspec.Struct, frozen=True, tag=True, omit_defaults=True):
    """Marks a refund as complete: the payment was refunded, and the books were restocked if that was requested."""

    order_id: str
    refund_code: str
    # The events of the refund, to append to the order's event history.
    story: EventHistory = ()
    # See `CompleteOrders.at_ms`.
    at_ms: int = 0


class MarkSent(msgspec.Struct, frozen=True, tag=True):
    order_id: str
    # The state machine fills in `sent_index`.
    sent: Sent
    bounds: Bounds
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class TakeBackSent(msgspec.Struct, frozen=True, tag=True):
    """Marks an order as not shipped, to undo a mistaken MarkSent."""

    order_id: str
    bounds: Bounds
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None
    # If set, the shipped mark is removed only if the order was shipped with this packing list.
    packing_list: str = ""


class ErasePersonalData(msgspec.Struct, frozen=True, tag=True):
    """Erases an order's delivery details and customer hash, and keeps the data needed for accounting."""

    order_id: str
    bounds: Bounds
    # If the queue has evicted the order, this is its record from PostgreSQL, with the personal data removed.
    archived: OrderRecord | None = None


class EraseWithTexts(ErasePersonalData, frozen=True, tag=True):
    """Also erases the texts that may be about the customer, and skips the email that is still waiting."""


class CorrectDelivery(msgspec.Struct, frozen=True, tag=True):
    """Replaces the encrypted delivery details, unless they have changed since the operator read them."""

    order_id: str
    # The SHA-256 digest of the details that the operator read.
    before_digest: bytes
    after: bytes
    bounds: Bounds
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class CorrectContact(CorrectDelivery, frozen=True, tag=True, kw_only=True):
    """Corrects the customer's email address or phone number and its hash, even if the order is shipped."""

    customer_hash: str


class ChangeBill(msgspec.Struct, frozen=True, tag=True):
    order_id: str
    event: BillEvent
    at_ms: int
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None
    # Empty for a report. Only an open ledger reads it, so it needs no newer format version.
    operator: str = ""


class AddBooking(msgspec.Struct, frozen=True, tag=True):
    order_id: str
    booking: Booking
    at_ms: int
    operator: str
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class ClosePeriod(msgspec.Struct, frozen=True, tag=True):
    """Guarantees that no new entry of the ledger is dated before this Unix time."""

    before_ms: int


class MarkReady(msgspec.Struct, frozen=True, tag=True):
    order_id: str
    # None removes a mistaken mark.
    ready: Ready | None
    bounds: Bounds
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class SetNote(CorrectDelivery, frozen=True, tag=True):
    """Replaces the encrypted note, unless it has changed since the operator read it."""


class FinishMail(msgspec.Struct, frozen=True, tag=True):
    """Gives message `number` of an order's outbox its final state."""

    order_id: str
    number: int
    state: MailState
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class SendMailAgain(msgspec.Struct, frozen=True, tag=True):
    """Adds a copy of message `number` to an order's outbox. A message gets one copy at most."""

    order_id: str
    number: int
    bounds: Bounds
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class SendLink(msgspec.Struct, frozen=True, tag=True):
    """Adds an email with the order's link to its outbox, unless it has had one recently, or too many."""

    order_id: str
    at_ms: int
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class AddWithdrawal(msgspec.Struct, frozen=True, tag=True):
    order_id: str
    withdrawal: Withdrawal
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class CloseWithdrawals(msgspec.Struct, frozen=True, tag=True):
    """Marks an order's first `count` withdrawals as dealt with. One that the operator has not seen stays open."""

    order_id: str
    count: int
    at_ms: int
    operator: str
    bounds: Bounds
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: OrderRecord | None = None


class SetLive(msgspec.Struct, frozen=True, tag=True):
    """Records whether the shop takes real payments. See `OrderRecord.is_test`."""

    live: bool


class MarkEventsRead(msgspec.Struct, frozen=True, tag=True):
    """Records that the payment provider's events before this Unix time have been applied to their bills."""

    read_to_ms: int


# A change to a completed order.
Change = (
    RequestRefund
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
Command = QueueCommand | MarkRecorded | Evict | CompleteRefund | SetLive | MarkEventsRead | ClosePeriod | Change

COMMAND: Format[Command] = Format("a command of the order queue", Command, version=QUEUE_VERSION)
# The format version that introduced each feature. docs/formats.md lists them.
_OLDEST: Final = 6
_LABELS: Final = 7
_BILLS: Final = 8
_REVIEWS: Final = 9
_RESENDING: Final = 10
_LAB_MARK: Final = 11
_LEDGER: Final = 12
_STOREFRONT: Final = 13
# The version that introduced each newer field of an order. An order needs it unless the field has its default.
_ORDER_FIELDS_SINCE: Final = {
    **dict.fromkeys(("currency", "tax_cents", "tax_percent", "notify", "terms"), _BILLS),
    "review_reasons": _REVIEWS,
    "adjustments": 11,
}
_ORDER_DEFAULTS: Final = {field.name: field.default for field in msgspec.structs.fields(QueuedOrder)}


def encode(command: Command) -> bytes:
    """Encodes in the oldest possible format version, so that nodes not yet upgraded can read the leader's commands."""
    if not isinstance(command, Enqueue):
        return COMMAND.encode(command, version=_version_for(command))
    # Leave out the fields that this version lacks, which keeps the log's most frequent entry small.
    version = _version_for_order(command.order)
    fields: Any = msgspec.to_builtins(command, builtin_types=(bytes,))
    for name, since in _ORDER_FIELDS_SINCE.items():
        if version < since:
            del fields["order"][name]
    if version < _BILLS:
        del fields["unpaid_limits"]
    if command.order.from_lab is None:
        del fields["order"]["from_lab"]
    return COMMAND.encode(fields, version=version)


def opens_ledger(command: Command) -> bool:
    """Whether the command needs stored entries. A node of a version without a ledger stops before such a command."""
    if isinstance(command, Enqueue):
        return command.order.terms is not None and command.order.terms.needs_ledger
    return isinstance(command, AddBooking | ClosePeriod)


def _version_for_order(order: QueuedOrder) -> int:
    needed = [since for name, since in _ORDER_FIELDS_SINCE.items() if getattr(order, name) != _ORDER_DEFAULTS[name]]
    if any(item.label or item.sku or item.location for item in order.items):
        needed.append(_LABELS)
    # Every new order has a mark. An older node may ignore it as long as its own rule gives the same answer.
    if order.from_lab not in (None, passes_for_lab_order(order)):
        needed.append(_LAB_MARK)
    if order.terms is not None and order.terms.needs_ledger:
        needed.append(_LEDGER)
    if (terms := order.terms) is not None and (terms.payee or (terms.seller and terms.seller.language)):
        needed.append(_STOREFRONT)
    return max(needed, default=_OLDEST)


def _version_for(command: Command) -> int:
    archived = command.archived if isinstance(command, Change) else None
    marks = (command.sent if isinstance(command, MarkSent) else None, archived.sent if archived else None)
    if (
        isinstance(command, SendLink | AddWithdrawal | CloseWithdrawals)
        or (isinstance(command, ChangeBill) and isinstance(command.event, CustomerCancel))
        or (archived and (archived.withdrawals or any(mail.requested_at_ms for mail in archived.mails)))
    ):
        version = _STOREFRONT
    elif (
        isinstance(command, AddBooking | ClosePeriod | MarkReady | SetNote)
        or (archived and (archived.entries or archived.ready or archived.note))
        or any(sent and sent.is_collected for sent in marks)
    ):
        version = _LEDGER
    elif (
        isinstance(command, CorrectContact | SendMailAgain)
        or (archived and any(mail.resent_as for mail in archived.mails))
        or (isinstance(command, ChangeBill) and _is_since_disputes(command.event))
    ):
        version = _RESENDING
    elif isinstance(command, CorrectDelivery | EraseWithTexts) or any(sent and sent.tracking_url for sent in marks):
        version = _REVIEWS
    elif isinstance(command, ChangeBill | FinishMail | SetLive | MarkEventsRead) or (archived and archived.is_test):
        version = _BILLS
    else:
        version = _OLDEST
    return max(version, _version_for_order(archived.order)) if archived and archived.order else version


def _is_since_disputes(event: BillEvent) -> bool:
    match event:
        case NotOpened():
            return event != NotOpened()
        case RefundReported():
            return event.obstacle is not msgspec.UNSET
    return isinstance(event, Disputed)


class Evicted(msgspec.Struct, frozen=True):
    orders: int


class RefundCompleted(msgspec.Struct, frozen=True):
    """The result of CompleteRefund.

    `is_alarm` is True if the refund was never requested, or was already completed with a different refund code.
    """

    order_id: str
    is_new: bool
    is_alarm: bool


class Changed(msgspec.Struct, frozen=True):
    """The order's record after a Change. `is_new` is False if the change was a no-op."""

    record: OrderRecord
    is_new: bool


class ChangeRefused(msgspec.Struct, frozen=True):
    """The state of the order does not allow the change. `record` is None if the queue never had the order."""

    record: OrderRecord | None
    # Set if the order's bill refused the change.
    cause: str = ""


ChangeResult = Changed | ChangeRefused | InArchive | Full
CommandResult = Registration | ChangeResult | Completed | Evicted | RefundCompleted | None
