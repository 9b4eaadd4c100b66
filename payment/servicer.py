"""Queries of payment's journal: one order's payment, the list of captures, and the marks for the cross-check."""

from collections.abc import Callable
from typing import Any

from payment.payments import Charge, Payments, PaymentState
from payment.replicated_payments import ReplicatedPayments
from utils.pb import payment_pb2 as pb, payment_pb2_grpc, witness_pb2_grpc
from utils.pb.witness_pb2 import GetMarksRequest, Marks
from utils.rpc.convert import order_id_from_proto
from utils.rpc.errors import NotFound
from utils.two_phase_commit.convert import attempt_to_proto
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.witnesses import known_order

CAPTURES_MAX = 1_000

_STATES = {state: pb.GetPaymentResponse.State.Value(f"STATE_{state.name}") for state in PaymentState}


class PaymentServicer(payment_pb2_grpc.PaymentServiceServicer, witness_pb2_grpc.PaymentWitnessServiceServicer):
    def __init__(
        self,
        participant: JournalledParticipant[Charge] | ReplicatedPayments,
        payments: Payments,
        is_rebuilding: Callable[[], bool] = lambda: False,
        start_rebuild: Callable[[], None] = lambda: None,
    ) -> None:
        self._records = participant.records
        self._is_rebuilding = is_rebuilding
        self._start_rebuild = start_rebuild
        self._ask = participant.ask
        self._payments = payments

    async def GetPayment(self, request: pb.GetPaymentRequest, context: Any) -> pb.GetPaymentResponse:
        order_id = order_id_from_proto(request.order_id)
        payment = await self._ask(lambda: self._payments.get(order_id))
        if payment is None:
            raise NotFound(f"there is no payment for order {order_id}")
        return pb.GetPaymentResponse(
            order_id=order_id,
            state=_STATES[payment.state],
            amount_cents=payment.charge.amount_cents,
            confirmation_code=payment.confirmation_code,
            # A rebuilt payment may not know its attempt.
            attempt=attempt_to_proto(payment.attempt) if payment.attempt.epoch else None,
            refund_code=payment.refund_code,
            payment_id=payment.payment_id,
        )

    async def ListCaptures(self, request: pb.ListCapturesRequest, context: Any) -> pb.ListCapturesResponse:
        captures_max = min(request.max_captures or CAPTURES_MAX, CAPTURES_MAX)
        after = request.after_order_id
        is_rebuilding, held, payments = await self._ask(
            lambda: (
                self._is_rebuilding(),
                [] if after else [attempt.order_id for attempt in self._records.in_doubt()],
                self._payments.captures(after, captures_max),
            )
        )
        captures = [
            pb.Capture(
                order_id=payment.attempt.order_id,
                amount_cents=payment.charge.amount_cents,
                confirmation_code=payment.confirmation_code,
                refund_code=payment.refund_code,
            )
            for payment in payments
        ]
        return pb.ListCapturesResponse(captures=captures, held_order_ids=held, is_rebuilding=is_rebuilding)

    async def GetMarks(self, request: GetMarksRequest, context: Any) -> Marks:
        """A journal that is behind stops no order, because it can be rebuilt."""

        def read() -> tuple[Marks, bool]:
            records = self._records
            found = map(records.get, {*request.pending_ids, *(attempt.order_id for attempt in records.in_doubt())})
            orders = [known_order(record) for record in found if record is not None and record.position]
            captured = all((it := self._payments.get(one)) and it.was_captured for one in request.captured_ids)
            return Marks(orders=orders, finished_below=records.finished_below), captured or self._is_rebuilding()

        marks, is_complete = await self._ask(read)
        if not is_complete:
            self._start_rebuild()
        return marks
