"""The unexpected exceptions that this process has recently survived. They are part of its list of problems.

Logging an exception as an error records it. Only its type and place are kept, because its message may quote a customer.
"""

import time
import traceback
from pathlib import Path
from typing import Final

RECENT_MINUTES: Final = 5
_LISTED_MAX: Final = 5
_ROOT: Final = Path(__file__).parents[2]
# In an installed shop, the libraries are below the same root as these packages.
_PACKAGES: Final = frozenset({
    "bookstore", "db_node", "examples", "fraud_detection", "frontend", "lab", "orchestrator", "order_executor",
    "order_queue", "payment", "shop_rules", "suggestions", "transaction_verification", "utils",
})  # fmt: skip

# The keys name lines of the source, so their number is bounded.
_last_seen_at: dict[str, float] = {}


def record(error: BaseException) -> None:
    """Ignores an exception that has passed through none of the shop's code. Any thread may call this."""
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            record(member)
    elif place := _innermost_own_place(error):
        _last_seen_at[f"{type(error).__name__} at {place}"] = time.monotonic()


def problems() -> list[str]:
    """Each text continues a sentence that begins with the process's name, and stays the same while its bug recurs."""
    since = time.monotonic() - RECENT_MINUTES * 60
    recent = [bug for bug, seen_at in _last_seen_at.copy().items() if seen_at > since]
    return [
        f"raised an unexpected {bug} in the last {RECENT_MINUTES} minutes. See its log." for bug in recent[:_LISTED_MAX]
    ]


def _innermost_own_place(error: BaseException) -> str:
    place = ""
    for frame, line in traceback.walk_tb(error.__traceback__):
        module = frame.f_globals.get("__spec__")
        if module and module.name.partition(".")[0] in _PACKAGES:
            file = frame.f_code.co_filename.removeprefix(f"{_ROOT}/")
            place = f"{file}:{line}"
    return place
