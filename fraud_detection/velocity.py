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
    previous_orders: int
    current_orders: int
    last_s: float
    peak: Pace


class VelocityWindow:
    """The pace of the `keys_max` keys that have ordered most recently."""

    def __init__(self, window_s: float, keys_max: int) -> None:
        self._window_s = window_s
        self._keys_max = keys_max
        self._counts: OrderedDict[bytes, _Counts] = OrderedDict()

    def observe(self, key: bytes, now_s: float) -> Pace:
        """Records one order for `key`. `now_s` must be monotonic."""
        number, elapsed_s = divmod(now_s, self._window_s)
        window = int(number)
        counts = self._counts.pop(key, None)
        previous_orders = _orders_in(window - 1, counts)
        current_orders = _orders_in(window, counts) + 1
        overlap = 1 - elapsed_s / self._window_s
        pace = self._peak(counts, current_orders + int(previous_orders * overlap), now_s)

        self._counts[key] = _Counts(window, previous_orders, current_orders, now_s, pace)
        if len(self._counts) > self._keys_max:
            self._counts.popitem(last=False)
        return pace

    def _peak(self, counts: _Counts | None, orders: int, now_s: float) -> Pace:
        if counts is None or now_s - counts.last_s >= self._window_s:
            return Pace(orders, interval_s=None)
        interval_s = now_s - counts.last_s
        if counts.peak.interval_s is not None:
            interval_s = min(interval_s, counts.peak.interval_s)
        return Pace(max(orders, counts.peak.orders), interval_s)


def _orders_in(window: int, counts: _Counts | None) -> int:
    if counts is None:
        return 0
    if window == counts.window:
        return counts.current_orders
    return counts.previous_orders if window == counts.window - 1 else 0
