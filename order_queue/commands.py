"""The commands in the queue's Raft log, and the results that the machine returns for them.

docs/formats.md says how the format of a command may change.
"""

import msgspec

from utils.clocks.history import EventHistory
from utils.domain.order import QUEUE_VERSION, QueuedOrder, Reason
from utils.domain.order_record import OrderRecord, OrderResult, Sent
from utils.formats import Format


class Bounds(msgspec.Struct, frozen=True):
    """How much the queue may hold.

    The command carries the bounds, because nodes with different settings must reach the same result.
    """

    pending_max: int
    unrecorded_max: int


class Enqueue(msgspec.Struct, frozen=True, tag=True):
    order: QueuedOrder
    fingerprint: bytes
    bounds: Bounds
    # What happened during verification.
    story: EventHistory = ()
    # See OrderRecord.
    delivery: bytes = b""


class RecordRejection(msgspec.Struct, frozen=True, tag=True):
    """Verification has rejected the order, so it ends without having been pending."""

    order_id: str
    fingerprint: bytes
    reasons: tuple[Reason, ...]
    risk_score: int
    bounds: Bounds
    # What happened during verification.
    story: EventHistory = ()


# The tag is the name in the log.
class CompleteOrders(msgspec.Struct, frozen=True, tag="Complete"):
    results: tuple[OrderResult, ...]


class MarkRecorded(msgspec.Struct, frozen=True, tag=True):
    """PostgreSQL has all changes of ended orders up to this log index."""

    up_to_index: int


class Forget(msgspec.Struct, frozen=True, tag=True):
    """Keeps only the ids of orders that ended at or before a log index and that PostgreSQL has.

    One command forgets at most `orders_max` orders, the oldest first.
    """

    up_to_index: int
    orders_max: int


class RequestRefund(msgspec.Struct, frozen=True, tag=True):
    """An operator asks to refund an approved order."""

    order_id: str
    operator: str
    reason: str
    restock: bool
    requested_at_ms: int
    bounds: Bounds
    # The record from PostgreSQL, if the queue has forgotten the order.
    archived: OrderRecord | None = None


class CompleteRefund(msgspec.Struct, frozen=True, tag=True):
    """Payment has refunded the order, and the database has restocked the books if that was requested."""

    order_id: str
    refund_code: str
    # What happened during the refund.
    story: EventHistory = ()


class MarkSent(msgspec.Struct, frozen=True, tag=True):
    """An operator has packed the order, to post it."""

    order_id: str
    # Without the log index, which the machine adds.
    sent: Sent
    bounds: Bounds
    # The record from PostgreSQL, if the queue has forgotten the order.
    archived: OrderRecord | None = None


class TakeBackSent(msgspec.Struct, frozen=True, tag=True):
    """The order was marked as sent by mistake, and still has to be sent."""

    order_id: str
    bounds: Bounds
    # The record from PostgreSQL, if the queue has forgotten the order.
    archived: OrderRecord | None = None
    # Only the mark of this packing list is taken back; "": any mark.
    packing_list: str = ""


class ErasePersonalData(msgspec.Struct, frozen=True, tag=True):
    """Only what the accounts need is kept of the order."""

    order_id: str
    bounds: Bounds
    # The record from PostgreSQL, if the queue has forgotten the order. Without the data that is to be erased.
    archived: OrderRecord | None = None


# What an operator wants of an order that has ended.
Change = RequestRefund | MarkSent | TakeBackSent | ErasePersonalData
Command = Enqueue | RecordRejection | CompleteOrders | MarkRecorded | Forget | CompleteRefund | Change

COMMAND: Format[Command] = Format("a command of the order queue", Command, version=QUEUE_VERSION)
encode = COMMAND.encode


class Registered(msgspec.Struct, frozen=True):
    """The order's record. `is_new` is False if an earlier command made it."""

    record: OrderRecord
    is_new: bool


class InArchive(msgspec.Struct, frozen=True):
    """The order ended so long ago that only PostgreSQL has its record."""


class Full(msgspec.Struct, frozen=True):
    """A new order or refund was refused, because the queue already holds `bound` of `what`."""

    what: str
    bound: int


class ResultAlarm(msgspec.Struct, frozen=True):
    """A result that contradicts the order's record. `kept` is None if the queue never had the order."""

    result: OrderResult
    kept: OrderRecord | None


class Completed(msgspec.Struct, frozen=True):
    ended: tuple[OrderRecord, ...]
    alarms: tuple[ResultAlarm, ...]


class Forgot(msgspec.Struct, frozen=True):
    orders: int


class RefundCompleted(msgspec.Struct, frozen=True):
    """`is_alarm` is True if nobody requested the refund, or if it was already completed with another code."""

    order_id: str
    is_new: bool
    is_alarm: bool


class Changed(msgspec.Struct, frozen=True):
    """The record of the order as the Change wants it. `is_new` is False if it was so before."""

    record: OrderRecord
    is_new: bool


class ChangeRefused(msgspec.Struct, frozen=True):
    """The state of the order does not allow the change. `record` is None if the queue never had the order."""

    record: OrderRecord | None


Registration = Registered | InArchive | Full
ChangeResult = Changed | ChangeRefused | InArchive | Full
CommandResult = Registration | ChangeResult | Completed | Forgot | RefundCompleted | None
