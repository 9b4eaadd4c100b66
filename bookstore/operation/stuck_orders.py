"""How an operator ends the wait of an order that two-phase commit cannot complete."""

from collections.abc import Callable, Sequence
from typing import Final

from bookstore.connection import TIMEOUT_S, ClusterConnection
from bookstore.errors import NotFoundError, RefusedError
from bookstore.operation.confirmation import require_confirmation
from utils.clocks.history import WAIVED, unpack
from utils.domain.order_number import order_number
from utils.domain.order_record import AnyRecord, OrderRecord
from utils.domain.order_result import OrderState
from utils.domain.reasons import CANCELLED
from utils.pb import order_queue_pb2 as queue_pb, stuck_order_pb2 as pb

_LISTED_MAX: Final = 128


def id_at(connection: ClusterConnection, position: int) -> str:
    """Returns the id of the order at this position, if it is among the first pending or the last completed ones."""
    request = queue_pb.ListPendingOrdersRequest(max_orders=_LISTED_MAX, max_completed=_LISTED_MAX)
    listed = connection.run(connection.queue.ListPendingOrders, request, timeout=TIMEOUT_S)
    ids = {order.position: order.order_id for order in listed.orders}
    ids |= {order.position: order.order_id for order in listed.completed}
    if position not in ids:
        raise NotFoundError(f"the queue lists no pending or recent order with the number {order_number(position)}")
    return ids[position]


def cancel(
    connection: ClusterConnection,
    order_id: str,
    record_of: Callable[[queue_pb.OrderRecord], AnyRecord],
    *,
    operator: str,
    wait_s: float,
) -> AnyRecord:
    """Rejects an undecided order, and waits up to `wait_s` for that result. `record_of` converts the response.

    Idempotent. Raises RefusedError if the order's own decision came first.
    """
    request = pb.CancelOrderRequest(order_id=order_id, operator=operator, wait_ms=int(wait_s * 1_000))
    record = record_of(connection.run(connection.pending.CancelOrder, request, timeout=wait_s + TIMEOUT_S).record)
    if record.state is not OrderState.PENDING and not is_cancelled(record):
        raise RefusedError(f"order {record.number} was not cancelled, because it has just been {record.state}")
    return record


def is_cancelled(record: OrderRecord) -> bool:
    """Whether the owner ended the order before it was decided."""
    return any(reason.code == CANCELLED.code for reason in record.reasons)


def waits_of(connection: ClusterConnection, order_id: str) -> Sequence[pb.Wait]:
    """A completed order waits too, if the executors' leader changed just after an earlier waiver."""
    request = pb.ListWaitsRequest(order_ids=[order_id])
    return connection.run(connection.pending.ListWaits, request, timeout=TIMEOUT_S).waits


def confirm_waiver(record: OrderRecord, waits: Sequence[pb.Wait], participant: str, confirm: str) -> bool:
    """Returns True if `waive` may be called, and False if the participant has been waived already.

    Raises RefusedError unless it is an added participant that has lost its vote or was removed, and UnconfirmedError
    unless `confirm` is the order's number.
    """
    if not any(participant in wait.waivable for wait in waits):
        if any(waiver.endswith(f"{WAIVED}{participant}") for waiver in waivers(record)):
            return False
        state = waits[0].text if waits else f"It is {record.state}."
        raise RefusedError(
            f"order {record.number} does not wait for a lost vote of {participant}. {state} "
            "Only an added participant that has lost its vote, or that was removed, can be left out of a commit"
        )
    consequence = (
        f"Order {record.number} will be approved, although {participant} has not committed its part. "
        "You must make up for that part yourself. This cannot be undone."
    )
    require_confirmation(confirm, name=record.number, consequence=consequence)
    return True


def waive(
    connection: ClusterConnection, order_id: str, participant: str, *, operator: str, wait_s: float
) -> queue_pb.OrderRecord:
    """Completes a committed order without the participant, and waits up to `wait_s` for the result."""
    waiver = pb.WaiveRequest(order_id=order_id, operator=operator, participant=participant)
    connection.run(connection.pending.WaiveAcknowledgement, waiver, timeout=TIMEOUT_S)
    result = queue_pb.GetOrderRequest(order_id=order_id, wait_ms=int(wait_s * 1_000), with_delivery=True)
    return connection.run(connection.queue.GetOrder, result, timeout=wait_s + TIMEOUT_S).record


def waivers(record: OrderRecord) -> list[str]:
    """Returns the order's events such as "ada waived the acknowledgement of loyalty"."""
    return [event.name for event in map(unpack, record.history) if WAIVED in event.name]
