"""Vector clocks (Fidge 1988, Mattern 1989) tell which event happened before which, without a wall clock.

A clock counts, for each process, the events that its holder has observed. Only events tick the clock. Sending a message
leaves it unchanged, and receiving one merges the sender's clock.

paid = VectorClock().tick("shop").tick("shop")
packed = VectorClock().merge(paid).tick("warehouse")    # the warehouse has received `paid`
advertised = VectorClock().tick("press")
assert paid.happened_before(packed) and advertised.concurrent_with(packed)
"""

from collections.abc import Mapping
from typing import Final

ClockItems = tuple[tuple[str, int], ...]
# The clock of a traced order has one more entry, whose name holds the trace's id (utils/observe/tracing.py).
TRACE_PREFIX: Final = "trace-"


class VectorClock:
    """An immutable vector clock. A missing process counts as zero, so {"a": 0} equals {}.

    Clocks are partially ordered: if neither `x <= y` nor `y <= x`, the two are concurrent.
    """

    __slots__ = ("_entries", "_items")

    def __init__(self, entries: Mapping[str, int] | None = None) -> None:
        """Raises ValueError for a negative count."""
        self._entries = dict(entries) if entries else {}
        self._items: ClockItems | None = None
        lowest = min(self._entries.values()) if entries else 1
        if lowest < 0:
            raise ValueError(f"a count is negative: {self._entries}")
        if lowest == 0:
            self._entries = {process: count for process, count in self._entries.items() if count}

    @property
    def entries(self) -> dict[str, int]:
        """A copy of the counts, without zeros."""
        return dict(self._entries)

    @property
    def counts(self) -> dict[str, int]:
        """The entries without the trace's id. Show these in logs and responses, but store and send `entries`."""
        return {process: count for process, count in self._entries.items() if not process.startswith(TRACE_PREFIX)}

    def items(self) -> ClockItems:
        """Returns the counts as pairs. They can be a cache's key, and unlike equality, they keep the entries' order."""
        if self._items is None:
            self._items = tuple(self._entries.items())
        return self._items

    def __getitem__(self, process: str) -> int:
        return self._entries.get(process, 0)

    def tick(self, process: str) -> "VectorClock":
        """Returns a copy with the count of `process` incremented."""
        return VectorClock({**self._entries, process: self[process] + 1})

    def merge(self, other: "VectorClock") -> "VectorClock":
        """Returns the element-wise maximum of the two clocks."""
        own = self._entries
        newer = {process: count for process, count in other.entries.items() if count > own.get(process, 0)}
        return VectorClock(own | newer) if newer else self

    def happened_before(self, other: "VectorClock") -> bool:
        return self <= other and self != other

    def concurrent_with(self, other: "VectorClock") -> bool:
        """Returns whether the clocks differ and neither happened before the other."""
        return not self <= other and not other <= self

    def __le__(self, other: "VectorClock") -> bool:
        theirs = other._entries
        return all(count <= theirs.get(process, 0) for process, count in self._entries.items())

    def __eq__(self, other: object) -> bool:
        return isinstance(other, VectorClock) and self._entries == other._entries

    def __hash__(self) -> int:
        return hash(frozenset(self._entries.items()))

    def __repr__(self) -> str:
        return f"VectorClock({self._entries})"
