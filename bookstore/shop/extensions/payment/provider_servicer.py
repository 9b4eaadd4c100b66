"""ProviderService: passes each request about a bill to the provider of its payment method.

Nothing here uses the journal or its thread, so a slow or broken provider cannot hold up two-phase commit.
"""

import asyncio
from typing import Final

import msgspec

from bookstore.shop.extensions.payment.provider import (
    SET_KEY,
    BilledOrder,
    FailureCause,
    ManualProvider,
    Provider,
    Unusable,
    in_time,
)
from bookstore.shop.rules.billing.bill_events import Report
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind
from bookstore.shop.rules.convert import event_to_proto, order_record_from_proto
from utils.domain.order import PaymentMethod
from utils.observe.logging import get_logger
from utils.pb import billing_pb2 as pb, billing_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument
from utils.rpc.mirror import struct_from_proto
from utils.wire.convert import payment_method_from_proto

log = get_logger()

# The provider gets this share of the caller's time, so that the result or the cause of a failure still arrives.
_PROVIDER_SHARE: Final = 0.9


class ProviderServicer(billing_pb2_grpc.ProviderServiceServicer):
    def __init__(self, stripe: Provider | None) -> None:
        """`stripe` is None if no key is set."""
        self._stripe = stripe
        self._has_logged_missing_key = False

    async def PerformStep(self, request: pb.PerformStepRequest, context: CallContext) -> pb.PerformStepResponse:
        record, step = order_record_from_proto(request.task.record), struct_from_proto(request.task.step, BillStep)
        if record.order is None or record.bill is None:
            raise InvalidArgument(f"order {record.order_id} has no bill")
        billed = BilledOrder(record.order, record.number, record.bill)
        provider = self._provider(record.order.instrument.method)
        event = await in_time(_perform(provider, billed, step), _deadline(context))
        return pb.PerformStepResponse(event=None if event is None else event_to_proto(event))

    async def ListProviderEvents(
        self, request: pb.ListProviderEventsRequest, context: CallContext
    ) -> pb.ListProviderEventsResponse:
        response = pb.ListProviderEventsResponse()
        if self._stripe is not None:
            page = await self._stripe.events(request.since_ms, request.after, deadline=_deadline(context))
            response.next = page.next
            for order_id, event in page.entries:
                response.entries.add(order_id=order_id, event=event_to_proto(event))
        return response

    async def ReadPayment(self, request: pb.ReadPaymentRequest, context: CallContext) -> pb.ReadPaymentResponse:
        if not request.payment_id:
            raise InvalidArgument("payment_id is missing")
        provider, deadline = self._provider(PaymentMethod.STRIPE), _deadline(context)
        events: list[Report] = []
        if request.listing != request.DISPUTES:
            events += await in_time(provider.refunds(request.payment_id), deadline)
        if request.listing != request.REFUNDS:
            events += await in_time(provider.disputes(request.payment_id), deadline)
        return pb.ReadPaymentResponse(events=map(event_to_proto, events))

    async def ListLedger(self, request: pb.ListLedgerRequest, context: CallContext) -> pb.ListLedgerResponse:
        if self._stripe is None:
            raise FailedPrecondition("STRIPE_SECRET_KEY is not set")
        page = await in_time(self._stripe.ledger(request.after), _deadline(context))
        return pb.ListLedgerResponse(**msgspec.to_builtins(page))

    async def CheckProvider(self, request: pb.CheckProviderRequest, context: CallContext) -> pb.CheckProviderResponse:
        provider = self._provider(payment_method_from_proto(request.method))
        check = provider.check(request.amount_cents, request.currency, fresh=request.fresh, with_page=request.with_page)
        # The storefront waits for less than one request to Stripe, and would hide cards after Unusable. It gets
        # DeadlineExceeded instead, while the shared probe goes on.
        await in_time(check, _deadline(context) if request.with_page else None)
        return pb.CheckProviderResponse()

    def _provider(self, method: PaymentMethod) -> Provider:
        if method.is_simulated:
            raise InvalidArgument(f"the simulated method {method} has no provider")
        if not method.is_hosted:
            return ManualProvider()
        if self._stripe is None:
            if not self._has_logged_missing_key:
                self._has_logged_missing_key = True
                log.error("alarm: the shop needs Stripe, but STRIPE_SECRET_KEY is not set")
            raise Unusable(FailureCause.NO_KEY, f"STRIPE_SECRET_KEY is not set. {SET_KEY}")
        return self._stripe


async def _perform(provider: Provider, billed: BilledOrder, step: BillStep) -> Report | None:
    refund = next((refund for refund in billed.bill.refunds if refund.refund_id == step.refund_id), None)
    match step.kind:
        case StepKind.OPEN:
            return await provider.open(billed)
        case StepKind.READ:
            return await provider.read(billed)
        case StepKind.CLOSE:
            return await provider.close(billed)
        case StepKind.REFUND if refund is not None:
            return await provider.refund(billed, refund)
        case StepKind.READ_REFUND if refund is not None:
            return await provider.read_refund(billed, refund)
    raise InvalidArgument(f"the provider cannot perform the step {step.kind} for order {billed.order.order_id}")


def _deadline(context: CallContext) -> float:
    return asyncio.get_running_loop().time() + _PROVIDER_SHARE * context.time_remaining()
