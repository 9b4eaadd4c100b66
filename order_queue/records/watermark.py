"""A log index up to which something holds for all completed orders, apart from a short list of exceptions.

Without the list, one order that cannot be recorded would keep all later ones in memory.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from order_queue.log_format import EXCEPTIONS_SINCE
from order_queue.machine import QueueMachine

# Every command repeats the list, and its dry run copies these orders. Further ones stop the watermark, like an outage.
EXCEPTIONS_MAX: Final = 100


class RecordWatermark(NamedTuple):
    up_to_index: int
    except_ids: tuple[str, ...] = ()


def passing(machine: QueueMachine, up_to_index: int, order_ids: Iterable[str]) -> RecordWatermark:
    """Returns the highest watermark up to that index that does not cover these orders' latest changes.

    It stops before an order that cannot be an exception, because the list is full or its format is not active.
    """
    in_memory = filter(machine.is_remembered, set(order_ids))
    changes = sorted((machine.changed_index(order_id), order_id) for order_id in in_memory)
    room = EXCEPTIONS_MAX if machine.active_level >= EXCEPTIONS_SINCE else 0
    if len(changes) > room:
        first_without_room, _ = changes[room]
        up_to_index = min(up_to_index, first_without_room - 1)
    return RecordWatermark(up_to_index, tuple(order_id for index, order_id in changes if index <= up_to_index))


def recorded_up_to(machine: QueueMachine, last_applied: int, failing_ids: Collection[str]) -> int:
    """Returns the index up to which PostgreSQL has every change, except for those of the failing orders."""
    unrecorded = machine.first_unrecorded_index(excluding=failing_ids)
    return unrecorded - 1 if unrecorded else last_applied
