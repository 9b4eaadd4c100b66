"""The priority queue of pending orders: a binary heap behind a lock."""

import heapq
import threading
from collections import Counter
from collections.abc import Collection

from utils.domain.order import QueuedOrder

# A heap entry is (rank, position, order id). The smallest entry has the highest priority.
_HeapEntry = tuple[int, int, str]

# The heap is rebuilt when the number of removed entries exceeds the number of live entries plus this margin.
_REMOVED_SURPLUS_MAX = 64
# A bin of the histogram covers this many log positions.
_BIN_WIDTH = 32


def priority_of(order: QueuedOrder) -> int:
    """Orders with more books run first. docs/develop/recipes.md shows how to choose another priority."""
    return order.quantity


class OrderHeap:
    """Orders with the highest priority come first, and ties go to the earliest arrival. Thread-safe.

    If `ageing` is set, an order is ranked as if its priority rose by one for every `ageing` log positions that it
    waits. All orders age at the same rate, so the relative priority of two orders never changes.

    `push` takes O(log n) steps. Deletion is lazy: an entry stays in the heap until it reaches the top or the heap is
    rebuilt, so `remove` takes amortised O(log n) steps.

    A heap cannot count the entries before a given one without visiting them all, and every waiting customer polls for
    that number. So `ahead_of` reads a histogram of priorities, which has no part in ordering the queue.
    """

    def __init__(self, *, ageing: int = 0) -> None:
        self._lock = threading.Lock()
        self._ageing = ageing
        self._heap: list[_HeapEntry] = []
        self._present: dict[str, _HeapEntry] = {}
        self._histogram = _Histogram(has_ageing=ageing > 0)

    def push(self, order_id: str, *, priority: int, position: int) -> None:
        with self._lock:
            assert order_id not in self._present, f"order {order_id} is already in the heap"
            rank = position - priority * self._ageing if self._ageing else -priority
            entry = self._present[order_id] = (rank, position, order_id)
            heapq.heappush(self._heap, entry)
            self._histogram.add(entry)

    def remove(self, order_id: str) -> None:
        """Raises KeyError if the order is not in the heap."""
        with self._lock:
            self._histogram.remove(self._present.pop(order_id))
            if len(self._heap) > 2 * len(self._present) + _REMOVED_SURPLUS_MAX:
                self._heap = list(self._present.values())
                heapq.heapify(self._heap)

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
            return self._histogram.count_before(own) - excluded

    def clear(self) -> None:
        with self._lock:
            self._heap.clear()
            self._present.clear()
            self._histogram = _Histogram(has_ageing=self._ageing > 0)


class _Histogram:
    """Groups entries in rows by rank, and each row in bins by position. Nothing in it is sorted.

    A count visits the rows, the bins of one row and the entries of one bin: a few hundred steps for 10,000 orders.
    """

    def __init__(self, *, has_ageing: bool) -> None:
        self._has_ageing = has_ageing
        self._row_sizes: Counter[int] = Counter()
        self._rows: dict[int, dict[int, set[_HeapEntry]]] = {}

    def add(self, entry: _HeapEntry) -> None:
        row, column = self._place_of(entry)
        self._rows.setdefault(row, {}).setdefault(column, set()).add(entry)
        self._row_sizes[row] += 1

    def remove(self, entry: _HeapEntry) -> None:
        row, column = self._place_of(entry)
        bins = self._rows[row]
        bins[column].remove(entry)
        self._row_sizes[row] -= 1
        if not bins[column]:
            del bins[column]
        if not bins:
            del self._rows[row], self._row_sizes[row]

    def count_before(self, own: _HeapEntry) -> int:
        own_row, own_column = self._place_of(own)
        bins = self._rows[own_row]
        in_earlier_rows = sum(size for row, size in self._row_sizes.items() if row < own_row)
        in_earlier_bins = sum(len(entries) for column, entries in bins.items() if column < own_column)
        in_own_bin = sum(entry < own for entry in bins[own_column])
        return in_earlier_rows + in_earlier_bins + in_own_bin

    def _place_of(self, entry: _HeapEntry) -> tuple[int, int]:
        rank, position, _ = entry
        # With ageing, the rank includes the position, so nearly every order would have a row of its own.
        return (rank // _BIN_WIDTH, 0) if self._has_ageing else (rank, position // _BIN_WIDTH)
