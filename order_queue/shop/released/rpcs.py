"""The released RPCs for single changes. Each one converts its request, and takes the path of ChangeOrder."""

from typing import Any

from order_queue.shop import commands, validation
from order_queue.shop.bills.bill_servicer import BillServicer
from order_queue.shop.bills.refund_servicer import RefundServicer
from order_queue.shop.fulfilment.customer_servicer import CustomerServicer, approved
from order_queue.shop.fulfilment.fulfilment_servicer import FulfilmentServicer
from order_queue.shop.replica import poll_deadline
from shop_rules.billing import bill_events
from shop_rules.changes import customer, fulfilment, money, outbox, personal_data
from shop_rules.changes.change import Change, Role
from shop_rules.changes.personal_data import digest
from shop_rules.convert import booking_from_proto, event_from_proto, order_record_to_proto
from utils.pb import billing_pb2, customer_pb2, fulfilment_pb2 as pb, refund_pb2
from utils.pb.order_queue_pb2 import OrderRecord as RecordMessage
from utils.rpc.errors import FailedPrecondition, InvalidArgument


class ReleasedServicer(BillServicer, CustomerServicer, RefundServicer, FulfilmentServicer):
    """Completes four gRPC services. The base classes have their current methods."""

    async def MarkSent(self, request: pb.MarkSentRequest, context: Any) -> pb.MarkSentResponse:
        change = fulfilment.Ship(request.packing_list, request.tracking_url, request.is_collected)
        return pb.MarkSentResponse(record=await self._message(request, change, context))

    async def TakeBackSent(self, request: pb.TakeBackSentRequest, context: Any) -> pb.TakeBackSentResponse:
        change = fulfilment.Unship(request.packing_list)
        return pb.TakeBackSentResponse(record=await self._message(request, change, context))

    async def MarkReady(self, request: pb.MarkReadyRequest, context: Any) -> pb.MarkReadyResponse:
        change = fulfilment.Pack(request.packing_list) if request.packing_list else fulfilment.Unpack()
        return pb.MarkReadyResponse(record=await self._message(request, change, context))

    async def SetNote(self, request: pb.SetNoteRequest, context: Any) -> pb.SetNoteResponse:
        change = personal_data.SetNote(digest(request.before), request.after)
        return pb.SetNoteResponse(record=await self._message(request, change, context, with_delivery=True))

    async def CorrectDelivery(self, request: pb.CorrectDeliveryRequest, context: Any) -> pb.CorrectDeliveryResponse:
        change: Change = personal_data.CorrectAddress(digest(request.before), request.after)
        if request.customer_hash:
            change = personal_data.CorrectContact(digest(request.before), request.after, request.customer_hash)
        return pb.CorrectDeliveryResponse(record=await self._message(request, change, context, with_delivery=True))

    async def ErasePersonalData(
        self, request: pb.ErasePersonalDataRequest, context: Any
    ) -> pb.ErasePersonalDataResponse:
        return pb.ErasePersonalDataResponse(record=await self._message(request, self._erasure(), context))

    async def SendMailAgain(self, request: pb.SendMailAgainRequest, context: Any) -> pb.SendMailAgainResponse:
        return pb.SendMailAgainResponse(record=await self._message(request, outbox.ResendMail(request.number), context))

    async def CloseWithdrawals(self, request: pb.CloseWithdrawalsRequest, context: Any) -> pb.CloseWithdrawalsResponse:
        change = customer.CloseWithdrawals(request.count)
        return pb.CloseWithdrawalsResponse(record=await self._message(request, change, context))

    async def RequestRefund(
        self, request: refund_pb2.RequestRefundRequest, context: Any
    ) -> refund_pb2.RequestRefundResponse:
        change = money.RefundAll(request.reason, request.restock)
        return refund_pb2.RequestRefundResponse(record=await self._message(request, change, context))

    async def ChangeBill(self, request: billing_pb2.ChangeBillRequest, context: Any) -> billing_pb2.ChangeBillResponse:
        if not isinstance(event := event_from_proto(request.event), bill_events.OwnerRequest):
            raise InvalidArgument("event must be one of received, cancel, refund, repaid and release")
        made = await self._made(request, money.EditBill(event), context)
        return billing_pb2.ChangeBillResponse(record=order_record_to_proto(made.record), is_new=made.is_new)

    async def AddBooking(self, request: billing_pb2.AddBookingRequest, context: Any) -> billing_pb2.ChangeBillResponse:
        if (booking := booking_from_proto(request.booking)) is None:
            raise InvalidArgument("booking is missing")
        made = await self._made(request, money.Book(booking), context)
        return billing_pb2.ChangeBillResponse(record=order_record_to_proto(made.record), is_new=made.is_new)

    async def WithdrawOrder(
        self, request: billing_pb2.WithdrawOrderRequest, context: Any
    ) -> billing_pb2.WithdrawOrderResponse:
        change = customer.GiveUp(request.any_method)
        return billing_pb2.WithdrawOrderResponse(record=await self._message(request, change, context))

    async def SendLink(self, request: customer_pb2.SendLinkRequest, context: Any) -> customer_pb2.SendLinkResponse:
        approved((await self._made(request, customer.SendLink(), context)).record)
        return customer_pb2.SendLinkResponse()

    async def AddWithdrawal(
        self, request: customer_pb2.AddWithdrawalRequest, context: Any
    ) -> customer_pb2.AddWithdrawalResponse:
        change = customer.Withdraw(request.is_verified, request.key, request.statement, request.notify)
        try:
            record = (await self._made(request, change, context)).record
            number = change.number_in(record)
        except FailedPrecondition:
            record, number = approved(await self._read(request.order_id)), 0
        message = order_record_to_proto(record, with_delivery=True)
        return customer_pb2.AddWithdrawalResponse(record=message, number=number)

    async def _message(self, request: Any, change: Change, context: Any, **options: bool) -> RecordMessage:
        return order_record_to_proto((await self._made(request, change, context)).record, **options)

    async def _made(self, request: Any, change: Change, context: Any) -> commands.Changed:
        deadline = poll_deadline(getattr(request, "wait_ms", 0), context)
        has_operator = change.by is Role.OWNER and hasattr(request, "operator")
        operator = validation.required_text("operator", request.operator) if has_operator else ""
        result = await self.change(validation.order_id(request.order_id), validation.valid(change), operator, context)
        return commands.Changed(await self._until_settled(result.record, deadline), result.is_new)
