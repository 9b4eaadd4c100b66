"""Rotates the leadership to another node after a set number of orders, unless an order in flight is slow."""

from collections.abc import Iterable

from utils.config import ConfigError


def rotate_after(setting: str) -> int | None:
    """Parses LEADERSHIP_ROTATION: returns None for `never` and n for `every:<n>`, n >= 1. Raises ConfigError."""
    kind, separator, count = setting.partition(":")
    if setting == "never":
        return None
    if kind != "every" or not separator or not count.isascii() or not count.isdigit() or int(count) < 1:
        raise ConfigError(f"LEADERSHIP_ROTATION must be never or every:<n>, n at least 1, not {setting!r}")
    return int(count)


class Rotation:
    """Counts the orders taken in one epoch, to decide when to rotate the leadership.

    Rotation is postponed while a slow order is in flight, because the next leader would have to restart that order.
    """

    def __init__(self, after: int | None) -> None:
        self._after = after
        self._taken = 0
        self._slow: frozenset[str] = frozenset()

    def is_due(self, held: Iterable[str]) -> bool:
        """`held` contains the ids of the orders in flight."""
        return self._after is not None and self._taken >= self._after and self._slow.isdisjoint(held)

    def room(self, free: int) -> int:
        """Returns how many more orders the leader may dequeue before the next rotation, capped at `free`."""
        if self._after is None or self._taken >= self._after:
            return free
        return min(free, self._after - self._taken)

    def took(self, orders: int) -> None:
        self._taken += orders

    def tried(self, held: Iterable[str]) -> None:
        """Records a failed rotation.

        Resets the order count, and postpones the next attempt until the orders in `held` have finished.
        """
        self._taken = 0
        self._slow = frozenset(held)
