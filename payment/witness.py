"""Payment as a witness. A journal that is behind stops no order, because it can be rebuilt."""

from collections.abc import Callable
from typing import Any

from payment.payments import Charge, Payments
from payment.replicated_payments import ReplicatedPayments
from utils.pb import witness_pb2 as pb, witness_pb2_grpc
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.witnesses import known_order


class PaymentWitness(witness_pb2_grpc.PaymentWitnessServiceServicer):
    def __init__(
        self,
        participant: JournalledParticipant[Charge] | ReplicatedPayments,
        payments: Payments,
        rebuild: Callable[[], None],
        is_rebuilding: Callable[[], bool] = lambda: False,
    ) -> None:
        """`rebuild` starts a rebuild."""
        self._participant = participant
        self._payments = payments
        self._rebuild = rebuild
        self._is_rebuilding = is_rebuilding

    async def GetMarks(self, request: pb.GetMarksRequest, context: Any) -> pb.Marks:
        def read() -> tuple[pb.Marks, bool]:
            records = self._participant.records
            found = map(records.get, {*request.pending_ids, *(attempt.order_id for attempt in records.in_doubt())})
            orders = [known_order(record) for record in found if record is not None and record.position]
            captured = all((it := self._payments.get(one)) and it.was_captured for one in request.captured_ids)
            return pb.Marks(orders=orders, finished_below=records.finished_below), captured or self._is_rebuilding()

        marks, is_complete = await self._participant.ask(read)
        if not is_complete:
            self._rebuild()
        return marks
