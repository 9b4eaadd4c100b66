"""The order queue's metrics."""

import time

from order_queue.machine import QueueMachine
from order_queue.records.totals import CountingMachine, Outcome, outcome_of
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.observe import metrics
from utils.observe.metrics import Figure
from utils.raft.consensus import Consensus


def watch(node: Consensus, machine: QueueMachine, counting: CountingMachine) -> None:
    def totals() -> dict[Outcome, int] | None:
        # Only a ready leader is sure to have applied the whole log, so its totals are never below an earlier report.
        return counting.totals() if node.status.ready else None

    def completed() -> list[Figure]:
        found = totals()
        if found is None:
            return []
        by_state = {OrderState.APPROVED.value: 0, OrderState.REJECTED.value: 0}
        for (state, _), orders in found.items():
            by_state[state] += orders
        return [(orders, {"state": state}) for state, orders in by_state.items()]

    def rejected() -> list[Figure]:
        found = totals() or {}
        return [(orders, {"reason": code}) for (state, code), orders in found.items() if state == OrderState.REJECTED]

    metrics.watch_all("bookstore.orders.completed", completed)
    metrics.watch_all("bookstore.orders.rejected", rejected)
    metrics.watch_all("bookstore.orders.first.time", lambda: [(counting.first_at, {})] if counting.first_at else [])
    # Prometheus needs an initial zero to detect a counter's first increase.
    metrics.record("bookstore.orders.accepted", 0)
    metrics.record("bookstore.orders.ended", 0, {"state": OrderState.APPROVED.value, "reason": ""})
    metrics.watch("bookstore.orders.pending", lambda: machine.queue.pending_count)
    metrics.watch("bookstore.orders.unrecorded", lambda: machine.unrecorded_count)


def measure(record: OrderRecord) -> None:
    """Records the metrics of an order that has just been accepted or completed."""
    if record.state is OrderState.PENDING:
        metrics.record("bookstore.orders.accepted")
        return
    state, reason = outcome_of(record)
    metrics.record("bookstore.orders.ended", 1, {"state": state, "reason": reason})
    if record.order is not None:
        metrics.record("bookstore.order.duration", max(0.0, time.time() - record.order.accepted_at_ms / 1_000))
