"""The gRPC implementation of ports.OrderQueue."""

from collections.abc import Callable, Sequence

from order_executor.ports import Claimed, ClaimedOrder
from order_executor.retry_policy import step_timeout_s
from utils.clocks.history import ORDER_EXECUTOR
from utils.cluster.witnesses import Gate
from utils.domain.order import REASON_CODE_LENGTH_MAX, TEXT_LENGTH_MAX, QueuedOrder, Reason
from utils.domain.order_result import OrderResult
from utils.pb import order_queue_pb2
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.raft.io.service_errors import raft_errors
from utils.rpc.cluster import ClusterChannel
from utils.rpc.containment import report_bug
from utils.rpc.errors import FailedPrecondition, Internal, ServiceError
from utils.two_phase_commit.convert import watermark_from_proto
from utils.wire import convert


class OrderQueueClient:
    def __init__(
        self,
        channel: ClusterChannel,
        executor_id: str,
        gate: Gate | None = None,
        *,
        why_refused: Callable[[QueuedOrder], str] = lambda _: "",
    ) -> None:
        """`why_refused` returns why this program cannot execute an order, or ""."""
        self._why_refused = why_refused
        self._gate = gate
        self._queue = OrderQueueServiceStub(channel)
        self._executor_id = executor_id

    async def dequeue(self, epoch: int, held_order_ids: Sequence[str], max_orders: int, wait_s: float) -> Claimed:
        if self._gate is not None:
            with raft_errors():
                await self._gate.enter(epoch)
        request = order_queue_pb2.DequeueRequest(
            executor_id=self._executor_id,
            epoch=epoch,
            held_order_ids=held_order_ids,
            max_orders=max_orders,
            wait_ms=int(wait_s * 1_000),
        )
        response = await self._queue.Dequeue(request, timeout=wait_s + step_timeout_s())
        orders: list[ClaimedOrder] = []
        unusable: dict[str, ServiceError] = {order_id: Internal(why) for order_id, why in response.failed.items()}
        for message in response.orders:
            order_id = message.order.order_id
            try:
                claimed = _claimed_order_from_proto(message)
                if why := self._why_refused(claimed.order):
                    unusable[order_id] = FailedPrecondition(why)
                else:
                    orders.append(claimed)
            except Exception as bug:  # noqa: BLE001 - the leader sets this order aside, and takes the others
                unusable[order_id] = report_bug(bug, ORDER_EXECUTOR, order_id)
        ended = watermark_from_proto(response.ended) if response.HasField("ended") else response.ended_below
        return Claimed(orders, ended, unusable)

    async def complete(self, results: Sequence[OrderResult]) -> Sequence[None]:
        messages = [
            order_queue_pb2.OrderResult(
                order_id=result.order_id,
                epoch=result.epoch,
                approved=result.approved,
                confirmation_code=result.confirmation_code,
                reasons=[convert.reason_to_proto(_storable(reason)) for reason in result.reasons],
                story=result.history,
                clock=convert.packed_clock_to_proto(result.clock),
            )
            for result in results
        ]
        await self._queue.Complete(order_queue_pb2.CompleteRequest(results=messages), timeout=step_timeout_s())
        return [None] * len(results)


def _claimed_order_from_proto(message: order_queue_pb2.ClaimedOrder) -> ClaimedOrder:
    order = convert.queued_order_from_proto(message.order)
    return ClaimedOrder(order, message.position, convert.packed_clock_from_proto(message.clock))


def _storable(reason: Reason) -> Reason:
    """Fits a participant's reason to the queue's limits. A decision is final, so a refusal would block its order."""
    code, message, field = (text.replace("\0", "") for text in (reason.code, reason.message, reason.field))
    code = code[:REASON_CODE_LENGTH_MAX]
    return Reason(code if code.strip() else "rejected", message[:TEXT_LENGTH_MAX], field[:TEXT_LENGTH_MAX])
