"""The shop's calendar day. Like its currency, its time zone is in the context of the readers."""

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from datetime import date, datetime
from typing import Final
from zoneinfo import ZoneInfo

_TIME_ZONE: Final = ContextVar("shop_time_zone", default="")


@contextlib.contextmanager
def dates_in(time_zone: str) -> Iterator[None]:
    """Within the block, this thread reads book lists for a shop in this time zone."""
    token = _TIME_ZONE.set(time_zone)
    try:
        yield
    finally:
        _TIME_ZONE.reset(token)


def shop_today() -> date:
    time_zone = _TIME_ZONE.get()
    return datetime.now(ZoneInfo(time_zone) if time_zone else None).date()
