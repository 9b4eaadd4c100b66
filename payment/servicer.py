"""Queries of payment's journal: one order's payment, the list of captures, and the marks for the cross-check."""

from collections.abc import Callable, Iterable

from payment.payments import CardPaymentState, Charge, Payments
from payment.replicated_payments import ReplicatedPayments
from utils.clocks.history import PAYMENT
from utils.pb import payment_pb2 as pb, payment_pb2_grpc, witness_pb2_grpc
from utils.pb.witness_pb2 import GetMarksRequest, Marks
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import NotFound
from utils.two_phase_commit.convert import attempt_to_proto
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.two_phase_commit.known_orders import known_orders
from utils.wire.convert import order_id_from_proto

CAPTURES_MAX = 1_000

_STATES = {state: pb.GetPaymentResponse.State.Value(f"STATE_{state.name}") for state in CardPaymentState}


class PaymentServicer(payment_pb2_grpc.PaymentServiceServicer, witness_pb2_grpc.PaymentWitnessServiceServicer):
    """Reads the journal of a single process or of a cluster. Every read is linearizable."""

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
        # The orders whose captures the queue last asked for in vain.
        self._missing_ids: set[str] = set()

    async def GetPayment(self, request: pb.GetPaymentRequest, context: CallContext) -> pb.GetPaymentResponse:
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

    async def ListCaptures(self, request: pb.ListCapturesRequest, context: CallContext) -> pb.ListCapturesResponse:
        captures_max = min(request.max_captures or CAPTURES_MAX, CAPTURES_MAX)
        return await self._ask(lambda: self._captures(request.after_order_id, captures_max))

    async def GetMarks(self, request: GetMarksRequest, context: CallContext) -> Marks:
        """A journal that is behind stops no order, because it can be rebuilt."""

        def read() -> tuple[Marks, bool]:
            return self._marks(request.pending_ids), self._needs_rebuild(request.captured_ids)

        marks, needs_rebuild = await self._ask(read)
        if needs_rebuild:
            self._start_rebuild()
        return marks

    def _captures(self, after_order_id: str, captures_max: int) -> pb.ListCapturesResponse:
        page = pb.ListCapturesResponse(
            is_rebuilding=self._is_rebuilding(), evicted_below=self._payments.retention.evicted_below
        )
        if not after_order_id:
            page.held_order_ids.extend(attempt.order_id for attempt in self._records.in_doubt())
        for payment in self._payments.captures(after_order_id, captures_max):
            page.captures.add(
                order_id=payment.attempt.order_id,
                amount_cents=payment.charge.amount_cents,
                confirmation_code=payment.confirmation_code,
                refund_code=payment.refund_code,
            )
        return page

    def _marks(self, pending_ids: Iterable[str]) -> Marks:
        held_ids = [attempt.order_id for attempt in self._records.in_doubt()]
        records = map(self._records.get, {*pending_ids, *held_ids})
        orders = known_orders(PAYMENT, filter(None, records))
        return Marks(orders=orders, finished_below=self._records.finished.below)

    def _needs_rebuild(self, captured_ids: Iterable[str]) -> bool:
        if self._is_rebuilding():
            return False
        missing_before = self._missing_ids
        self._missing_ids = {order_id for order_id in captured_ids if not self._was_captured(order_id)}
        if self._payments.retention.evicted_below:
            # An id does not tell whether its payment was lost or evicted. One rebuild settles that.
            return bool(self._missing_ids - missing_before)
        return bool(self._missing_ids)

    def _was_captured(self, order_id: str) -> bool:
        payment = self._payments.get(order_id)
        return payment is not None and payment.was_captured
