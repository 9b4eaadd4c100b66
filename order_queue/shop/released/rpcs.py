"""The released RPCs for single changes. Each one converts its request, and takes the path of ChangeOrder.

Each class completes one gRPC service, whose current methods are in its base class.
"""

from typing import Any

from order_queue.replica import poll_deadline
from order_queue.shop import commands, validation
from order_queue.shop.bills.bill_servicer import BillServicer
from order_queue.shop.bills.refund_servicer import RefundServicer
from order_queue.shop.change_servicer import OrderChanger
from order_queue.shop.fulfilment.customer_servicer import CustomerServicer, approved
from order_queue.shop.fulfilment.fulfilment_servicer import FulfilmentServicer
from shop_rules.billing import bill_events
from shop_rules.changes import customer, fulfilment, money, outbox, personal_data
from shop_rules.changes.change import Change, Role
from shop_rules.changes.personal_data import digest
from shop_rules.convert import booking_from_proto, event_from_proto
from utils.pb import billing_pb2, customer_pb2, fulfilment_pb2 as pb, refund_pb2
from utils.pb.order_queue_pb2 import OrderRecord as RecordMessage
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument


class ReleasedFulfilmentServicer(FulfilmentServicer):
    async def MarkSent(self, request: pb.MarkSentRequest, context: CallContext) -> pb.MarkSentResponse:
        change = fulfilment.Ship(request.packing_list, request.tracking_url, request.is_collected)
        record = await _message(self._changer, request, change, context)
        return pb.MarkSentResponse(record=record)

    async def TakeBackSent(self, request: pb.TakeBackSentRequest, context: CallContext) -> pb.TakeBackSentResponse:
        change = fulfilment.Unship(request.packing_list)
        record = await _message(self._changer, request, change, context)
        return pb.TakeBackSentResponse(record=record)

    async def MarkReady(self, request: pb.MarkReadyRequest, context: CallContext) -> pb.MarkReadyResponse:
        change = fulfilment.Pack(request.packing_list) if request.packing_list else fulfilment.Unpack()
        record = await _message(self._changer, request, change, context)
        return pb.MarkReadyResponse(record=record)

    async def SetNote(self, request: pb.SetNoteRequest, context: CallContext) -> pb.SetNoteResponse:
        change = personal_data.SetNote(digest(request.before), request.after)
        record = await _message(self._changer, request, change, context, with_delivery=True)
        return pb.SetNoteResponse(record=record)

    async def CorrectDelivery(
        self, request: pb.CorrectDeliveryRequest, context: CallContext
    ) -> pb.CorrectDeliveryResponse:
        change: Change = personal_data.CorrectAddress(digest(request.before), request.after)
        if request.customer_hash:
            change = personal_data.CorrectContact(digest(request.before), request.after, request.customer_hash)
        record = await _message(self._changer, request, change, context, with_delivery=True)
        return pb.CorrectDeliveryResponse(record=record)

    async def ErasePersonalData(
        self, request: pb.ErasePersonalDataRequest, context: CallContext
    ) -> pb.ErasePersonalDataResponse:
        change = self._changer.erasure()
        record = await _message(self._changer, request, change, context)
        return pb.ErasePersonalDataResponse(record=record)

    async def SendMailAgain(self, request: pb.SendMailAgainRequest, context: CallContext) -> pb.SendMailAgainResponse:
        change = outbox.ResendMail(request.number)
        record = await _message(self._changer, request, change, context)
        return pb.SendMailAgainResponse(record=record)

    async def CloseWithdrawals(
        self, request: pb.CloseWithdrawalsRequest, context: CallContext
    ) -> pb.CloseWithdrawalsResponse:
        change = customer.CloseWithdrawals(request.count)
        record = await _message(self._changer, request, change, context)
        return pb.CloseWithdrawalsResponse(record=record)


class ReleasedRefundServicer(RefundServicer):
    async def RequestRefund(
        self, request: refund_pb2.RequestRefundRequest, context: CallContext
    ) -> refund_pb2.RequestRefundResponse:
        change = money.RefundAll(request.reason, request.restock)
        record = await _message(self._changer, request, change, context)
        return refund_pb2.RequestRefundResponse(record=record)


class ReleasedBillServicer(BillServicer):
    async def ChangeBill(
        self, request: billing_pb2.ChangeBillRequest, context: CallContext
    ) -> billing_pb2.ChangeBillResponse:
        if not isinstance(event := event_from_proto(request.event), bill_events.OwnerRequest):
            raise InvalidArgument("event must be one of received, cancel, refund, repaid and release")
        made = await _make(self._changer, request, money.EditBill(event), context)
        return billing_pb2.ChangeBillResponse(record=self._replica.message_of(made.record), is_new=made.is_new)

    async def AddBooking(
        self, request: billing_pb2.AddBookingRequest, context: CallContext
    ) -> billing_pb2.ChangeBillResponse:
        if (booking := booking_from_proto(request.booking)) is None:
            raise InvalidArgument("booking is missing")
        made = await _make(self._changer, request, money.RecordBooking(booking), context)
        return billing_pb2.ChangeBillResponse(record=self._replica.message_of(made.record), is_new=made.is_new)

    async def WithdrawOrder(
        self, request: billing_pb2.WithdrawOrderRequest, context: CallContext
    ) -> billing_pb2.WithdrawOrderResponse:
        change = customer.GiveUp(request.any_method)
        record = await _message(self._changer, request, change, context)
        return billing_pb2.WithdrawOrderResponse(record=record)


class ReleasedCustomerServicer(CustomerServicer):
    async def SendLink(
        self, request: customer_pb2.SendLinkRequest, context: CallContext
    ) -> customer_pb2.SendLinkResponse:
        made = await _make(self._changer, request, customer.SendLink(), context)
        approved(made.record)
        return customer_pb2.SendLinkResponse()

    async def AddWithdrawal(
        self, request: customer_pb2.AddWithdrawalRequest, context: CallContext
    ) -> customer_pb2.AddWithdrawalResponse:
        change = customer.Withdraw(request.is_verified, request.key, request.statement, request.notify)
        try:
            record = (await _make(self._changer, request, change, context)).record
            number = change.number_in(record)
        except FailedPrecondition:
            record = approved(await self._replica.read(request.order_id))
            number = 0
        message = self._replica.message_of(record, with_delivery=True)
        return customer_pb2.AddWithdrawalResponse(record=message, number=number)


async def _message(
    changer: OrderChanger, request: Any, change: Change, context: CallContext, *, with_delivery: bool = False
) -> RecordMessage:
    """Makes the change, and returns the order as a protobuf message."""
    made = await _make(changer, request, change, context)
    return changer.message_of(made.record, with_delivery=with_delivery)


async def _make(changer: OrderChanger, request: Any, change: Change, context: CallContext) -> commands.Changed:
    """Every request has an `order_id`, but only some have `wait_ms` or `operator`."""
    deadline = poll_deadline(getattr(request, "wait_ms", 0), context)
    has_operator = change.by is Role.OWNER and hasattr(request, "operator")
    operator = validation.required_text("operator", request.operator) if has_operator else ""
    order_id = validation.order_id(request.order_id)
    result = await changer.change(order_id, validation.valid(change), operator, context)
    settled = await changer.until_settled(result.record, deadline)
    return commands.Changed(settled, result.is_new)
