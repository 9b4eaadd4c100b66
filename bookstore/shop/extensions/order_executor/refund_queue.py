"""The interface through which the executors get refunds from the queue, and its gRPC implementation."""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from order_executor.retry_policy import step_timeout_s
from utils.clocks.history import ORDER_EXECUTOR, EventHistory
from utils.pb import refund_pb2
from utils.pb.refund_pb2_grpc import RefundServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.skipped_orders import SkippedOrders
from utils.two_phase_commit.messages import Compensation
from utils.wire import convert


class UnfinishedRefund(msgspec.Struct, frozen=True):
    """A requested refund that is not yet complete. `restock` says whether the copies return to the inventory."""

    compensation: Compensation
    restock: bool


class RefundQueue(Protocol):
    """Every method may raise ServiceError."""

    async def poll_refunds(
        self, held_order_ids: Sequence[str], max_refunds: int, wait_s: float
    ) -> Sequence[UnfinishedRefund]:
        """Returns pending refunds other than `held_order_ids`. Waits up to `wait_s` if there are none."""

    async def complete_refund(self, order_id: str, refund_code: str, history: EventHistory) -> None:
        """Marks the refund as complete. The call is idempotent."""


class RefundQueueClient:
    def __init__(self, channel: ClusterChannel) -> None:
        self._refunds = RefundServiceStub(channel)
        # The queue would return these refunds immediately, so they sit out one poll.
        self._skipped = SkippedOrders(ORDER_EXECUTOR)

    async def poll_refunds(
        self, held_order_ids: Sequence[str], max_refunds: int, wait_s: float
    ) -> Sequence[UnfinishedRefund]:
        request = refund_pb2.PollRefundsRequest(
            held_order_ids=[*held_order_ids, *self._skipped.by_id], max_refunds=max_refunds, wait_ms=int(wait_s * 1_000)
        )
        response = await self._refunds.PollRefunds(request, timeout=wait_s + step_timeout_s())
        self._skipped = SkippedOrders(ORDER_EXECUTOR)
        return self._skipped.map(_refund_from_proto, response.refunds, UnfinishedRefund)

    async def complete_refund(self, order_id: str, refund_code: str, history: EventHistory) -> None:
        request = refund_pb2.CompleteRefundRequest(order_id=order_id, refund_code=refund_code, story=history)
        await self._refunds.CompleteRefund(request, timeout=step_timeout_s())


def _refund_from_proto(message: refund_pb2.UnfinishedRefund) -> UnfinishedRefund:
    items = tuple(convert.priced_item_from_proto(item) for item in message.items)
    clock = convert.packed_clock_from_proto(message.clock)
    compensation = Compensation(message.order_id, message.position, items, message.amount_cents, clock)
    return UnfinishedRefund(compensation, message.restock)
