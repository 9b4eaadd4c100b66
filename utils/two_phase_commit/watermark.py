"""A watermark says which orders are done, so that their records can be garbage-collected.

A single position would stay below a stuck order, and the records of all later orders would pile up behind it. So a
watermark also lists the orders below it that are not done, as a snapshot in PostgreSQL lists the transactions that are
still running. If the orders at 10, 11 and 14 are done and the one at 12 is stuck, it is `Watermark(15, (12,))`.
"""

from bisect import bisect_left
from collections.abc import Iterable

import msgspec


class Watermark(msgspec.Struct, frozen=True, array_like=True):
    """The orders at all positions of the queue's log below `below`, except those in the ascending `exceptions`."""

    below: int = 0
    exceptions: tuple[int, ...] = ()

    @classmethod
    def of(cls, stored: "StoredWatermark") -> "Watermark":
        return cls(stored) if isinstance(stored, int) else stored

    @property
    def stored(self) -> "StoredWatermark":
        """Without exceptions, a watermark is stored as a number, which every release reads."""
        return self if self.exceptions else self.below

    @property
    def first_uncovered(self) -> int:
        """The highest watermark without exceptions that covers no more than this one."""
        return self.exceptions[0] if self.exceptions else self.below

    def covers(self, position: int) -> bool:
        at = bisect_left(self.exceptions, position)
        return position < self.below and self.exceptions[at : at + 1] != (position,)

    def merge(self, other: "Watermark") -> "Watermark":
        """Returns the watermark that covers what either covers. An order stays done, so a stale one does no harm."""
        higher, lower = (self, other) if self.below >= other.below else (other, self)
        return Watermark(higher.below, tuple(position for position in higher.exceptions if not lower.covers(position)))

    def without(self, positions: Iterable[int]) -> "Watermark":
        exceptions = {*self.exceptions, *(position for position in positions if position < self.below)}
        return Watermark(self.below, tuple(sorted(exceptions)))

    def passing_only(self, age: int) -> "Watermark":
        """Stops at the first exception that is less than `age` positions old. That order will probably be done soon."""
        count = bisect_left(self.exceptions, self.below - age + 1)
        return self if count == len(self.exceptions) else Watermark(self.exceptions[count], self.exceptions[:count])


StoredWatermark = int | Watermark
