"""What a queue node remembers of evicted orders that changed after they were completed."""

import heapq
from typing import Final

_KEPT: Final = 5_000


class EvictedChanges:
    """`indexes` maps an order's id to the log index of a change that PostgreSQL must have.

    Only the latest changes are kept. A promoted standby lacks the latest commits, so if it lacks any evicted change,
    it also lacks one of these. They are in no snapshot and affect no command, so the nodes need not agree on them.
    """

    def __init__(self) -> None:
        self.indexes: dict[str, int] = {}

    def add(self, order_id: str, changed_index: int) -> None:
        self.indexes[order_id] = max(changed_index, self.indexes.get(order_id, 0))
        if len(self.indexes) > 2 * _KEPT:
            self.indexes = dict(heapq.nlargest(_KEPT, self.indexes.items(), key=lambda entry: entry[1]))

    def discard(self, order_id: str, changed_index: int) -> None:
        """Keeps a later change of the same order."""
        if self.indexes.get(order_id, 0) <= changed_index:
            self.indexes.pop(order_id, None)
