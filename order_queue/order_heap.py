"""The priority queue of pending orders: a binary heap behind a lock."""

import heapq
import threading
from collections.abc import Collection

# A heap entry is (rank, position, order id). The smallest entry has the highest priority.
_HeapEntry = tuple[int, int, str]

# The heap is rebuilt when the number of removed entries exceeds the number of live entries plus this margin.
_REMOVED_SURPLUS_MAX = 64
# A band holds orders of similar priority, from this many log positions.
_BAND_WIDTH = 64


class OrderHeap:
    """Orders with the most books come first, and ties go to the earliest arrival. Thread-safe.

    If `ageing` is set, an order is ranked as if it gained one book for every `ageing` log positions that it waits. All
    orders age at the same rate, so the relative priority of two orders never changes.

    `push` takes O(log n) steps. Deletion is lazy: an entry stays in the heap until it reaches the top or the heap is
    rebuilt, so `remove` takes amortised O(log n) steps.

    A heap cannot count the entries before a given one without visiting them all, and every waiting customer polls for
    that number. So `ahead_of` reads a histogram of priorities, whose bands are unordered sets.
    """

    def __init__(self, *, ageing: int = 0) -> None:
        self._lock = threading.Lock()
        self._ageing = ageing
        self._heap: list[_HeapEntry] = []
        self._present: dict[str, _HeapEntry] = {}
        self._bands: dict[tuple[int, int], set[_HeapEntry]] = {}

    def push(self, order_id: str, *, quantity: int, position: int) -> None:
        with self._lock:
            assert order_id not in self._present, f"order {order_id} is already in the heap"
            rank = position - quantity * self._ageing if self._ageing else -quantity
            entry = self._present[order_id] = (rank, position, order_id)
            heapq.heappush(self._heap, entry)
            self._bands.setdefault(self._band_of(entry), set()).add(entry)

    def remove(self, order_id: str) -> None:
        """Raises KeyError if the order is not in the heap."""
        with self._lock:
            entry = self._present.pop(order_id)
            band = self._band_of(entry)
            self._bands[band].remove(entry)
            if not self._bands[band]:
                del self._bands[band]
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

        Takes one step for each band, and one for each order in its own band. Raises KeyError for an unknown order.
        """
        with self._lock:
            own = self._present[order_id]
            own_band = self._band_of(own)
            in_earlier_bands = sum(len(entries) for band, entries in self._bands.items() if band < own_band)
            in_own_band = sum(entry < own for entry in self._bands[own_band])
            excluded = sum(self._present.get(other, own) < own for other in excluding)
            return in_earlier_bands + in_own_band - excluded

    def clear(self) -> None:
        with self._lock:
            self._heap.clear()
            self._present.clear()
            self._bands.clear()

    def _band_of(self, entry: _HeapEntry) -> tuple[int, int]:
        """Every entry of a smaller band is smaller. With ageing, the rank already includes the position."""
        rank, position, _ = entry
        return (rank // _BAND_WIDTH, 0) if self._ageing else (rank, position // _BAND_WIDTH)
