"""The decision log as a witness. It also relays payment's marks, which the queue cannot reach."""

import contextlib
from typing import Final

from order_executor.ports import Election
from utils.domain.order import Reason
from utils.identity.permissions import ORDER_EXECUTOR
from utils.pb import witness_pb2 as pb, witness_pb2_grpc
from utils.rpc.channel import StubChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import ServiceError
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.convert import attempt_from_proto
from utils.two_phase_commit.decision_log import PublishFinished, RecordDecision
from utils.two_phase_commit.known_orders import known_orders, newest_orders

_PAYMENT_TIMEOUT_S: Final = 0.5
_INTERRUPTED: Final = (
    Reason("interrupted", "A fault interrupted this order. Nothing was charged: please order again."),
)


class ExecutorWitness(witness_pb2_grpc.WitnessServiceServicer):
    """Tells the queue's leader what the decision log knows, and refills the log after an accepted loss."""

    def __init__(self, election: Election, kind: str, payment: StubChannel, participants: tuple[str, ...]) -> None:
        """`kind` is EXECUTOR_ELECTION, and `payment` is a channel to the payment service."""
        self._election = election
        self._kind = kind
        self._payment = witness_pb2_grpc.PaymentWitnessServiceStub(payment)
        self._participants = participants

    async def GetMarks(self, request: pb.GetMarksRequest, context: CallContext) -> pb.Marks:
        if not (status := self._election.status).ready:
            raise status.not_leader()
        log = self._election.decisions
        approved = request.approved

        def is_behind() -> bool:
            is_kept = approved.position > 0 and not log.finished.covers(approved.position)
            return is_kept and log.decision(approved.order_id) is None

        if is_behind() or status.epoch < request.epoch:
            # A deposed leader is behind too. Only the current one can record this no-op.
            await self._election.record([PublishFinished(0)], epoch=status.epoch)
        marks = pb.Marks(
            finished_below=log.finished.below, is_behind=is_behind(), election=self._kind, epoch=status.epoch
        )
        decisions = newest_orders(log.page(0, log.retained_count), request.orders_max)
        marks.orders.extend(known_orders(ORDER_EXECUTOR, decisions))
        with contextlib.suppress(ServiceError):
            marks.payment.CopyFrom(await self._payment.GetMarks(request, timeout=_PAYMENT_TIMEOUT_S))
        return marks

    async def Settle(self, request: pb.SettleRequest, context: CallContext) -> pb.SettleResponse:
        """Commits the interrupted orders that a participant has committed, and rejects the others.

        A new attempt would be refused, because the new log's epochs begin again at 1.
        """
        decisions = [
            OrderDecision(
                attempt_from_proto(order.attempt),
                order.position,
                order.is_committed,
                () if order.is_committed else _INTERRUPTED,
                participants=self._participants,
            )
            for order in request.interrupted
        ]
        if decisions:
            await self._election.record(list(map(RecordDecision, decisions)), epoch=self._election.status.epoch)
        return pb.SettleResponse()
