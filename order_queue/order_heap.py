"""The priority queue of pending orders: a binary heap behind a lock."""

import heapq
import threading
from bisect import bisect_left, insort
from collections.abc import Collection

# A heap entry is (rank, position, order id). The smallest entry has the highest priority.
_HeapEntry = tuple[int, int, str]

# The heap is rebuilt when the number of removed entries exceeds the number of live entries plus this margin.
_REMOVED_SURPLUS_MAX = 64


class OrderHeap:
    """Orders with the most books come first, and ties go to the earliest arrival. Thread-safe.

    If `ageing` is set, an order is ranked as if it gained one book for every `ageing` log positions that it waits. All
    orders age at the same rate, so the relative priority of two orders never changes.

    Deletion is lazy: an entry stays in the heap until it reaches the top or the heap is rebuilt, so removal takes
    amortised O(log n) steps. A sorted list beside the heap speeds up `ahead_of`, which is called for every waiting
    customer.
    """

    def __init__(self, *, ageing: int = 0) -> None:
        self._lock = threading.Lock()
        self._ageing = ageing
        self._heap: list[_HeapEntry] = []
        self._present: dict[str, _HeapEntry] = {}
        self._sorted: list[_HeapEntry] = []

    def push(self, order_id: str, *, quantity: int, position: int) -> None:
        with self._lock:
            assert order_id not in self._present, f"order {order_id} is already in the heap"
            rank = position - quantity * self._ageing if self._ageing else -quantity
            entry = self._present[order_id] = (rank, position, order_id)
            heapq.heappush(self._heap, entry)
            insort(self._sorted, entry)

    def remove(self, order_id: str) -> None:
        """Raises KeyError if the order is not in the heap."""
        with self._lock:
            entry = self._present.pop(order_id)
            del self._sorted[bisect_left(self._sorted, entry)]
            if len(self._heap) > 2 * len(self._present) + _REMOVED_SURPLUS_MAX:
                self._heap = self._sorted.copy()

    def first(self, count: int, *, excluding: Collection[str] = ()) -> list[str]:
        """Returns up to `count` order ids, highest priority first, without removing them.

        Skips the ids in `excluding`.
        """
        chosen: list[str] = []
        with self._lock:
            popped: list[_HeapEntry] = []
            while self._heap and len(chosen) < count:
                entry = heapq.heappop(self._heap)
                order_id = entry[2]
                if self._present.get(order_id) != entry:
                    continue
                popped.append(entry)
                if order_id not in excluding:
                    chosen.append(order_id)
            for entry in popped:
                heapq.heappush(self._heap, entry)
        return chosen

    def ahead_of(self, order_id: str, *, excluding: Collection[str] = ()) -> int:
        """Counts the orders ahead of the given order, ignoring those in `excluding`.

        Raises KeyError for an unknown order.
        """
        with self._lock:
            own = self._present[order_id]
            excluded = sum(self._present.get(other, own) < own for other in excluding)
            return bisect_left(self._sorted, own) - excluded

    def clear(self) -> None:
        with self._lock:
            self._heap.clear()
            self._present.clear()
            self._sorted.clear()
