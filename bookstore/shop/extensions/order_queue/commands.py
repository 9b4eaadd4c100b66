"""The shop's commands in the queue's Raft log, and their results. log_format.py encodes them.

Each command's tag and field names are part of the on-disk format (docs/reference/formats.md).
"""

# This module also offers the names of queue_commands.py, so that it has every command of the log.
# ruff: noqa: PLC0414

from typing import TYPE_CHECKING

import msgspec

from bookstore.shop.rules.record.shop_record import ShopRecord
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
    UnpaidLimitExceeded as UnpaidLimitExceeded,
)

if TYPE_CHECKING:
    from bookstore.shop.rules.changes.change import Change as AnyChange
else:
    from bookstore.shop.rules.changes import AnyChange


class ChangeOrder(msgspec.Struct, frozen=True, tag="ChangeOrder", omit_defaults=True):
    """Makes any change to a completed order. bookstore/shop/rules/changes has the changes and their rules."""

    order_id: str
    change: AnyChange
    at_ms: int = 0
    operator: str = ""
    # None if the change is accepted even when the queue is full.
    bounds: Bounds | None = None
    # The record from PostgreSQL, if the queue has evicted the order.
    archived: ShopRecord | None = None
    # Only logs below level 17 have it. From this command on, every change is added to its order's timeline.
    starts_timelines: bool = False


class MarkRecorded(msgspec.Struct, frozen=True, tag="MarkRecorded"):
    """Records that PostgreSQL has stored every change made to completed orders up to the given log index."""

    up_to_index: int


# The stored tag predates the name of the class, and must not change.
class Evict(msgspec.Struct, frozen=True, tag="Forget"):
    """Evicts the orders that completed at or before log index `up_to_index` and are already in PostgreSQL.

    The queue remembers the ids of evicted orders. One command evicts at most `orders_max` orders, oldest first.
    """

    up_to_index: int
    orders_max: int


class ClosePeriod(msgspec.Struct, frozen=True, tag="ClosePeriod"):
    """Guarantees that no new entry of the ledger is dated before this Unix time."""

    before_ms: int


class ReopenPeriod(msgspec.Struct, frozen=True, tag="ReopenPeriod"):
    """Undoes `ClosePeriod` from this Unix time on, which was the present when the owner asked for it."""

    from_ms: int


class SetLive(msgspec.Struct, frozen=True, tag="SetLive"):
    """Records that the shop is live. See `ShopRecord.is_test`."""

    # Only logs up to release 2.0 have False, which was a return to test mode.
    live: bool


class MarkEventsRead(msgspec.Struct, frozen=True, tag="MarkEventsRead"):
    """Records that the payment provider's events before this Unix time have been applied to their bills."""

    read_to_ms: int


class Resume(msgspec.Struct, frozen=True, tag="Resume"):
    """Continues after the queue has lost data: at the log index `index`, and with a new series of documents."""

    index: int
    series: str
    # See `ShopMachine.test_below`.
    test_below: int


class Adopt(msgspec.Struct, frozen=True, tag="Adopt"):
    """Replaces the queue's copies of orders with PostgreSQL's. `evicted_ids` are the orders without open work."""

    records: tuple[ShopRecord, ...]
    evicted_ids: tuple[str, ...]


Command = (
    QueueCommand
    | ChangeOrder
    | MarkRecorded
    | Evict
    | SetLive
    | MarkEventsRead
    | ClosePeriod
    | ReopenPeriod
    | Resume
    | Adopt
)


class Evicted(msgspec.Struct, frozen=True):
    orders: int


class Changed(msgspec.Struct, frozen=True):
    """The order's record after ChangeOrder. `is_new` is False if the change was a no-op."""

    record: ShopRecord
    is_new: bool


class ChangeRefused(msgspec.Struct, frozen=True):
    """The state of the order does not allow the change. `record` is None if the queue never had the order."""

    record: ShopRecord | None
    cause: str = ""


ChangeResult = Changed | ChangeRefused | InArchive | Full
CommandResult = Registration | ChangeResult | Completed | Evicted | None
