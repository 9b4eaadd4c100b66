"""PendingOrderService: shows the owner what a pending order waits for, and ends it.

Only the executors can do either. The calls pass through the queue, because it knows whether an order is pending and at
which position, also if no executor has taken it yet.
"""

import contextlib
from collections.abc import AsyncIterator, Sequence
from typing import Final

from order_queue import validation
from order_queue.replica import QueueReplica, known, partly_done, poll_deadline
from utils.domain.order_result import OrderState
from utils.pb import stuck_order_pb2 as pb, stuck_order_pb2_grpc
from utils.pb.stuck_order_pb2_grpc import StuckOrderServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument, PermissionDenied, ServiceError, Unimplemented
from utils.wire.convert import onward_clock_to_proto

# A list must not take long just because the executors are down. A change waits for their election.
_LIST_TIMEOUT_S: Final = 1.0
_CHANGE_TIMEOUT_S: Final = 5.0
_OPERATOR_LENGTH_MAX: Final = 100


class PendingOrderServicer(stuck_order_pb2_grpc.PendingOrderServiceServicer):
    def __init__(self, replica: QueueReplica, executors: Sequence[str]) -> None:
        self._replica = replica
        self._queue = replica.machine.queue
        self._addresses = executors

    async def ListWaits(self, request: pb.ListWaitsRequest, context: CallContext) -> pb.ListWaitsResponse:
        if len(request.order_ids) > validation.HANDED_OUT_MAX:
            raise InvalidArgument(f"a request must have at most {validation.HANDED_OUT_MAX} orders")
        self._replica.leading_term()
        try:
            async with self._executors() as executors:
                reported = await executors.ListWaits(request, timeout=_LIST_TIMEOUT_S)
        except ServiceError as error:
            cause = error.message if isinstance(error, FailedPrecondition) else "the executors did not respond"
            response, otherwise = pb.ListWaitsResponse(), f"What it waits for is unknown, because {cause}."
        else:
            response, otherwise = reported, "It waits in the queue until the executors have room for it."
        described = {wait.order_id for wait in response.waits}
        for order_id in request.order_ids:
            if order_id not in described and self._queue.pending_record(order_id) is not None:
                response.waits.add(order_id=order_id, text=otherwise)
        return response

    async def CancelOrder(self, request: pb.CancelOrderRequest, context: CallContext) -> pb.CancelOrderResponse:
        order_id, operator = validation.order_id(request.order_id), _operator(request.operator)
        deadline = poll_deadline(request.wait_ms, context)
        await self._replica.confirm_leadership(context)
        record = known(order_id, await self._replica.read(order_id))
        if record.state is OrderState.PENDING:
            clock = onward_clock_to_proto(record.history)
            rejection = pb.RejectOrderRequest(
                order_id=order_id, operator=operator, position=record.position, clock=clock
            )
            async with self._executors() as executors:
                decided = await executors.RejectOrder(rejection, timeout=_CHANGE_TIMEOUT_S)
            if decided.is_committed and self._queue.pending_record(order_id) is not None:
                raise FailedPrecondition(
                    f"order {record.number} is already committed, and a commit is never undone. "
                    "Cancel or refund it once it is approved"
                )
            with partly_done():
                record = await self._replica.until_completed(order_id, deadline) or record
        return pb.CancelOrderResponse(record=self._replica.message_of(record, with_delivery=True))

    async def WaiveAcknowledgement(self, request: pb.WaiveRequest, context: CallContext) -> pb.WaiveResponse:
        validation.order_id(request.order_id)
        _operator(request.operator)
        async with self._executors() as executors:
            response: pb.WaiveResponse = await executors.WaiveAcknowledgement(request, timeout=_CHANGE_TIMEOUT_S)
        return response

    @contextlib.asynccontextmanager
    async def _executors(self) -> AsyncIterator[StuckOrderServiceStub]:
        """Raises FailedPrecondition if the executors cannot serve these calls."""
        if not self._addresses:
            raise FailedPrecondition("ORDER_EXECUTOR is not set on the queue's nodes")
        async with contextlib.aclosing(ClusterChannel(self._addresses)) as channel:
            try:
                yield StuckOrderServiceStub(channel)
            except (Unimplemented, PermissionDenied) as error:
                raise FailedPrecondition("the executors are not upgraded yet") from error


def _operator(name: str) -> str:
    """The name may become part of an event in the order's history, which the queue would otherwise refuse to store."""
    if not name.strip() or not name.isprintable() or len(name) > _OPERATOR_LENGTH_MAX:
        raise InvalidArgument(f"operator must have 1 to {_OPERATOR_LENGTH_MAX} printable characters")
    return name
