"""Plays the executors for the owner's orders, which change both the local queue and the local database."""

from typing import Any

from db_node.database_machine import Decide, OrderedCopies, Prepare, Restock
from order_queue.replica import now_ms
from order_queue.shop import commands
from shop_rules.billing import bill_events as events
from shop_rules.billing.bill_steps import StepKind, next_step
from shop_rules.orders.copies import ordered_copies
from shop_rules.record.bill import RefundState
from shop_rules.record.order_record import OrderRecord
from tests.support.bookstore.local_database import LocalDatabase
from tests.support.bookstore.local_queue import LocalQueue
from tests.support.order_queue import words
from tests.support.two_phase_commit.builders import attempt
from utils.domain.order_result import OrderResult, OrderState
from utils.two_phase_commit.messages import Decision, VoteKind

# The orders of `LocalDatabase.reserve` have lower positions.
_POSITION_OFFSET = 1_000


class LocalExecutors:
    """Works during each call about an entered order, unless the queue's `executors_run` is False."""

    def __init__(self, queue: LocalQueue, database: LocalDatabase) -> None:
        self._queue, self._database, self._call = queue, database, queue.harness.call
        self._ids: dict[str, None] = {}
        queue.harness.call = self._call_and_work  # type: ignore[method-assign,assignment]

    @property
    def records(self) -> list[OrderRecord]:
        return list(filter(None, map(self._queue.harness.machine.record, self._ids)))

    async def _call_and_work(self, name: str, request: Any) -> Any:
        if name in ("EnterOrder", "GetOrder"):
            request.wait_ms = 0
        if name == "EnterOrder":
            await self._call(name, request)
            self._ids[request.order.order_id] = None
        while self._queue.executors_run and any(map(self._step, self.records)):
            pass
        return await self._call(name, request)

    def _step(self, record: OrderRecord) -> bool:
        position = _POSITION_OFFSET + record.position
        order = attempt(order=position)
        if record.state is OrderState.PENDING:
            (vote,) = self._database.apply(Prepare((OrderedCopies(order, position, dict(ordered_copies(record))),), 0))
            if vote.kind is VoteKind.BUSY:
                return False
            approved = vote.kind is VoteKind.COMMIT
            self._database.apply(Decide((Decision(order, commit=approved, position=0),)))
            result = OrderResult(record.order_id, 1, approved, "CODE" * approved, vote.reasons)
            self._queue.harness.commit(commands.CompleteOrders((result,), now_ms()))
            return True
        if not record.bill or not (step := next_step(record.bill)):
            return False
        event: events.BillEvent = events.RefundReported(RefundState.OWED, step.refund_id)
        if step.kind is StepKind.RESTOCK:
            (refund,) = (it for it in record.bill.refunds if it.refund_id == step.refund_id)
            self._database.apply(Restock(order.order_id, position, refund.copies, refund_id=step.refund_id))
            event = events.Restocked(step.refund_id)
        self._queue.harness.commit(words.on_bill(record.order_id, event, now_ms()))
        return True
