"""The executors' metrics."""

import time

from utils.domain.order import QueuedOrder
from utils.observe import metrics, tracing


def measure_wait(order: QueuedOrder) -> None:
    """Records how long the order waited between its acceptance by the orchestrator and its dequeue."""
    tracing.past("wait in the queue", order.accepted_at_ms)
    metrics.record("bookstore.order.wait.duration", max(0.0, time.time() - order.accepted_at_ms / 1_000))
