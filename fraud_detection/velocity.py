"""Counts recent orders per customer or card, in bounded memory. This module does no I/O: the caller passes the time.

The algorithm is a sliding window counter. The estimate is the current fixed window's count, plus the previous window's
count weighted by its overlap with the sliding window. Each key needs only a few numbers.
"""

from collections import OrderedDict
from dataclasses import dataclass


@dataclass(frozen=True)
class Pace:
    """A key's highest pace since it last paused for a whole window. A shorter pause does not lower it."""

    # The approximate number of orders in one window, including the current order.
    orders: int
    # The shortest time between two orders, or None for the first order.
    interval_s: float | None


@dataclass(frozen=True, slots=True)
class _Counts:
    window: int
    before: int
    now: int
    last_s: float
    peak: Pace


class VelocityWindow:
    def __init__(self, window_s: float, keys_max: int) -> None:
        self._window_s = window_s
        self._keys_max = keys_max
        self._counts: OrderedDict[bytes, _Counts] = OrderedDict()

    def observe(self, key: bytes, now_s: float) -> Pace:
        """Records one order for `key`. `now_s` must be monotonic."""
        number, position = divmod(now_s, self._window_s)
        window = int(number)
        counts = self._counts.pop(key, None)
        if counts is None:
            before, now = 0, 1
        elif counts.window == window:
            before, now = counts.before, counts.now + 1
        else:
            before, now = counts.now if counts.window == window - 1 else 0, 1
        pace = Pace(now + int(before * (1 - position / self._window_s)), None)
        if counts is not None and (pause_s := now_s - counts.last_s) < self._window_s:
            shortest_s = pause_s if counts.peak.interval_s is None else min(pause_s, counts.peak.interval_s)
            pace = Pace(max(pace.orders, counts.peak.orders), shortest_s)
        self._counts[key] = _Counts(window, before, now, now_s, pace)
        if len(self._counts) > self._keys_max:
            self._counts.popitem(last=False)
        return pace
