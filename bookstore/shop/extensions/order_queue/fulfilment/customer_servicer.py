"""CustomerService: finds an order by its number."""

from bookstore.shop.extensions.order_queue.change_servicer import ShopServicer
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import validation
from utils.domain.order_result import OrderState
from utils.pb import customer_pb2 as pb, customer_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import Internal, NotFound
from utils.rpc.skipped_orders import SkippedOrder


class CustomerServicer(ShopServicer, customer_pb2_grpc.CustomerServiceServicer):
    async def FindOrder(self, request: pb.FindOrderRequest, context: CallContext) -> pb.FindOrderResponse:
        position = validation.position(request.position)
        await self._replica.confirm_leadership(context)
        record = self._machine.completed_at(position) or await self._archived_at(position)
        if record is None or record.state is not OrderState.APPROVED:
            raise NotFound("there is no such approved order")
        return pb.FindOrderResponse(record=self._replica.message_of(record, with_delivery=True))

    async def _archived_at(self, position: int) -> ShopRecord | None:
        if self._replica.archive is None:
            return None
        message = "PostgreSQL cannot find the order now: try again later"
        with self._replica.postgres_errors("cannot find an order in PostgreSQL", message):
            found = await self._replica.archive.find(RecordFilter(after=position - 1, before=position + 1), 1)
        # A queue that has lost its data uses positions again. The earlier orders are then no longer its own.
        own = next((record for record in found if self._machine.is_evicted(record.order_id)), None)
        if isinstance(own, SkippedOrder):
            raise Internal(str(own), reported="true")
        # A change may have brought the order back into memory meanwhile.
        return self._machine.completed_at(position) or (own and self._machine.marked(own))
