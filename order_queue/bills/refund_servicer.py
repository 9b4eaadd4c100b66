"""RefundService: an operator requests a refund of an approved order, and the executors carry it out.

If the order has a bill, the request becomes an event of that bill (bill_servicer.py), and polls do not return it.

A refund stays in the queue, and polls keep returning it, until it is complete. A refund therefore survives a change of
leader in the queue or among the executors. Refunds need no claims or epochs, because the participants are idempotent:
if two executors carry out the same refund, each participant still acts once.
"""

from functools import partial
from typing import Any

from order_queue import commands, validation
from order_queue.node_servicer import NodeServicer, known, now_ms, poll_deadline, remaining_s
from order_queue.wakeups import REFUNDS, refund_of
from utils.clocks.history import last_clock
from utils.domain.order import TEXT_LENGTH_MAX
from utils.domain.order_record import OrderRecord
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import refund_pb2 as pb, refund_pb2_grpc
from utils.rpc.convert import clock_to_proto, order_record_to_proto, packed_history_from_proto, priced_item_to_proto
from utils.rpc.errors import FailedPrecondition

log = get_logger()


class RefundServicer(NodeServicer, refund_pb2_grpc.RefundServiceServicer):
    async def RequestRefund(self, request: pb.RequestRefundRequest, context: Any) -> pb.RequestRefundResponse:
        deadline = poll_deadline(request.wait_ms, context)
        record = await self._requested(request, context)
        if record.bill is not None:
            record = await self._until_settled(record, deadline)
        while record.refund is not None and not record.refund.done_index and (left_s := remaining_s(deadline)) > 0:
            self._leading_term()
            await self._wakeups.wait(refund_of(record.order_id), left_s)
            # The order may have been evicted during the wait, which happens only after its refund is complete. In that
            # case, return the stale record. The caller will retry, and the retry reads the current record from
            # PostgreSQL.
            record = self._machine.record(record.order_id) or record
        return pb.RequestRefundResponse(record=order_record_to_proto(record))

    async def PollRefunds(self, request: pb.PollRefundsRequest, context: Any) -> pb.PollRefundsResponse:
        held = validation.held_order_ids(request.held_order_ids)
        refunds_max = validation.handed_out_max("max_refunds", request.max_refunds)
        deadline = poll_deadline(request.wait_ms, context)
        while True:
            self._leading_term()
            unfinished = (
                [] if self._wakeups.is_paused else self._machine.unfinished_refunds(refunds_max, excluding=held)
            )
            if unfinished or (left_s := remaining_s(deadline)) <= 0:
                return pb.PollRefundsResponse(refunds=[_unfinished(record) for record in unfinished])
            await self._wakeups.wait(REFUNDS, left_s)

    async def CompleteRefund(self, request: pb.CompleteRefundRequest, context: Any) -> pb.CompleteRefundResponse:
        command = commands.CompleteRefund(
            validation.order_id(request.order_id),
            validation.required_text("refund_code", request.refund_code),
            packed_history_from_proto(request.story),
            now_ms(),
        )
        result = await self._propose(command, context)
        assert isinstance(result, commands.RefundCompleted)
        if result.is_new:
            log.info("order refunded", order_id=command.order_id, refund_code=command.refund_code)
        if result.is_alarm:
            count("order_queue.alarms")
            log.error(
                "alarm: a refund contradicts the order's record",
                order_id=command.order_id,
                refund_code_refused=command.refund_code,
            )
        return pb.CompleteRefundResponse()

    async def _requested(self, request: pb.RequestRefundRequest, context: Any) -> OrderRecord:
        order_id = validation.order_id(request.order_id)
        operator = validation.required_text("operator", request.operator)
        reason = validation.required_text("reason", request.reason, TEXT_LENGTH_MAX)
        command = partial(commands.RequestRefund, order_id, operator, reason, request.restock, now_ms(), self._bounds)
        result = await self._change(order_id, command, context)
        record = known(order_id, result.record)
        if isinstance(result, commands.ChangeRefused):
            raise FailedPrecondition(f"order {order_id} is {record.state}: only an approved order is refunded")
        if result.is_new:
            log.info("refund requested", order_id=order_id, operator=operator, restock=request.restock)
        return record


def _unfinished(record: OrderRecord) -> pb.UnfinishedRefund:
    assert record.order is not None, "an approved order has its content"
    assert record.refund is not None
    return pb.UnfinishedRefund(
        order_id=record.order_id,
        position=record.position,
        items=[priced_item_to_proto(item) for item in record.order.items],
        amount_cents=record.order.amount_cents,
        restock=record.refund.restock,
        clock=clock_to_proto(last_clock(record.story).entries),
    )
