"""The commands in the queue's Raft log, and their results. The first three are an order's way through the queue.

Each command's tag and field names are part of the on-disk format (docs/reference/formats.md).
"""

import msgspec

from utils.clocks.history import EventHistory
from utils.domain.order import QueuedOrder, Reason, UnpaidLimits
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderResult


class Bounds(msgspec.Struct, frozen=True):
    """The queue's capacity limits. Commands include the limits, so nodes with different settings still agree."""

    pending_max: int
    unrecorded_max: int


class Enqueue(msgspec.Struct, frozen=True, tag="Enqueue"):
    order: QueuedOrder
    fingerprint: bytes
    bounds: Bounds
    # The order's event history from verification.
    history: EventHistory = msgspec.field(default=(), name="story")
    # The encrypted delivery details. See `OrderRecord.delivery`.
    delivery: bytes = b""
    # Only the shop uses this, for an order with a real payment method.
    unpaid_limits: UnpaidLimits | None = None


class RecordRejection(msgspec.Struct, frozen=True, tag="RecordRejection"):
    """Records an order that verification rejected. Such an order is stored as completed, and is never pending."""

    order_id: str
    fingerprint: bytes
    reasons: tuple[Reason, ...]
    risk_score: int
    bounds: Bounds
    # The order's event history from verification.
    history: EventHistory = msgspec.field(default=(), name="story")


# The tag is part of the on-disk format, so it must not be changed to match the class name.
class CompleteOrders(msgspec.Struct, frozen=True, tag="Complete", omit_defaults=True):
    results: tuple[OrderResult, ...]
    # The time on the leader's clock. Only an open ledger reads it, so it needs no newer format version.
    at_ms: int = 0


class MarkRecorded(msgspec.Struct, frozen=True, tag="MarkRecorded", omit_defaults=True):
    """Records that PostgreSQL has stored every change made to completed orders up to the given log index."""

    up_to_index: int
    # These orders could not be written, and stay unrecorded (records/watermark.py).
    except_ids: tuple[str, ...] = ()


# The stored tag predates the name of the class, and must not change.
class Evict(msgspec.Struct, frozen=True, tag="Forget", omit_defaults=True):
    """Evicts the orders that completed at or before log index `up_to_index` and are already in PostgreSQL.

    The queue remembers the ids of evicted orders. One command evicts at most `orders_max` orders, oldest first.
    """

    up_to_index: int
    orders_max: int
    # These orders stay in memory. Any other unrecorded order also keeps all later ones there.
    except_ids: tuple[str, ...] = ()


class Resume(msgspec.Struct, frozen=True, tag="Resume"):
    """Continues after the queue has lost data: at the log index `index`, so that no order number is used twice."""

    index: int
    # The shop continues with this new series of invoice numbers, and this `QueueMachine.test_below`.
    series: str
    test_below: int


class Adopt(msgspec.Struct, frozen=True, tag="Adopt"):
    """Replaces the queue's copies of orders with PostgreSQL's. `evicted_ids` are the orders without open work."""

    records: tuple[OrderRecord, ...]
    evicted_ids: tuple[str, ...]


class Activate(msgspec.Struct, frozen=True, tag="Activate"):
    """Activates the format level in the command's version byte (upgrade_gate.py).

    The shop logs another command for this. Every log begins with one of the two, so a queue with the shop and a queue
    without it cannot mistake each other's logs or peers for their own.
    """


class Registered(msgspec.Struct, frozen=True):
    """The order's record. `is_new` is False if an earlier command created it."""

    record: OrderRecord
    is_new: bool


class InArchive(msgspec.Struct, frozen=True):
    """The order was evicted from the queue, so only PostgreSQL has its record."""


class Refused(msgspec.Struct, frozen=True):
    """The base class of the reasons for which the queue does not take an order."""


class Full(Refused, frozen=True):
    """The command was refused because the queue is full. `what` names the limit, and `bound` is its value."""

    what: str
    bound: int


class ResultAlarm(msgspec.Struct, frozen=True):
    """An executor reported a result that contradicts the queue's record of the order.

    `kept` is that record, or None if the queue never had the order.
    """

    result: OrderResult
    kept: OrderRecord | None


class Completed(msgspec.Struct, frozen=True):
    records: tuple[OrderRecord, ...]
    alarms: tuple[ResultAlarm, ...]


class Evicted(msgspec.Struct, frozen=True):
    orders: int


NewOrder = Enqueue | RecordRejection
OrderCommand = NewOrder | CompleteOrders
QueueCommand = OrderCommand | MarkRecorded | Evict | Resume | Adopt | Activate
Registration = Registered | InArchive | Refused
