"""The unexpected exceptions that this process has recently survived. They are part of its list of problems.

Logging an exception as an error records it. Only its type and place are kept, because its message may quote a customer.
"""

import sys
import time
import traceback
from typing import Final

from utils.source import PACKAGES, ROOT

RECENT_MINUTES: Final = 5
_LISTED_MAX: Final = 5
# This field marks the log line of an exception for which `is_reported` is true.
REPORTED_FIELD: Final = "reported_at_source"

# The keys name lines of the source, so their number is bounded.
_last_seen_at: dict[str, float] = {}


def record(error: BaseException) -> None:
    """Ignores an exception that has passed through none of the shop's code. Any thread may call this."""
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            record(member)
    elif not is_reported(error) and (place := _innermost_own_place(error)):
        record_at(type(error).__name__, place)


def record_at(kind: str, place: str) -> None:
    """`kind` is the name of the exception's class, and `place` is "file:line"."""
    _last_seen_at[f"{kind} at {place}"] = time.monotonic()


def describe(error: BaseException) -> str:
    """Returns the exception's class and place, such as "KeyError at payment/payments.py:82"."""
    place = _innermost_own_place(error)
    return f"{type(error).__name__} at {place}" if place else type(error).__name__


def is_reported(error: BaseException) -> bool:
    """Whether the error only passes on a bug that was recorded at its source, such as a service that was called."""
    return getattr(error, "is_reported", False)


def problems() -> list[str]:
    """Each text continues a sentence that begins with the process's name, and stays the same while its bug recurs."""
    since = time.monotonic() - RECENT_MINUTES * 60
    recent = [bug for bug, seen_at in _last_seen_at.copy().items() if seen_at > since]
    return [
        f"raised an unexpected {bug} in the last {RECENT_MINUTES} minutes. See its log." for bug in recent[:_LISTED_MAX]
    ]


def fields_without_message(error: BaseException) -> dict[str, str]:
    """Returns the fields of a log line with the error's traceback, but not its message, which may quote a customer."""
    name = type(error).__name__
    stack = "".join(traceback.format_tb(error.__traceback__))
    return {"error": name, "exception": f"Traceback (most recent call last):\n{stack}{name}"}


def _innermost_own_place(error: BaseException) -> str:
    # The running program may be a participant that a developer has added.
    own_packages = {*PACKAGES, "__main__", sys.modules["__main__"].__package__}
    place = ""
    for frame, line in traceback.walk_tb(error.__traceback__):
        if str(frame.f_globals.get("__name__")).partition(".")[0] in own_packages:
            file = frame.f_code.co_filename.removeprefix(f"{ROOT}/")
            place = f"{file}:{line}"
    return place
