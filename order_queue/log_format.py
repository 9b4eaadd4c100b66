"""Encodes and decodes the commands of the queue's log (docs/reference/formats.md).

A command is written at the floor level, unless it uses a later feature. upgrade_gate.py refuses that until the upgrade
is finished. New rules begin with the first command of their version. No older node gets past that entry, so all nodes
that continue apply the same rules.
"""

from typing import Any, Final

import msgspec
from msgspec.structs import astuple

from order_queue.queue_commands import Activate, Adopt, Enqueue, Evict, MarkRecorded, QueueCommand, Resume
from utils.domain.order import QueuedOrder
from utils.extensions import WRITTEN_WITH_SHOP
from utils.storage.format_levels import FLOOR_LEVEL, NEWEST_LEVEL
from utils.storage.formats import ForeignFormatError, Format

# The version that introduced each field of a new order after version 13. An order needs it if the field is set.
_ORDER_FIELDS_SINCE: Final[dict[str, int]] = {
    "terms.edition": 14,
    "terms.seller.note": 15,
}
_RECOVERY_SINCE: Final = 15
# Earlier releases know only a single position, so no watermark has exceptions below this format level.
EXCEPTIONS_SINCE: Final = 18
# Every program that wrote an earlier version had the shop.
_FIRST_VERSION: Final = 17

COMMAND: Format[QueueCommand] = Format("a command of the order queue", QueueCommand, version=NEWEST_LEVEL)


# These two leave out the fields that have their defaults, which keeps the log's most frequent entry small.
class _ShortEnqueue(Enqueue, frozen=True, tag="Enqueue", omit_defaults=True):
    pass


class _ShortOrder(QueuedOrder, frozen=True, omit_defaults=True):
    pass


def encode(command: QueueCommand) -> bytes:
    version = max(format_of(command), FLOOR_LEVEL)
    if isinstance(command, Enqueue):
        order, *other_fields = astuple(command)
        command = _ShortEnqueue(_ShortOrder(*astuple(order)), *other_fields)
    return COMMAND.encode(command, version=version)


def activation(level: int) -> bytes:
    return COMMAND.encode(Activate(), version=level)


def decode(data: bytes) -> tuple[QueueCommand, int]:
    """Returns the command, and the version whose rules it starts. Raises FormatTooNewError or ForeignFormatError."""
    try:
        command = COMMAND.decode(data)
    except msgspec.ValidationError as error:
        raise ForeignFormatError(COMMAND.what, WRITTEN_WITH_SHOP) from error
    if not _FIRST_VERSION <= data[0] <= COMMAND.version:
        raise ForeignFormatError(COMMAND.what, WRITTEN_WITH_SHOP)
    return command, data[0] if isinstance(command, Activate) else format_of(command)


def format_of(command: QueueCommand) -> int:
    """Returns the version whose rules the command starts, or 0 if it starts none.

    Old logs depend on this result, and not on their version bytes, so it must never change for a released command.
    """
    if isinstance(command, Resume | Adopt):
        return _RECOVERY_SINCE
    if isinstance(command, MarkRecorded | Evict) and command.except_ids:
        return EXCEPTIONS_SINCE
    fields = _ORDER_FIELDS_SINCE.items() if isinstance(command, Enqueue) else ()
    return max((since for path, since in fields if _is_set(command, path)), default=0)


def _is_set(command: Any, path: str) -> bool:
    value = command.order
    for name in path.split("."):
        value = value and getattr(value, name)
    return bool(value)
