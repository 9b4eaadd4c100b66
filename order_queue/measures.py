"""The order queue's metrics."""

import time

from order_queue.queue_machine import QueueMachine
from utils.domain.order_record import OrderRecord, OrderState
from utils.observe import metrics


def watch(machine: QueueMachine) -> None:
    metrics.watch("bookstore.orders.pending", lambda: machine.pending_count)
    metrics.watch("bookstore.orders.unrecorded", lambda: machine.unrecorded_count)
    metrics.watch("bookstore.orders.unpaid", lambda: machine.work.unpaid_count)
    metrics.watch("bookstore.orders.unmailed", lambda: machine.work.orders_with_mail)


def measure(record: OrderRecord) -> None:
    """Records the metrics of an order that has just been accepted or completed."""
    if record.state is OrderState.PENDING:
        metrics.record("bookstore.orders.accepted")
        return
    reason = record.reasons[0].code if record.reasons else ""
    metrics.record("bookstore.orders.ended", 1, {"state": record.state.value, "reason": reason})
    if record.order is not None:
        metrics.record("bookstore.order.duration", max(0.0, time.time() - record.order.accepted_at_ms / 1_000))
