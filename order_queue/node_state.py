"""What the queue's own code may read of a node's replicated state."""

from collections.abc import Iterator
from typing import Protocol

from order_queue.memory import MemoryUse
from order_queue.queue_commands import Bounds, Full
from order_queue.queue_machine import QueueCore
from shop_rules.record.order_record import OrderRecord
from utils.domain.order import QueuedOrder, UnpaidLimits


class UnpaidOrders(Protocol):
    def exceeds_own_limit(self, order: QueuedOrder, limits: UnpaidLimits) -> bool: ...


class QueueNodeState(Protocol):
    """The pending orders in `queue`, and the completed ones. shop/machine.py implements and documents it."""

    queue: QueueCore
    skipped: int
    test_below: int

    @property
    def work(self) -> UnpaidOrders: ...
    @property
    def completed_count(self) -> int: ...
    @property
    def unrecorded_count(self) -> int: ...
    @property
    def memory(self) -> MemoryUse: ...
    def record(self, order_id: str) -> OrderRecord | None: ...
    def is_evicted(self, order_id: str) -> bool: ...
    def latest_completed(self, count: int) -> Iterator[OrderRecord]: ...
    def full(self, bounds: Bounds) -> Full | None: ...
    def out_of_memory(self) -> Full | None: ...
    def backlogs(self) -> dict[str, int]: ...
