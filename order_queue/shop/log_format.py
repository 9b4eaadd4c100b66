"""Encodes the commands of the queue's log, each in the oldest format version that has it (docs/reference/formats.md).

So only a new feature needs a new version, which order_queue/upgrade_gate.py refuses until the upgrade is finished.
New rules begin with the first command of their version. No older node gets past that entry, so all nodes that continue
apply the same rules.
"""

from typing import Any, Final

from msgspec.structs import replace

from order_queue.shop.commands import Adopt, ChangeOrder, Command, Enqueue, ReopenPeriod, Resume
from order_queue.shop.released import commands as released_commands, versions as released_versions
from shop_rules.changes.personal_data import EraseAll, has_texts
from shop_rules.record.disputes import Disputed
from shop_rules.record.log_versions import LAST_FORMAT
from shop_rules.record.order_record import OrderRecord
from utils.domain.order import QueuedOrder
from utils.storage.format_levels import NEWEST_LEVEL, Stored, version_at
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
# This change of no order activates the level in its version byte. Release 1.1 would exit at a new kind of command, but
# it applies this one with the same effect. The id is hexadecimal, as that release requires, but too short for an order.
ACTIVATION: Final = ChangeOrder("0", EraseAll())

LoggedCommand = Command | released_commands.Change
COMMAND: Format[LoggedCommand] = Format("a command of the order queue", LoggedCommand, version=VERSION)


def as_logged(command: ChangeOrder, record: OrderRecord, version: int) -> LoggedCommand:
    """Prefers the change's released command if a node may know only `version`. `record` is the unchanged order."""
    older = released_commands.downgraded(command, record) if version < command.change.since else None
    return older or command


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


def is_incomplete(logged: LoggedCommand, after: OrderRecord) -> bool:
    """Whether the order gained a text after `as_logged` chose an erasure that leaves texts."""
    return type(logged) is released_commands.ErasePersonalData and has_texts(after)


def encode(command: LoggedCommand) -> bytes:
    if (version := format_of(command)) > LAST_FORMAT:
        return COMMAND.encode(command, version=version)
    oldest: Any
    oldest, version = released_versions.oldest_form(command)
    return COMMAND.encode(oldest, version=version)


def activation(level: int) -> bytes:
    return COMMAND.encode(ACTIVATION, version=level)


def decode(data: bytes) -> tuple[Command, int, bool]:
    """Returns the command, its `format_of`, and whether it opens the ledger. Raises FormatTooNewError."""
    logged = COMMAND.decode(data)
    version = data[0] if logged == ACTIVATION else format_of(logged)
    command = released_commands.upgraded(logged) if isinstance(logged, released_commands.Change) else logged
    return command, version, version > LAST_FORMAT or released_versions.opens_ledger(logged)


def format_of(command: LoggedCommand) -> int:
    """Returns the version that the command needs. All versions up to 13 count as 13."""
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
