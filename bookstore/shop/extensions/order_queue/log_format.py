"""Extends order_queue/log_format.py with the shop's commands, and with the commands of earlier releases."""

from typing import Final

from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import old_formats
from bookstore.shop.extensions.order_queue.commands import ChangeOrder, Command, ReopenPeriod
from bookstore.shop.rules.changes.personal_data import EraseAll
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.record.disputes import Disputed
from order_queue import log_format as checkout_format
from order_queue.queue_commands import Activate, QueueCommand
from utils.domain.order import QueuedOrder
from utils.extensions import WRITTEN_WITHOUT_SHOP
from utils.storage.format_levels import FLOOR_LEVEL, NEWEST_LEVEL, Stored, version_at
from utils.storage.formats import ForeignFormatError, Format

_REPAIRS: Final = 15
_DISPUTE_DETAILS: Final = 15
TIMELINES: Final = 15
VERSION: Final = NEWEST_LEVEL
# This change of no order activates the level in its version byte. Its id is too short for an order.
ACTIVATION: Final = ChangeOrder("0", EraseAll())

LoggedCommand = Command | old_formats.Change
# The decoder knows `Activate` only to refuse it with the right cause.
COMMAND: Format[LoggedCommand | Activate] = Format(
    checkout_format.COMMAND.what, LoggedCommand | Activate, version=VERSION
)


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


def encode(command: Command | QueueCommand) -> bytes:
    if isinstance(command, QueueCommand):
        return checkout_format.encode(command)
    return COMMAND.encode(command, version=max(format_of(command), FLOOR_LEVEL))


def activation(level: int) -> bytes:
    return COMMAND.encode(ACTIVATION, version=level)


def decode(data: bytes) -> tuple[Command, int, bool]:
    """Returns the command, its `format_of`, and whether it opens the ledger. Raises FormatTooNewError."""
    logged = COMMAND.decode(data)
    if isinstance(logged, Activate):
        raise ForeignFormatError(COMMAND.what, WRITTEN_WITHOUT_SHOP)
    version = data[0] if logged == ACTIVATION else format_of(logged)
    command = old_formats.upgraded(logged) if isinstance(logged, old_formats.Change) else logged
    return command, version, version > LAST_FORMAT or old_formats.opens_ledger(logged)


def format_of(command: LoggedCommand) -> int:
    """Returns the version whose rules the command starts. All versions up to 13 count as 13.

    Old logs depend on this result, and not on their version bytes, so it must never change for a released command.
    """
    if isinstance(command, QueueCommand):
        return max(checkout_format.format_of(command), LAST_FORMAT)
    if isinstance(command, ChangeOrder):
        event = getattr(command.change, "event", None)
        since = _DISPUTE_DETAILS if isinstance(event, Disputed) and event.details else command.change.since
        return max(since, TIMELINES) if command.starts_timelines else since
    return _REPAIRS if isinstance(command, ReopenPeriod) else LAST_FORMAT
