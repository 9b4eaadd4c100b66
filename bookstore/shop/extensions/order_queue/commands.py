"""The commands that the shop adds to the queue's Raft log, and their results. log_format.py encodes them.

Each command's tag and field names are part of the on-disk format (docs/reference/formats.md).
"""

from typing import TYPE_CHECKING

import msgspec

from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import queue_commands
from order_queue.queue_commands import Bounds, Evict, Full, InArchive, MarkRecorded, OrderCommand, Refused, Resume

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


class Adopt(queue_commands.Adopt, frozen=True, tag="Adopt"):
    """The checkout's command, as the log's decoder reads it with the shop's records."""

    records: tuple[ShopRecord, ...]


Command = (
    OrderCommand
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


class UnpaidLimitExceeded(Refused, frozen=True):
    """The order was refused. `limit` names the field of UnpaidLimits that it would exceed."""

    limit: str


class Changed(msgspec.Struct, frozen=True):
    """The order's record after ChangeOrder. `is_new` is False if the change was a no-op."""

    record: ShopRecord
    is_new: bool


class ChangeRefused(msgspec.Struct, frozen=True):
    """The state of the order does not allow the change. `record` is None if the queue never had the order."""

    record: ShopRecord | None
    cause: str = ""


ChangeResult = Changed | ChangeRefused | InArchive | Full
