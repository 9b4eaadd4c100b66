"""The three commands of the queue's state machine, and their results. shop/commands.py adds the shop's commands.

Each command's tag and field names are part of the on-disk format (docs/reference/formats.md).
"""

import msgspec

from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.clocks.history import EventHistory
from utils.domain.order import QueuedOrder, Reason, UnpaidLimits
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
    # The encrypted delivery details. See `ShopRecord.delivery`.
    delivery: bytes = b""
    # Set for an order with a real payment method.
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


class Registered(msgspec.Struct, frozen=True):
    """The order's record. `is_new` is False if an earlier command created it."""

    record: ShopRecord
    is_new: bool


class InArchive(msgspec.Struct, frozen=True):
    """The order was evicted from the queue, so only PostgreSQL has its record."""


class Full(msgspec.Struct, frozen=True):
    """The command was refused because the queue is full. `what` names the limit, and `bound` is its value."""

    what: str
    bound: int


class UnpaidLimitExceeded(msgspec.Struct, frozen=True):
    """The order was refused. `limit` names the field of UnpaidLimits that it would exceed."""

    limit: str


class ResultAlarm(msgspec.Struct, frozen=True):
    """An executor reported a result that contradicts the queue's record of the order.

    `kept` is that record, or None if the queue never had the order.
    """

    result: OrderResult
    kept: ShopRecord | None


class Completed(msgspec.Struct, frozen=True):
    records: tuple[ShopRecord, ...]
    alarms: tuple[ResultAlarm, ...]


QueueCommand = Enqueue | RecordRejection | CompleteOrders
Registration = Registered | InArchive | Full | UnpaidLimitExceeded
