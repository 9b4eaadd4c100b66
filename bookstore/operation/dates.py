"""Writes a date for an operator, and recognises one from a clock that ran ahead."""

import time
from datetime import timedelta
from typing import Final

# A date may be this far ahead, because the clocks of two machines differ.
SKEW: Final = timedelta(minutes=5)


def is_future(at_ms: int) -> bool:
    return at_ms > horizon_ms()


def in_utc(at_ms: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(at_ms / 1_000))


def horizon_ms() -> int:
    return int((time.time() + SKEW.total_seconds()) * 1_000)
