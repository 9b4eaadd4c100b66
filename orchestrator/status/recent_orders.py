"""Decides whether a checkout asks the queue for an earlier order before it is verified.

Correctness does not need this lookup, because the queue deduplicates by order id. The lookup saves a retry its
verification. During an outage of the queue, it also lets a request fail as "nothing was ordered", which a failed
Enqueue cannot promise. Neither applies to a new idempotency key while orders are being accepted.
"""

import math
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from typing import Final

REMEMBERED_MAX: Final = 4_096
# Verification and the queue count as available for this long after an order was accepted.
AVAILABLE_S: Final = 1.0


class RecentOrders:
    """The order ids that this process has seen lately, and the time of its last accepted order.

    Thread-safe. A retry that comes through another orchestrator looks new, and may be verified again.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._seen: OrderedDict[str, None] = OrderedDict()
        self._accepted_at = -math.inf

    def needs_lookup(self, order_id: str) -> bool:
        """Also remembers the id, so that a retry gets True."""
        with self._lock:
            is_retry = order_id in self._seen
            self._seen[order_id] = None
            if len(self._seen) > REMEMBERED_MAX:
                self._seen.popitem(last=False)
        return is_retry or self._clock() - self._accepted_at > AVAILABLE_S

    def record_acceptance(self) -> None:
        self._accepted_at = self._clock()
