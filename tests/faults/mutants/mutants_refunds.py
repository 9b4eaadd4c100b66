"""Mutants of the refund code. Each docstring describes the resulting failure. See simulation/mutation.py."""

from typing import Any

import msgspec
import pytest

from bookstore.shop.extensions.order_executor.refund_queue import UnfinishedRefund
from bookstore.shop.extensions.order_executor.refunds import Refunds
from bookstore.shop.extensions.order_queue.change_servicer import OrderChanger
from bookstore.shop.extensions.order_queue.commands import Changed
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from bookstore.shop.rules.changes.change import Cause
from bookstore.shop.rules.changes.money import RefundAll
from bookstore.shop.rules.record.shop_record import ShopRecord
from db_node.database_machine import DatabaseMachine, Restock
from order_queue.queue_commands import Evicted
from payment.payments import CardPayment, CardPaymentState, Payments
from tests.faults.simulation.mutation import mutant
from utils.domain.order_result import OrderState
from utils.rpc.errors import Unavailable

_QUEUE = "tests/unit/shop/extensions/order_queue/test_refunds.py::test_"
_RECORDS = "tests/integration/order_queue/test_record_store.py::test_"
_DATABASE = "tests/unit/db_node/test_database_machine.py::test_"
_PAYMENT = "tests/unit/payment/test_payments.py::test_"
_EXECUTOR = "tests/unit/shop/extensions/order_executor/test_refunds.py::test_"


# Mutants of the payment service


@mutant(killer=f"{_PAYMENT}refunding_a_captured_payment_is_idempotent")
def refunds_each_time_it_is_asked(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a retried request refunds the payment twice."""
    get = Payments.get

    def forgetful(self: Payments, order_id: str) -> CardPayment | None:
        payment = get(self, order_id)
        if payment is not None and payment.state is CardPaymentState.REFUNDED:
            return msgspec.structs.replace(payment, state=CardPaymentState.CAPTURED)
        return payment

    patch.setattr(Payments, "get", forgetful)


@mutant(killer=f"{_PAYMENT}an_uncaptured_payment_is_not_refunded")
def refunds_an_uncaptured_payment(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a payment that was never captured is refunded."""
    patch.setattr(CardPayment, "was_captured", property(lambda self: self.state is not CardPaymentState.DECLINED))


# Mutants of the database


@mutant(killer=f"{_DATABASE}the_copies_of_a_committed_order_return_once")
def restocks_each_time_it_is_asked(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a retried request restocks the same copies twice, so the shop oversells."""
    restock = DatabaseMachine._restock

    def again(self: DatabaseMachine, command: Restock) -> Any:
        self._restocked.discard(command.order_id)
        return restock(self, command)

    patch.setattr(DatabaseMachine, "_restock", again)


@mutant(killer=f"{_DATABASE}the_copies_of_a_committed_order_return_once")
def a_snapshot_loses_the_restocked_orders(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node restored from a snapshot restocks an order a second time, and diverges from the other nodes."""
    restore = DatabaseMachine.restore

    def forgetful(self: DatabaseMachine, snapshot: bytes) -> None:
        restore(self, snapshot)
        self._restocked = type(self._restocked)()

    patch.setattr(DatabaseMachine, "restore", forgetful)


@mutant(killer=f"{_DATABASE}an_uncommitted_order_is_not_restocked")
def restocks_what_was_never_sold(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the copies of a rejected order are added to the inventory."""
    patch.setattr(DatabaseMachine, "is_committed", lambda self, order_id, position: True)


# Mutants of the executors


@mutant(killer=f"{_EXECUTOR}refunding_an_uncaptured_payment_raises_an_alarm_and_blocks_no_other_refund")
def restocks_before_it_refunds(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the copies are restocked even when there is no payment to refund."""
    carry_out = Refunds._carry_out

    async def hasty(self: Refunds, refund: UnfinishedRefund) -> None:
        await self._participants["database"].compensate(refund.compensation)
        await carry_out(self, refund)

    patch.setattr(Refunds, "_carry_out", hasty)


@mutant(killer=f"{_EXECUTOR}a_refund_returns_the_payment_and_restocks_if_requested")
def completes_before_anything_is_done(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a refund is marked complete before it is executed, so a leader crash loses the refund."""
    carry_out = Refunds._carry_out

    async def hasty(self: Refunds, refund: UnfinishedRefund) -> None:
        order_id = refund.compensation.order_id
        await self._queue.complete_refund(order_id, f"REF-{order_id[-4:]}", ())
        await carry_out(self, refund)

    patch.setattr(Refunds, "_carry_out", hasty)


# Mutants of the queue


@mutant(killer=f"{_QUEUE}what_cannot_be_refunded_says_why_and_changes_nothing")
def refunds_a_rejected_order(patch: pytest.MonkeyPatch) -> None:
    """Mutant: any completed order can be refunded, even a rejected one."""
    apply = RefundAll.apply

    def lenient(self: RefundAll, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.state is OrderState.REJECTED:
            record = msgspec.structs.replace(record, state=OrderState.APPROVED)
        return apply(self, record, cause)

    patch.setattr(RefundAll, "apply", lenient)


@mutant(killer=f"{_QUEUE}a_repeated_request_is_answered_with_the_first")
def confirms_a_refund_before_it_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the queue confirms a refund before logging it, so a leader crash loses the refund."""
    change = OrderChanger.change

    async def eager(self: OrderChanger, order_id: str, *arguments: Any, **options: Any) -> Changed:
        try:
            return await change(self, order_id, *arguments, **options)
        except Unavailable:
            return Changed(self._machine.record(order_id), is_new=True)

    patch.setattr(OrderChanger, "change", eager)


@mutant(killer=f"{_QUEUE}a_restored_machine_knows_its_refunds")
def a_new_leader_knows_of_no_refund(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a refund that was requested before the snapshot is never carried out."""
    restore = ShopMachine.restore

    def forgetful(self: ShopMachine, snapshot: bytes) -> None:
        restore(self, snapshot)
        self._unfinished_refunds = {}

    patch.setattr(ShopMachine, "restore", forgetful)


@mutant(killer=f"{_QUEUE}a_refunded_order_is_evicted_only_after_postgresql_has_the_completed_refund")
def evicts_a_pending_refund(patch: pytest.MonkeyPatch) -> None:
    """Mutant: evicting an old order also discards its pending refund."""
    forget = ShopMachine._evict

    def forgetful(self: ShopMachine, up_to_index: int, orders_max: int, except_ids: tuple[str, ...] = ()) -> Evicted:
        self._unfinished_refunds = {}
        return forget(self, up_to_index, orders_max, except_ids)

    patch.setattr(ShopMachine, "_evict", forgetful)


@mutant(killer=f"{_RECORDS}a_newer_record_overwrites_a_row_but_an_older_one_does_not")
def a_late_leader_writes_over_what_is_newer(patch: pytest.MonkeyPatch) -> None:
    """Mutant: PostgreSQL shows a completed refund as still pending."""
    newer = " AND order_records.changed_index < EXCLUDED.changed_index"
    insert = SHOP_ROWS.insert
    assert newer in insert
    patch.setattr(SHOP_ROWS, "insert", insert.replace(newer, ""))
