"""The gRPC implementation of ports.OrderQueue."""

from collections.abc import Sequence

from order_executor.ports import Claimed, ClaimedOrder, UnfinishedRefund
from order_executor.retry_policy import step_timeout_s
from utils.clocks.history import ORDER_EXECUTOR, EventHistory
from utils.cluster.witnesses import Gate
from utils.domain.order import REASON_CODE_LENGTH_MAX, TEXT_LENGTH_MAX, Reason
from utils.domain.order_result import OrderResult
from utils.pb import order_queue_pb2, refund_pb2
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.refund_pb2_grpc import RefundServiceStub
from utils.raft.io.service_errors import raft_errors
from utils.rpc.cluster import ClusterChannel
from utils.rpc.containment import report_bug
from utils.rpc.errors import Internal
from utils.two_phase_commit.messages import Compensation
from utils.wire import convert


class OrderQueueClient:
    def __init__(self, channel: ClusterChannel, executor_id: str, gate: Gate | None = None) -> None:
        self._gate = gate
        self._queue = OrderQueueServiceStub(channel)
        self._refunds = RefundServiceStub(channel)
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
        unreadable = {order_id: Internal(message) for order_id, message in response.failed.items()}
        for message in response.orders:
            try:
                orders.append(_claimed_order_from_proto(message))
            except Exception as bug:  # noqa: BLE001 - the leader sets this order aside, and takes the others
                order_id = message.order.order_id
                unreadable[order_id] = report_bug(bug, ORDER_EXECUTOR, order_id)
        return Claimed(orders, response.ended_below, unreadable)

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

    async def poll_refunds(
        self, held_order_ids: Sequence[str], max_refunds: int, wait_s: float
    ) -> Sequence[UnfinishedRefund]:
        request = refund_pb2.PollRefundsRequest(
            held_order_ids=held_order_ids, max_refunds=max_refunds, wait_ms=int(wait_s * 1_000)
        )
        response = await self._refunds.PollRefunds(request, timeout=wait_s + step_timeout_s())
        return [_refund_from_proto(message) for message in response.refunds]

    async def complete_refund(self, order_id: str, refund_code: str, history: EventHistory) -> None:
        request = refund_pb2.CompleteRefundRequest(order_id=order_id, refund_code=refund_code, story=history)
        await self._refunds.CompleteRefund(request, timeout=step_timeout_s())


def _claimed_order_from_proto(message: order_queue_pb2.ClaimedOrder) -> ClaimedOrder:
    order = convert.queued_order_from_proto(message.order)
    return ClaimedOrder(order, message.position, convert.packed_clock_from_proto(message.clock))


def _storable(reason: Reason) -> Reason:
    """Fits a participant's reason to the queue's limits. A decision is final, so a refusal would block its order."""
    code, message, field = (text.replace("\0", "") for text in (reason.code, reason.message, reason.field))
    code = code[:REASON_CODE_LENGTH_MAX]
    return Reason(code if code.strip() else "rejected", message[:TEXT_LENGTH_MAX], field[:TEXT_LENGTH_MAX])


def _refund_from_proto(message: refund_pb2.UnfinishedRefund) -> UnfinishedRefund:
    items = tuple(convert.priced_item_from_proto(item) for item in message.items)
    clock = convert.packed_clock_from_proto(message.clock)
    compensation = Compensation(message.order_id, message.position, items, message.amount_cents, clock)
    return UnfinishedRefund(compensation, message.restock)
