"""What the queue tells the lab about its orders."""

from collections.abc import Iterable

from order_queue.machine import QueueMachine
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderResult, OrderState
from utils.observe import recording
from utils.pb import order_queue_pb2 as pb


def record_for_lab(record: OrderRecord) -> None:
    """A retry is recorded too, because the first leader may have died right after the commit. The lab drops repeats."""
    if not recording.is_on():
        return
    names = {"order_id": record.order_id, "order_number": record.number}
    if record.state is OrderState.PENDING:
        recording.happened("accepted", **names, books=record.order.quantity if record.order else 0)
    else:
        recording.happened("completed", **names, approved=record.state is OrderState.APPROVED)


def record_results_for_lab(machine: QueueMachine, results: Iterable[OrderResult]) -> None:
    if not recording.is_on():
        return
    for result in results:
        if (record := machine.record(result.order_id)) is not None:
            record_for_lab(record)


def completed_for_lab(machine: QueueMachine, orders_max: int) -> list[pb.CompletedOrder]:
    # An id gives access to its order, so the lab gets none once the shop has gone live.
    if machine.is_live:
        return []
    return [
        pb.CompletedOrder(
            order_id=record.order_id,
            books=record.order.quantity if record.order else 0,
            approved=record.state is OrderState.APPROVED,
            position=record.position,
        )
        for record in machine.latest_completed(orders_max)
    ]
