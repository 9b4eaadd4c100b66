"""Extends the queue's OrderQueueService (order_queue/servicer.py) to the orders that get a bill."""

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import shop_validation
from bookstore.shop.extensions.order_queue.commands import UnpaidLimitExceeded
from bookstore.shop.extensions.order_queue.log_format import with_edition_of
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from order_queue import queue_commands
from order_queue.queue_commands import NewOrder, RecordRejection, Refused
from order_queue.servicer import QueueServicer
from utils.pb import order_queue_pb2 as pb
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import ResourceExhausted

_UNLIMITED: Final = 2**32 - 1


class ShopQueueServicer(QueueServicer):
    _machine: ShopMachine

    def __init__(self, replica: ShopReplica, check_bill: Callable[[str], None] = lambda _: None) -> None:
        """`check_bill` brings forward the next read of an order's payment page."""
        super().__init__(replica)
        self._check_bill = check_bill

    async def Enqueue(self, request: pb.EnqueueRequest, context: CallContext) -> pb.EnqueueResponse:
        return await self._enqueue(self._billed_command(request, is_owner=False), request.wait_ms, context)

    async def EnterOrder(self, request: pb.EnqueueRequest, context: CallContext) -> pb.EnqueueResponse:
        return await self._enqueue(self._billed_command(request, is_owner=True), request.wait_ms, context)

    async def GetOrder(self, request: pb.GetOrderRequest, context: CallContext) -> pb.GetOrderResponse:
        if request.check_bill:
            self._check_bill(request.order_id)
        return await super().GetOrder(request, context)

    def _billed_command(self, request: pb.EnqueueRequest, *, is_owner: bool) -> queue_commands.Enqueue:
        command = self._enqueue_command(request)
        shop_validation.order_source(command.order, is_owner=is_owner)
        if command.order.terms is None:
            return command
        order = with_edition_of(self._machine.next_level, command.order)
        return replace(command, order=order, unpaid_limits=None if is_owner else shop_validation.unpaid_limits(request))

    def _admitted(self, command: NewOrder) -> NewOrder:
        """Applies the limit for one customer, and returns the command without it. Raises ResourceExhausted.

        The log's rule for that limit would count other people's orders, and cannot change. Concurrent orders may pass
        this check together, but the log still applies the limit for their client address.
        """
        if isinstance(command, RecordRejection) or (limits := command.unpaid_limits) is None:
            return command
        if self._machine.work.exceeds_own_limit(command.order, limits):
            raise _too_many_unpaid("per_contact")
        return replace(command, unpaid_limits=replace(limits, per_contact=_UNLIMITED))

    def _refusal(self, result: Refused) -> ResourceExhausted:
        return _too_many_unpaid(result.limit) if isinstance(result, UnpaidLimitExceeded) else super()._refusal(result)


def _too_many_unpaid(limit: str) -> ResourceExhausted:
    return ResourceExhausted(f"too many copies are unpaid ({limit})", unpaid=limit)
