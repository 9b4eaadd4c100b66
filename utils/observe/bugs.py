"""The unexpected exceptions that this process has recently survived. They are part of its list of problems.

Logging an exception as an error records it. Its message is not kept, because it may quote a customer.
"""

import re
import sys
import time
import traceback
from typing import Final, NamedTuple

import msgspec

from utils.observe import log_order
from utils.source import PACKAGES, ROOT

RECENT_MINUTES: Final = 5
_LISTED_MAX: Final = 5
# This field marks the log line of an exception for which `is_reported` is true.
REPORTED_FIELD: Final = "reported_at_source"

# A failing order is retried well within this time. After it, the next order that meets the same bug is named instead.
_ORDER_NAMED_S: Final = 60.0
# These parts of msgspec's message have only names from the source, as in "Expected `str`, got `None` - at `$.code`".
_TYPES: Final = re.compile(r"Expected (`[\w |]+`, got `\w+`)")
_FIELD: Final = re.compile(r" - at `\$\.?([\w.\[\]]+)`$")


class _Sighting(NamedTuple):
    at: float
    order_id: str


# The keys name lines of the source, so their number is bounded.
_last_seen: dict[str, _Sighting] = {}


def record(error: BaseException, order_id: str = "") -> None:
    """Ignores an exception that has passed through none of the shop's code. Any thread may call this.

    Without an `order_id`, the order is looked up in the traceback.
    """
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            record(member, order_id)
    elif not is_reported(error) and _innermost_own_place(error):
        _note(describe(error), order_id or log_order.order_of(error))


def record_at(kind: str, place: str) -> None:
    """`kind` is the name of the exception's class, and `place` is "file:line"."""
    _note(f"{kind} at {place}", "")


def describe(error: BaseException) -> str:
    """Returns the exception's class and place, such as "KeyError at payment/payments.py:82".

    For a value of the wrong type, it adds the field and both types.
    """
    place = _innermost_own_place(error)
    description = f"{type(error).__name__} at {place}" if place else type(error).__name__
    if isinstance(error, msgspec.ValidationError) and (field := _FIELD.search(str(error))):
        types = _TYPES.match(str(error))
        description += f" (the field {field[1]} {f'must be {types[1]}' if types else 'is invalid'})"
    return description


def is_reported(error: BaseException) -> bool:
    """Whether the error only passes on a bug that was recorded at its source, such as a service that was called."""
    return getattr(error, "is_reported", False)


def problems() -> list[str]:
    """Each text continues a sentence that begins with the process's name, and stays the same while its bug recurs."""
    since = time.monotonic() - RECENT_MINUTES * 60
    texts = []
    for bug, seen in _last_seen.copy().items():
        if seen.at > since:
            about_order = f" for order {seen.order_id}" if seen.order_id else ""
            texts.append(f"raised an unexpected {bug}{about_order} in the last {RECENT_MINUTES} minutes. See its log.")
    return texts[:_LISTED_MAX]


def fields_without_message(error: BaseException) -> dict[str, str]:
    """Returns the fields of a log line with the error's traceback, but not its message, which may quote a customer."""
    name = type(error).__name__
    stack = "".join(traceback.format_tb(error.__traceback__))
    return {"error": name, "exception": f"Traceback (most recent call last):\n{stack}{name}"}


def _note(bug: str, order_id: str) -> None:
    """If many orders meet a bug, the same one stays named, so that the text does not change with every retry."""
    now = time.monotonic()
    earlier = _last_seen.get(bug)
    if earlier is None or earlier.order_id in ("", order_id) or now - earlier.at > _ORDER_NAMED_S:
        _last_seen[bug] = _Sighting(now, order_id)


def _innermost_own_place(error: BaseException) -> str:
    # The running program may be a participant that a developer has added.
    own_packages = {*PACKAGES, "__main__", sys.modules["__main__"].__package__}
    place = ""
    for frame, line in traceback.walk_tb(error.__traceback__):
        if str(frame.f_globals.get("__name__")).partition(".")[0] in own_packages:
            file = frame.f_code.co_filename.removeprefix(f"{ROOT}/")
            place = f"{file}:{line}"
    return place
