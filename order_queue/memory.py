"""A queue node's memory budget. Orders differ in size, so the limits on their number do not bound the memory.

A third of QUEUE_MEMORY_MIB stays spare. The rest is for the process, the Raft log and the orders. The orders' share is
estimated for the peak, and `make bench-memory` compares the estimate with a real node.

Only the leader applies the budget, before it proposes a command. So the nodes need not agree on the estimate, and a
state that is over the budget still opens.
"""

from dataclasses import dataclass
from typing import Final

from utils.raft.io.snapshots import LOG_MEMORY_BYTES_MAX

MIB: Final = 1024 * 1024
DEFAULT_MIB: Final = 1024
# The interpreter, the libraries, the cache of pages and the calls in flight.
_PROCESS_BYTES: Final = 100 * MIB
# At the peak, a node holds its state and two snapshots: one that it saves, and one for a follower or a backup.
_COPIES: Final = 3
# A decoded record takes up to this many times its encoded size.
_DECODED_FACTOR: Final = 4
# A completed order's entries in the indexes, with the copies that snapshots make of them.
_INDEX_BYTES: Final = 600
_EVICTED_ID_BYTES: Final = 8


@dataclass(frozen=True, kw_only=True)
class MemoryUse:
    """The sizes of a queue's state, from which its peak memory is estimated."""

    limit_mib: int
    # The encoded size of the pending orders.
    pending_bytes: int
    completed_orders: int
    # The size of their compressed pages.
    completed_bytes: int
    evicted_orders: int

    @property
    def budget_bytes(self) -> int:
        return self.limit_mib * MIB * 2 // 3 - _PROCESS_BYTES - LOG_MEMORY_BYTES_MAX

    @property
    def peak_bytes(self) -> int:
        pending = self.pending_bytes * (_DECODED_FACTOR + _COPIES - 1)
        return pending + self._completed_peak_bytes + self._evicted_peak_bytes

    @property
    def is_full(self) -> bool:
        return self.peak_bytes >= self.budget_bytes

    @property
    def should_evict(self) -> bool:
        """Nothing is evicted while PostgreSQL is down, so two thirds of the room are kept for such an outage."""
        return self._completed_peak_bytes > (self.budget_bytes - self._evicted_peak_bytes) // 3

    @property
    def _completed_peak_bytes(self) -> int:
        return self.completed_bytes * _COPIES + self.completed_orders * _INDEX_BYTES

    @property
    def _evicted_peak_bytes(self) -> int:
        return self.evicted_orders * _EVICTED_ID_BYTES * _COPIES
