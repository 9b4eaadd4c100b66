"""The methods of OrderQueueService that show the queue's state to operators and the lab."""

from order_queue import validation
from order_queue.capacity import capacity_problem
from order_queue.lab_reports import completed_for_lab
from order_queue.replica import QueueReplica
from order_queue.starvation import STARVING, Starvation
from utils.pb import order_queue_pb2 as pb, order_queue_pb2_grpc
from utils.rpc.dispatch import CallContext


class StatusServicer(order_queue_pb2_grpc.OrderQueueServiceServicer):
    """The base class of QueueServicer, because one object must serve all methods of a gRPC service."""

    def __init__(self, replica: QueueReplica) -> None:
        self._replica = replica
        self._machine = replica.machine
        self._queue = replica.machine.queue
        self._claims = replica.claims
        self._bounds = replica.bounds
        self._starvation = Starvation(replica)

    async def GetQueueStats(self, request: pb.GetQueueStatsRequest, context: CallContext) -> pb.GetQueueStatsResponse:
        await self._replica.confirm_leadership(context)
        claimed = sum(self._queue.pending_record(order_id) is not None for order_id in self._claims.held)
        return pb.GetQueueStatsResponse(
            waiting=self._queue.pending_count - claimed,
            claimed=claimed,
            completed=self._machine.completed_count,
            unrecorded=self._machine.unrecorded_count,
        )

    async def ListPendingOrders(
        self, request: pb.ListPendingOrdersRequest, context: CallContext
    ) -> pb.ListPendingOrdersResponse:
        self._replica.leading_term()
        held = self._claims.held
        return pb.ListPendingOrdersResponse(
            orders=[
                pb.PendingOrder(
                    order_id=record.order_id,
                    books=record.order.quantity if record.order else 0,
                    position=record.position,
                    claimed=record.order_id in held,
                )
                for record in self._queue.first_pending(validation.handed_out_max("max_orders", request.max_orders))
            ],
            pending=self._queue.pending_count,
            ended=self._machine.completed_count,
            capacity_problem=STARVING if self._starvation.refusal() else capacity_problem(self._machine, self._bounds),
            completed=completed_for_lab(self._machine, min(request.max_completed, validation.HANDED_OUT_MAX)),
        )
