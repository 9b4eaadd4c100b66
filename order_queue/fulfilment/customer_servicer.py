"""CustomerService: finds an order by its number, emails its link, and records withdrawals.

Anybody can use the forms behind these calls, so a request without effect is kept out of the log.
"""

from functools import partial
from typing import Any

from order_queue import commands, validation
from order_queue.completed.customer_changes import with_link, with_withdrawal
from order_queue.node_servicer import NodeServicer, now_ms
from utils.domain.order_filter import OrderFilter
from utils.domain.order_record import OrderRecord, OrderState
from utils.observe.logging import get_logger
from utils.pb import customer_pb2 as pb, customer_pb2_grpc
from utils.rpc.convert import order_record_to_proto
from utils.rpc.errors import NotFound

log = get_logger()


class CustomerServicer(NodeServicer, customer_pb2_grpc.CustomerServiceServicer):
    async def FindOrder(self, request: pb.FindOrderRequest, context: Any) -> pb.FindOrderResponse:
        position = validation.position(request.position)
        await self._confirm_leadership(context)
        record = self._machine.completed_at(position) or await self._archived_at(position)
        return pb.FindOrderResponse(record=order_record_to_proto(_approved(record), with_delivery=True))

    async def SendLink(self, request: pb.SendLinkRequest, context: Any) -> pb.SendLinkResponse:
        record, at_ms = await self._current(request.order_id, context), now_ms()
        if with_link(record, at_ms, 0) is not record:
            await self._change(record.order_id, partial(commands.SendLink, record.order_id, at_ms), context)
            log.info("the order's link was requested", order_id=record.order_id)
        return pb.SendLinkResponse()

    async def AddWithdrawal(self, request: pb.AddWithdrawalRequest, context: Any) -> pb.AddWithdrawalResponse:
        withdrawal = validation.withdrawal(request, now_ms())
        record = await self._current(request.order_id, context)
        order_id, after = record.order_id, with_withdrawal(record, withdrawal, 0)
        if after is not None and after is not record:
            result = await self._change(order_id, partial(commands.AddWithdrawal, order_id, withdrawal), context)
            after = result.record if isinstance(result, commands.Changed) else None
        about = log.bind(order_id=order_id, is_verified=withdrawal.is_verified)
        if after is None:
            about.warning("a withdrawal was not recorded, because the order has too many")
            return pb.AddWithdrawalResponse(record=order_record_to_proto(record, with_delivery=True))
        number = max(
            number
            for number, one in enumerate(after.withdrawals, 1)
            if (one.key, one.is_verified) == (withdrawal.key, withdrawal.is_verified)
        )
        about.info("withdrawal received", number=number)
        return pb.AddWithdrawalResponse(record=order_record_to_proto(after, with_delivery=True), number=number)

    async def _current(self, order_id: str, context: Any) -> OrderRecord:
        validation.order_id(order_id)
        await self._confirm_leadership(context)
        return _approved(await self._read(order_id))

    async def _archived_at(self, position: int) -> OrderRecord | None:
        if self._archive is None:
            return None
        message = "PostgreSQL cannot find the order now: try again later"
        with self._postgres_errors("cannot find an order in PostgreSQL", message):
            found = await self._archive.find(OrderFilter(after=position - 1, before=position + 1), 1)
        # A queue that has lost its data uses positions again. The earlier orders are then no longer its own.
        own = next((record for record in found if self._machine.is_evicted(record.order_id)), None)
        # A change may have brought the order back into memory meanwhile.
        return self._machine.completed_at(position) or (own and self._machine.marked(own))


def _approved(record: OrderRecord | None) -> OrderRecord:
    if record is None or record.state is not OrderState.APPROVED:
        raise NotFound("there is no such approved order")
    return record
