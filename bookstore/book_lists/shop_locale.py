"""The shop's language and calendar day. Like its currency, they are in the context of the readers."""

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from datetime import date, datetime
from typing import Final
from zoneinfo import ZoneInfo

_LOCALE: Final = ContextVar("shop_locale", default="en")
_TIME_ZONE: Final = ContextVar("shop_time_zone", default="")


@contextlib.contextmanager
def shop_in(locale: str, time_zone: str) -> Iterator[None]:
    """Within the block, this thread reads book lists for a shop that has these settings."""
    locale_token = _LOCALE.set(locale)
    time_zone_token = _TIME_ZONE.set(time_zone)
    try:
        yield
    finally:
        _TIME_ZONE.reset(time_zone_token)
        _LOCALE.reset(locale_token)


def shop_language() -> str:
    return _LOCALE.get().partition("-")[0]


def shop_today() -> date:
    time_zone = _TIME_ZONE.get()
    return datetime.now(ZoneInfo(time_zone) if time_zone else None).date()
