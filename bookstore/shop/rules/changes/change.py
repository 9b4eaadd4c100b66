"""What every change to an order declares: its fields, its rule, who may make it, and its format version."""

import enum
from typing import Any, ClassVar

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.accounts.ledger import Posting
from bookstore.shop.rules.record.shop_record import ShopRecord, TimelineItem
from utils.domain.personal import is_sealed, personal_fields


class CallerRole(enum.Enum):
    OWNER = enum.auto()
    # The orchestrator, after it has checked who the customer is.
    CUSTOMER = enum.auto()
    # The queue's leader records the outcome of work that it has handed out.
    QUEUE = enum.auto()


class Cause(msgspec.Struct, frozen=True):
    """The command that carries a change."""

    index: int
    # The time on the leader's clock.
    at_ms: int
    # Empty unless the owner makes the change.
    operator: str
    # The newest format version that the log has needed so far. Every node that applies the command knows its rules.
    format: int


class Change(msgspec.Struct, frozen=True, omit_defaults=True):
    """A subclass's tag and field names are part of the stored format. Repeating a change must have no effect."""

    by: ClassVar[CallerRole]
    # The format version of the queue's log that introduced the change, or last added a field to it.
    since: ClassVar[int]
    # True if the change records something that has happened, so that even a full queue must accept it.
    is_always_accepted: ClassVar[bool] = False

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        """The rule, which every node applies. Its result for a logged command must never change.

        Returns the changed record, or an equal one if the change has no effect. Raises ChangeRefusedError.
        """
        raise NotImplementedError

    def validate(self) -> None:
        """Raises ValueError for a malformed field. The leader checks the sizes of all texts and numbers itself.

        A client of release 1.1 sends its `Personal` texts encrypted. See `is_sealed`.
        """

    def check(self, record: ShopRecord) -> None:
        """Raises ChangeRefusedError. Only the leader calls it, so its conditions may differ between versions."""

    def posting(self, before: ShopRecord, after: ShopRecord, cause: Cause) -> Posting:
        """Describes the ledger's entries that the change causes."""
        return Posting(cause.at_ms, cause.operator)

    def item(self, before: ShopRecord) -> TimelineItem:
        """Describes the change in the order's timeline. `timeline_item` adds its time, author and `Personal` texts."""
        return item_of(self)

    def logged(self, archived: ShopRecord) -> ShopRecord:
        """Returns what the command carries of an order that the queue has evicted."""
        return archived

    @property
    def name(self) -> str:
        """Names the change in logs, which must not have its fields."""
        return type(self).__name__


def changed(record: ShopRecord, change: Change, cause: Cause) -> ShopRecord | None:
    """Returns None if the change has no effect. Raises ChangeRefusedError."""
    if (after := change.apply(record, cause)) == record:
        return None
    return after if after.changed_index == cause.index else replace(after, revised_index=cause.index)


def item_of(tagged: msgspec.Struct, **fields: Any) -> TimelineItem:
    return TimelineItem(str(tagged.__struct_config__.tag), **fields)


def timeline_item(before: ShopRecord, change: Change, cause: Cause) -> TimelineItem:
    item, sender = change.item(before), "Storefront" if change.by is CallerRole.CUSTOMER else cause.operator
    values = (getattr(change, name) for name in personal_fields(type(change)))
    texts = tuple(value for value in values if value and isinstance(value, str))
    return replace(item, at_ms=cause.at_ms, author=item.author or sender, texts=texts)


def require_text(name: str, value: str, length_max: int = 100) -> None:
    if not value.strip():
        raise ValueError(f"{name} is missing")
    if len(value) > length_max and not is_sealed(value):
        raise ValueError(f"{name} must not be longer than {length_max} characters")
