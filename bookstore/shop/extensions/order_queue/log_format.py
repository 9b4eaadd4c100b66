"""Encodes and decodes the commands of the queue's log (docs/reference/formats.md).

A command is written at the floor level, unless it uses a later feature. order_queue/upgrade_gate.py refuses that until
the upgrade is finished. New rules begin with the first command of their version. No older node gets past that entry, so
all nodes that continue apply the same rules.
"""

from typing import Any, Final

from msgspec.structs import astuple, replace

from bookstore.shop.extensions.order_queue import old_formats
from bookstore.shop.extensions.order_queue.commands import Adopt, ChangeOrder, Command, Enqueue, ReopenPeriod, Resume
from bookstore.shop.rules.changes.personal_data import EraseAll
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.record.disputes import Disputed
from utils.domain.order import QueuedOrder
from utils.storage.format_levels import FLOOR_LEVEL, NEWEST_LEVEL, Stored, version_at
from utils.storage.formats import Format

# The version that introduced each field of a new order after version 13. An order needs it if the field is set.
_ORDER_FIELDS_SINCE: Final[dict[str, int]] = {
    "terms.edition": 14,
    "terms.seller.note": 15,
}
_REPAIRS: Final = 15
_DISPUTE_DETAILS: Final = 15
TIMELINES: Final = 15
VERSION: Final = NEWEST_LEVEL
# This change of no order activates the level in its version byte. Its id is too short for an order.
ACTIVATION: Final = ChangeOrder("0", EraseAll())

LoggedCommand = Command | old_formats.Change
COMMAND: Format[LoggedCommand] = Format("a command of the order queue", LoggedCommand, version=VERSION)


# These two leave out the fields that have their defaults, which keeps the log's most frequent entry small.
class _ShortEnqueue(Enqueue, frozen=True, tag="Enqueue", omit_defaults=True):
    pass


class _ShortOrder(QueuedOrder, frozen=True, omit_defaults=True):
    pass


def with_edition_of(level: int, order: QueuedOrder) -> QueuedOrder:
    """Lowers the edition of a new order's invoices to one that every release at `level` can print.

    A refusal would stop all sales until the upgrade is finished. A stale level only gives an older edition.
    """
    if order.terms is None:
        return order
    edition = version_at(level, Stored.INVOICE_EDITION)
    if order.terms.edition <= edition:
        return order
    return replace(order, terms=replace(order.terms, edition=edition))


def encode(command: Command) -> bytes:
    version = max(format_of(command), FLOOR_LEVEL)
    if isinstance(command, Enqueue):
        order, *other_fields = astuple(command)
        command = _ShortEnqueue(_ShortOrder(*astuple(order)), *other_fields)
    return COMMAND.encode(command, version=version)


def activation(level: int) -> bytes:
    return COMMAND.encode(ACTIVATION, version=level)


def decode(data: bytes) -> tuple[Command, int, bool]:
    """Returns the command, its `format_of`, and whether it opens the ledger. Raises FormatTooNewError."""
    logged = COMMAND.decode(data)
    version = data[0] if logged == ACTIVATION else format_of(logged)
    command = old_formats.upgraded(logged) if isinstance(logged, old_formats.Change) else logged
    return command, version, version > LAST_FORMAT or old_formats.opens_ledger(logged)


def format_of(command: LoggedCommand) -> int:
    """Returns the version whose rules the command starts. All versions up to 13 count as 13.

    Old logs depend on this result, and not on their version bytes, so it must never change for a released command.
    """
    if isinstance(command, ChangeOrder):
        event = getattr(command.change, "event", None)
        since = _DISPUTE_DETAILS if isinstance(event, Disputed) and event.details else command.change.since
        return max(since, TIMELINES) if command.starts_timelines else since
    if isinstance(command, ReopenPeriod | Resume | Adopt):
        return _REPAIRS
    fields = _ORDER_FIELDS_SINCE.items() if isinstance(command, Enqueue) else ()
    return max((since for path, since in fields if _is_set(command, path)), default=LAST_FORMAT)


def _is_set(command: Any, path: str) -> bool:
    value = command.order
    for name in path.split("."):
        value = value and getattr(value, name)
    return bool(value)
