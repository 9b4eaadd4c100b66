"""FulfilmentService: operators list orders, correct and ship them, send email again, and erase personal data.

Each change is a command in the queue's log, so the change stays idempotent across a change of leader.
"""

import hashlib
from functools import partial
from typing import Any

from msgspec.structs import replace

from order_queue import commands, validation
from order_queue.completed.changes import without_personal_data, without_texts
from order_queue.fulfilment.listing_servicer import ListingServicer
from order_queue.node_servicer import known, now_ms
from utils.domain.lab_orders import is_lab_order
from utils.domain.order_record import OrderRecord, Ready, Sent
from utils.domain.outbox import why_not_again
from utils.observe.logging import get_logger
from utils.pb import fulfilment_pb2 as pb, fulfilment_pb2_grpc
from utils.rpc.convert import order_record_to_proto
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument

log = get_logger()


class FulfilmentServicer(ListingServicer, fulfilment_pb2_grpc.FulfilmentServiceServicer):
    async def MarkSent(self, request: pb.MarkSentRequest, context: Any) -> pb.MarkSentResponse:
        order_id = validation.order_id(request.order_id)
        operator = validation.required_text("operator", request.operator)
        packing_list = validation.required_text("packing_list", request.packing_list)
        tracking_url = validation.tracking_url(request.tracking_url)
        sent = Sent(operator, packing_list, now_ms(), tracking_url=tracking_url, is_collected=request.is_collected)

        def command(archived: OrderRecord | None) -> commands.Change:
            if (record := archived or self._machine.record(order_id)) and is_lab_order(record.order):
                raise FailedPrecondition(f"order {order_id} (a test order) need not be sent")
            return commands.MarkSent(order_id, sent, self._bounds, archived)

        changed = _accepted(order_id, await self._change(order_id, command, context), "need not be sent")
        if changed.is_new:
            log.info("order marked as shipped", order_id=order_id, operator=operator, packing_list=packing_list)
        return pb.MarkSentResponse(record=order_record_to_proto(changed.record))

    async def MarkReady(self, request: pb.MarkReadyRequest, context: Any) -> pb.MarkReadyResponse:
        order_id = validation.order_id(request.order_id)
        operator = validation.required_text("operator", request.operator)
        packing_list = request.packing_list and validation.required_text("packing_list", request.packing_list)
        ready = Ready(operator, packing_list, now_ms()) if packing_list else None
        result = await self._change(order_id, partial(commands.MarkReady, order_id, ready, self._bounds), context)
        changed = _accepted(order_id, result, "need not be packed" if ready else "has already been collected")
        if changed.is_new:
            log.info("order's readiness changed", order_id=order_id, operator=operator, is_ready=ready is not None)
        return pb.MarkReadyResponse(record=order_record_to_proto(changed.record))

    async def SetNote(self, request: pb.SetNoteRequest, context: Any) -> pb.SetNoteResponse:
        order_id = validation.order_id(request.order_id)
        operator = validation.required_text("operator", request.operator)
        before_digest, after = hashlib.sha256(request.before).digest(), validation.delivery(request.after)
        command = partial(commands.SetNote, order_id, before_digest, after, self._bounds)
        result = await self._change(order_id, command, context)
        changed = _accepted(order_id, result, "is pending or erased, or its note has been changed")
        if changed.is_new:
            log.info("note changed", order_id=order_id, operator=operator)
        return pb.SetNoteResponse(record=order_record_to_proto(changed.record, with_delivery=True))

    async def CloseWithdrawals(self, request: pb.CloseWithdrawalsRequest, context: Any) -> pb.CloseWithdrawalsResponse:
        order_id = validation.order_id(request.order_id)
        operator = validation.required_text("operator", request.operator)
        command = partial(commands.CloseWithdrawals, order_id, request.count, now_ms(), operator, self._bounds)
        result = await self._change(order_id, command, context)
        if isinstance(result, commands.Changed) and result.is_new:
            log.info("withdrawals marked as dealt with", order_id=order_id, operator=operator)
        return pb.CloseWithdrawalsResponse(record=order_record_to_proto(known(order_id, result.record)))

    async def TakeBackSent(self, request: pb.TakeBackSentRequest, context: Any) -> pb.TakeBackSentResponse:
        order_id = validation.order_id(request.order_id)
        operator = validation.required_text("operator", request.operator)
        packing_list = request.packing_list and validation.required_text("packing_list", request.packing_list)
        command = partial(commands.TakeBackSent, order_id, self._bounds, packing_list=packing_list)
        result = await self._change(order_id, command, context)
        changed = _accepted(order_id, result, "cannot be sent again: it was refunded, or its address is erased")
        if changed.is_new:
            log.info("order marked as not shipped", order_id=order_id, operator=operator)
        return pb.TakeBackSentResponse(record=order_record_to_proto(changed.record))

    async def CorrectDelivery(self, request: pb.CorrectDeliveryRequest, context: Any) -> pb.CorrectDeliveryResponse:
        order_id = validation.order_id(request.order_id)
        operator = validation.required_text("operator", request.operator)
        before_digest = hashlib.sha256(validation.delivery(request.before)).digest()
        if not validation.delivery(request.after):
            raise InvalidArgument("after is missing")
        customer_hash = validation.customer_hash(request.customer_hash)

        def command(archived: OrderRecord | None) -> commands.Change:
            fields = (order_id, before_digest, request.after, self._bounds, archived)
            if customer_hash:
                return commands.CorrectContact(*fields, customer_hash=customer_hash)
            return commands.CorrectDelivery(*fields)

        result = await self._change(order_id, command, context)
        too_late = "" if customer_hash else " or shipped"
        changed = _accepted(order_id, result, f"is pending{too_late}, or its address has been changed or erased")
        if changed.is_new:
            log.info(
                "contact corrected" if customer_hash else "address corrected", order_id=order_id, operator=operator
            )
        return pb.CorrectDeliveryResponse(record=order_record_to_proto(changed.record, with_delivery=True))

    async def SendMailAgain(self, request: pb.SendMailAgainRequest, context: Any) -> pb.SendMailAgainResponse:
        order_id, number = validation.order_id(request.order_id), request.number
        operator = validation.required_text("operator", request.operator)

        def command(archived: OrderRecord | None) -> commands.Change:
            # The state machine does not ask whether a message is true, so that this rule can change between versions.
            if (record := archived or self._machine.record(order_id)) and (cause := why_not_again(record, number)):
                raise FailedPrecondition(f"the email of order {order_id} cannot be sent again: {cause}")
            return commands.SendMailAgain(order_id, number, self._bounds, archived)

        await self._confirm_leadership(context)
        changed = _accepted(order_id, await self._change(order_id, command, context), "has too much email already")
        if changed.is_new:
            log.info("email queued again", order_id=order_id, operator=operator, mail=number)
        return pb.SendMailAgainResponse(record=order_record_to_proto(changed.record))

    async def ErasePersonalData(
        self, request: pb.ErasePersonalDataRequest, context: Any
    ) -> pb.ErasePersonalDataResponse:
        order_id = validation.order_id(request.order_id)
        result = await self.erase(order_id, context)
        has_bill = result.record is not None and result.record.bill is not None
        refusal = "has an open bill, or still has to be sent" if has_bill else "is pending, or still has to be sent"
        if result.record is not None and result.record.open_withdrawals:
            refusal = "has a withdrawal that is not dealt with"
        changed = _accepted(order_id, result, refusal)
        return pb.ErasePersonalDataResponse(record=order_record_to_proto(changed.record))

    async def erase(
        self, order_id: str, context: CallContext | None = None
    ) -> commands.Changed | commands.ChangeRefused:
        """Erases the order's personal data, unless the shop still needs it.

        Raises ServiceError.
        """

        def command(archived: OrderRecord | None) -> commands.Change:
            record = archived or self._machine.record(order_id)
            has_texts = record is not None and _has_texts(record)
            # Strip the personal data so that it does not enter the log. An order that needs it is left intact,
            # because its erasure will be refused.
            if archived is not None and not archived.needs_personal_data:
                archived = without_personal_data(archived)
                if has_texts:
                    # The order must not look erased already, or PostgreSQL would keep its texts.
                    archived = replace(without_texts(archived), erased_index=0)
            # Nodes that are not yet upgraded can apply ErasePersonalData, so it is used whenever it suffices.
            kind = commands.EraseWithTexts if has_texts else commands.ErasePersonalData
            return kind(order_id, self._bounds, archived)

        result = await self._change(order_id, command, context)
        if isinstance(result, commands.Changed) and _has_texts(result.record):
            # A refund entered the log between the choice of the command and the command itself.
            result = await self._change(order_id, command, context)
        if isinstance(result, commands.Changed) and result.is_new:
            log.info("personal data erased", order_id=order_id)
        return result

    @property
    def test_below(self) -> int:
        return self._machine.test_below


def _has_texts(record: OrderRecord) -> bool:
    return without_texts(record) != record


def _accepted(order_id: str, result: commands.Changed | commands.ChangeRefused, refusal: str) -> commands.Changed:
    record = known(order_id, result.record)
    if isinstance(result, commands.ChangeRefused):
        raise FailedPrecondition(f"order {order_id} ({_state(record)}) {refusal}")
    return result


def _state(record: OrderRecord) -> str:
    if record.is_withdrawn:
        return "withdrawn by the customer"
    if record.bill is not None:
        return "held by a notice" if record.bill.open_notices else f"bill {record.bill.state}"
    return "refunded" if record.refund else "a test order" if record.is_test else record.state
