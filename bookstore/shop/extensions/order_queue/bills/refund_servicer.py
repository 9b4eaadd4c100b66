"""RefundService: hands out the refunds of simulated payments to the executors. bill_servicer.py has the others.

A refund stays in the queue, and polls keep returning it, until it is complete. A refund therefore survives a change of
leader in the queue or among the executors. Refunds need no claims or epochs, because the participants are idempotent:
if two executors carry out the same refund, each participant still acts once.
"""

from bookstore.shop.extensions.order_queue.change_servicer import ShopServicer
from bookstore.shop.extensions.order_queue.wakeups import REFUNDS
from bookstore.shop.rules.changes.money import FinishRefund
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import validation
from order_queue.replica import poll_deadline, remaining_s
from utils.identity.permissions import ORDER_QUEUE
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import refund_pb2 as pb, refund_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, NotFound
from utils.rpc.skipped_orders import SkippedOrders
from utils.wire.convert import onward_clock_to_proto, packed_history_from_proto, priced_item_to_proto

log = get_logger()


class RefundServicer(ShopServicer, refund_pb2_grpc.RefundServiceServicer):
    async def PollRefunds(self, request: pb.PollRefundsRequest, context: CallContext) -> pb.PollRefundsResponse:
        held = validation.held_order_ids(request.held_order_ids)
        refunds_max = validation.handed_out_max("max_refunds", request.max_refunds)
        deadline = poll_deadline(request.wait_ms, context)
        # A leader that still replays its log would hand out refunds that are already complete.
        await self._replica.until_ready(context)
        # The next poll tries a skipped refund again.
        skipped = SkippedOrders(ORDER_QUEUE)
        while True:
            self._replica.leading_term()
            excluded = held.union(skipped.by_id)
            unfinished = (
                [] if self._wakeups.is_paused else self._machine.unfinished_refunds(refunds_max, excluding=excluded)
            )
            refunds = skipped.map(_unfinished, unfinished, pb.UnfinishedRefund)
            if unfinished and not refunds:
                continue
            if refunds or (left_s := remaining_s(deadline)) <= 0:
                return pb.PollRefundsResponse(refunds=refunds)
            await self._wakeups.wait(REFUNDS, left_s)

    async def CompleteRefund(
        self, request: pb.CompleteRefundRequest, context: CallContext
    ) -> pb.CompleteRefundResponse:
        order_id = validation.order_id(request.order_id)
        code = validation.required_text("refund_code", request.refund_code)
        change = FinishRefund(code, packed_history_from_proto(request.story))
        self._replica.leading_term()
        try:
            # An evicted order has no unfinished refund, so a repeated report need not wait for PostgreSQL.
            if not self._machine.is_evicted(order_id):
                await self._changer.change(order_id, change, context=context)
        except (NotFound, FailedPrecondition):
            count("order_queue.alarms")
            fields = {"order_id": order_id, "refund_code_refused": code}
            log.error("alarm: a refund contradicts the order's record", **fields)  # noqa: TRY400
        return pb.CompleteRefundResponse()


def _unfinished(record: ShopRecord) -> pb.UnfinishedRefund:
    assert record.order is not None, "an approved order has its content"
    assert record.refund is not None
    return pb.UnfinishedRefund(
        order_id=record.order_id,
        position=record.position,
        items=[priced_item_to_proto(item) for item in record.order.items],
        amount_cents=record.order.amount_cents,
        restock=record.refund.restock,
        clock=onward_clock_to_proto(record.history),
    )
