"""Finds the order on which the code was working when it raised an exception.

Orders share tasks and batches, so no context variable could name one. The traceback's frames can, and reading them
costs nothing until something fails. Only the order's id is taken from them.
"""

import re
import traceback
from contextlib import suppress
from operator import attrgetter
from types import FrameType, SimpleNamespace
from typing import Final

# The local variables in which the services hold the order that they work on.
_PATHS: Final = (
    "order_id",
    "order.order_id",
    "order.coordinator.order_id",
    "ticket.order_id",
    "record.order_id",
    "command.order.order_id",
    "attempt.order_id",
    "compensation.order_id",
    "transaction.attempt.order_id",
    "request.order_id",
    "request.order.order_id",
    "request.start.run_id.order_id",
    "run.run_id.order_id",
)
# A variable may still hold whatever a client has sent in place of an id.
_ORDER_ID: Final = re.compile(r"[0-9a-f]{32}")


def order_of(error: BaseException) -> str:
    """Returns the id in the innermost frame that has one, or "". In a group, the first exception counts."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    return next(filter(None, map(_order_in, reversed(frames))), "")


def _order_in(frame: FrameType) -> str:
    for path in _PATHS:
        # The variable may be missing or be any object, and logging must not fail.
        with suppress(Exception):
            value = attrgetter(path)(SimpleNamespace(**frame.f_locals))
            if match := _ORDER_ID.fullmatch(value):
                return match[0]
    # A dry run has the ids of its commands' orders. The orders of a failed batch are tried again, each alone.
    match frame.f_locals.get("order_ids"):
        case [str(order_id)] if _ORDER_ID.fullmatch(order_id):
            return order_id
    return ""
