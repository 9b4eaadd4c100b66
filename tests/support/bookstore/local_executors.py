"""Plays the executors for test orders and the owner's orders, on the local queue and the local database."""

import secrets
from typing import Any

from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bill_steps import StepKind, next_step
from bookstore.shop.rules.changes.money import FinishRefund
from bookstore.shop.rules.orders.copies import ordered_copies
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.shop_record import ShopRecord
from db_node.database_machine import Decide, OrderedCopies, Prepare, Restock
from order_queue import queue_commands
from order_queue.replica import now_ms
from tests.support.bookstore.local_database import LocalDatabase
from tests.support.bookstore.local_queue import ADA, KEY, LocalQueue
from tests.support.order_queue import words
from tests.support.two_phase_commit.builders import attempt
from utils.domain.order import PricedItem
from utils.domain.order_result import OrderResult, OrderState
from utils.storage.sealing import Sealer
from utils.two_phase_commit.messages import Decision, VoteKind

# The orders of `LocalDatabase.reserve` have lower positions.
_POSITION_OFFSET = 1_000


class LocalExecutors:
    """Works during each call, unless the queue's `executors_run` is False."""

    def __init__(self, queue: LocalQueue, database: LocalDatabase) -> None:
        self._queue, self._database, self._call = queue, database, queue.harness.call
        self._ids: dict[str, None] = {}
        queue.harness.call = self._call_and_work  # type: ignore[method-assign,assignment]

    @property
    def records(self) -> list[ShopRecord]:
        return list(filter(None, map(self._queue.harness.machine.record, self._ids)))

    def place_test_order(self, *items: PricedItem) -> str:
        """Enqueues an online order with a simulated payment, and returns its id."""
        order = replace(words.order(1), order_id=secrets.token_hex(16), items=items, accepted_at_ms=now_ms())
        delivery = Sealer([KEY]).seal(ADA.encoded(), order.order_id)
        self._queue.harness.put(order, delivery=delivery)
        self._ids[order.order_id] = None
        self.work()
        return order.order_id

    def work(self) -> None:
        while self._queue.executors_run and any(map(self._step, self.records)):
            pass

    async def _call_and_work(self, name: str, request: Any) -> Any:
        if name in ("EnterOrder", "GetOrder"):
            request.wait_ms = 0
        if name == "EnterOrder":
            await self._call(name, request)
            self._ids[request.order.order_id] = None
        self.work()
        return await self._call(name, request)

    def _step(self, record: ShopRecord) -> bool:
        position = _POSITION_OFFSET + record.position
        order = replace(attempt(), order_id=record.order_id)
        if record.state is OrderState.PENDING:
            (vote,) = self._database.apply(Prepare((OrderedCopies(order, position, dict(ordered_copies(record))),), 0))
            if vote.kind is VoteKind.BUSY:
                return False
            approved = vote.kind is VoteKind.COMMIT
            self._database.apply(Decide((Decision(order, commit=approved, position=0),)))
            result = OrderResult(record.order_id, 1, approved, "CODE" * approved, vote.reasons)
            self._queue.harness.commit(queue_commands.CompleteOrders((result,), now_ms()))
            return True
        if record.refund and not record.refund.refund_code:
            if record.refund.restock:
                self._database.apply(Restock(order.order_id, position, dict(ordered_copies(record))))
            self._queue.harness.commit(commands.ChangeOrder(record.order_id, FinishRefund("REFUND"), now_ms()))
            return True
        if not record.bill or not (step := next_step(record.bill)):
            return False
        event: events.BillEvent = events.RefundReported(RefundState.OWED, step.refund_id)
        if step.kind is StepKind.CLOSE:
            event = events.Expired("")
        if step.kind is StepKind.RESTOCK:
            refund = record.bill.find_refund(step.refund_id)
            copies = refund.copies if refund else dict(ordered_copies(record))
            self._database.apply(Restock(order.order_id, position, copies, refund_id=step.refund_id))
            event = events.Restocked(step.refund_id)
        self._queue.harness.commit(words.on_bill(record.order_id, event, now_ms()))
        return True
