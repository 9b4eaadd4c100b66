"""Small wrong changes to what takes an approved order back. See tests/simulation/mutation.py."""

from typing import Any

import msgspec
import pytest

from db_node.database_machine import DatabaseMachine, Restock
from order_executor.ports import UnfinishedRefund
from order_executor.refunds import Refunds
from order_queue import queue_machine, record_store
from order_queue.commands import Change, Forgot, RequestRefund
from order_queue.queue_machine import QueueMachine
from order_queue.refund_servicer import RefundServicer
from payment.payments import Payment, Payments, PaymentState
from tests.simulation.mutation import mutant
from utils.domain.order_record import OrderRecord, OrderState
from utils.pb.refund_pb2 import RequestRefundRequest
from utils.rpc.errors import Unavailable

_QUEUE = "tests/unit/order_queue/test_refunds.py::test_"
_RECORDS = "tests/integration/order_queue/test_record_store.py::test_"
_DATABASE = "tests/unit/db_node/test_database_machine.py::test_"
_PAYMENT = "tests/unit/payment/test_payments.py::test_"
_EXECUTOR = "tests/unit/order_executor/test_refunds.py::test_"


# Payment


@mutant(killer=f"{_PAYMENT}what_was_captured_is_refunded_once_and_then_always_answered_alike")
def refunds_each_time_it_is_asked(patch: pytest.MonkeyPatch) -> None:
    """A repeated request gives the money back twice."""
    get = Payments.get

    def forgetful(self: Payments, order_id: str) -> Payment | None:
        payment = get(self, order_id)
        if payment is not None and payment.state is PaymentState.REFUNDED:
            return msgspec.structs.replace(payment, state=PaymentState.CAPTURED)
        return payment

    patch.setattr(Payments, "get", forgetful)


@mutant(killer=f"{_PAYMENT}what_was_not_captured_is_not_refunded")
def refunds_what_is_only_held(patch: pytest.MonkeyPatch) -> None:
    """Money is given back that was never taken."""
    patch.setattr(Payment, "was_captured", property(lambda self: self.state is not PaymentState.DECLINED))


# The database


@mutant(killer=f"{_DATABASE}the_copies_of_a_committed_order_return_once")
def restocks_each_time_it_is_asked(patch: pytest.MonkeyPatch) -> None:
    """A repeated request puts copies on the shelf that nobody has: oversold."""
    restock = DatabaseMachine._restock

    def again(self: DatabaseMachine, command: Restock) -> Any:
        self._restocked.discard(command.order_id)
        return restock(self, command)

    patch.setattr(DatabaseMachine, "_restock", again)


@mutant(killer=f"{_DATABASE}the_copies_of_a_committed_order_return_once")
def a_snapshot_forgets_what_was_restocked(patch: pytest.MonkeyPatch) -> None:
    """A node that was restored restocks again, and the others do not."""
    restore = DatabaseMachine.restore

    def forgetful(self: DatabaseMachine, snapshot: bytes) -> None:
        restore(self, snapshot)
        self._restocked = type(self._restocked)()

    patch.setattr(DatabaseMachine, "restore", forgetful)


@mutant(killer=f"{_DATABASE}nothing_returns_of_an_order_that_took_nothing")
def restocks_what_was_never_sold(patch: pytest.MonkeyPatch) -> None:
    """An order that was rejected adds to the shelf."""
    patch.setattr(DatabaseMachine, "_is_committed", lambda self, order_id, position: True)


# The executors


@mutant(killer=f"{_EXECUTOR}what_was_never_captured_is_an_alarm_and_holds_no_other_refund_up")
def restocks_before_it_refunds(patch: pytest.MonkeyPatch) -> None:
    """Where there is nothing to refund, copies return to the shelf all the same."""
    carry_out = Refunds._carry_out

    async def hasty(self: Refunds, refund: UnfinishedRefund) -> None:
        await self._participants["database"].compensate(refund.compensation)
        await carry_out(self, refund)

    patch.setattr(Refunds, "_carry_out", hasty)


@mutant(killer=f"{_EXECUTOR}payment_refunds_and_the_copies_are_back_unless_they_are_lost")
def completes_before_anything_is_done(patch: pytest.MonkeyPatch) -> None:
    """The leader dies, and nobody hears of the refund any more."""
    carry_out = Refunds._carry_out

    async def hasty(self: Refunds, refund: UnfinishedRefund) -> None:
        order_id = refund.compensation.order_id
        await self._queue.complete_refund(order_id, f"REF-{order_id[-4:]}", ())
        await carry_out(self, refund)

    patch.setattr(Refunds, "_carry_out", hasty)


# The queue


@mutant(killer=f"{_QUEUE}what_cannot_be_refunded_says_why_and_changes_nothing")
def refunds_a_rejected_order(patch: pytest.MonkeyPatch) -> None:
    """Whatever has ended can be refunded."""
    changed = queue_machine._changed

    def lenient(record: OrderRecord, command: Change, index: int) -> OrderRecord | None:
        if isinstance(command, RequestRefund) and record.state is OrderState.REJECTED:
            record = msgspec.structs.replace(record, state=OrderState.APPROVED)
        return changed(record, command, index)

    patch.setattr(queue_machine, "_changed", lenient)


@mutant(killer=f"{_QUEUE}a_repeated_request_is_answered_with_the_first")
def tells_of_a_refund_that_may_not_be_kept(patch: pytest.MonkeyPatch) -> None:
    """The operator believes in a refund, and its leader dies before the log has it."""
    requested = RefundServicer._requested

    async def eager(self: RefundServicer, request: RequestRefundRequest, context: Any) -> OrderRecord:
        try:
            return await requested(self, request, context)
        except Unavailable:
            record = self._machine.record(request.order_id)
            assert record is not None
            return record

    patch.setattr(RefundServicer, "_requested", eager)


@mutant(killer=f"{_QUEUE}a_restored_machine_knows_its_refunds")
def a_new_leader_knows_of_no_refund(patch: pytest.MonkeyPatch) -> None:
    """A refund that was requested before the snapshot is never carried out."""
    restore = QueueMachine.restore

    def forgetful(self: QueueMachine, snapshot: bytes) -> None:
        restore(self, snapshot)
        self._unfinished_refunds = {}

    patch.setattr(QueueMachine, "restore", forgetful)


@mutant(killer=f"{_QUEUE}a_refund_is_forgotten_only_when_postgresql_has_its_end")
def forgets_a_refund_before_its_end(patch: pytest.MonkeyPatch) -> None:
    """The order is old enough to be forgotten, and its refund goes with it."""
    forget = QueueMachine._forget

    def forgetful(self: QueueMachine, up_to_index: int, orders_max: int) -> Forgot:
        self._unfinished_refunds = {}
        return forget(self, up_to_index, orders_max)

    patch.setattr(QueueMachine, "_forget", forgetful)


@mutant(killer=f"{_RECORDS}a_refund_is_written_over_what_was_there_and_nothing_older_over_it")
def a_late_leader_writes_over_what_is_newer(patch: pytest.MonkeyPatch) -> None:
    """PostgreSQL says of a refunded order that its refund is still to come."""
    newer = " AND order_records.changed_index < EXCLUDED.changed_index"
    insert = record_store._INSERT.as_string()
    assert newer in insert
    patch.setattr(record_store, "_INSERT", insert.replace(newer, ""))
