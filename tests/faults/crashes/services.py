"""The real state machines (queue, database, payment service and decision log), with labelled crash points.

When a state machine crashes, it sends no response and recovers from its snapshot or journal. When an executor crashes,
it receives no more responses, and a new leader takes over with a higher epoch.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from bookstore.shop.extensions.order_executor.refund_queue import UnfinishedRefund
from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.changes.money import FinishRefund, RefundAll
from bookstore.shop.rules.record.shop_record import ShopRecord
from db_node.database_machine import (
    DatabaseMachine,
    Decide,
    OrderedCopies,
    Prepare,
    Restock,
    Seed,
    encode as encode_database,
)
from lab.faults.in_process import Point
from order_executor.ports import Claimed, ClaimedOrder, LeaderStatus
from order_queue import queue_commands
from payment.simulated_gateway import SimulatedGateway
from tests.support.order_queue import words
from tests.support.payment.resource_manager import PaymentCore
from utils.clocks.history import EventHistory
from utils.db_client.keys import stock_key
from utils.domain.order import QueuedOrder
from utils.domain.order_result import OrderResult
from utils.rpc.errors import Unavailable
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog, encode as encode_log
from utils.two_phase_commit.messages import Acknowledgement, Compensated, Compensation, Decision, Transaction, Vote
from utils.two_phase_commit.watermark import Watermark

# This gateway authorises every card payment and declines every bank transfer.
GATEWAY = SimulatedGateway("sweep", 1.0, 0.0)
_BOUNDS = queue_commands.Bounds(pending_max=100, unrecorded_max=100)
_LINK_S = 0.001


class Trap:
    """Triggers one crash at each of the given crash points, in sequence."""

    def __init__(self, points: Sequence[Point]) -> None:
        self.left = list(points)
        self.sprung = asyncio.Event()
        self.executor_died = asyncio.Event()

    def springs(self, service: str, call: str, moment: str) -> Point | None:
        if self.left and self.left[0][:3] == (service, call, moment):
            self.sprung.set()
            return self.left.pop(0)
        return None


class Service:
    """Executes one call at a time, as the real services do."""

    name: str
    # The error that a caller sees when this service crashes.
    crash: Exception = Unavailable("it crashed")

    def __init__(self, trap: Trap) -> None:
        self._trap = trap

    def restart(self) -> None:
        """Recovers from the durable state."""
        raise NotImplementedError

    async def call(self, name: str, carry_out: Callable[[], Any]) -> Any:
        await asyncio.sleep(_LINK_S)
        await self._pass(name, "before")
        answer = carry_out()
        await self._pass(name, "after")
        await asyncio.sleep(_LINK_S)
        return answer

    async def _pass(self, name: str, moment: str) -> None:
        if (point := self._trap.springs(self.name, name, moment)) is None:
            return
        if point.victim == "service":
            self.restart()
            raise self.crash
        self._trap.executor_died.set()
        # A crashed executor never resumes; its tasks are cancelled while they wait here.
        await asyncio.Event().wait()


class Queue(Service):
    """Implements order_executor.ports.OrderQueue with the queue's real state machine.

    Each poll replaces the set of orders that the executor has claimed.
    """

    name = "queue"

    def __init__(self, trap: Trap) -> None:
        super().__init__(trap)
        self.machine = ShopMachine()
        self.conflicts = 0
        self._index = 0
        self._arrived = asyncio.Event()
        self._requested = asyncio.Event()

    def restart(self) -> None:
        machine = ShopMachine()
        machine.restore(self.machine.snapshot())
        self.machine = machine

    def put(self, order: QueuedOrder) -> None:
        self._apply(queue_commands.Enqueue(order, b"\0" * 32, _BOUNDS))
        self._arrived.set()

    async def dequeue(self, epoch: int, held_order_ids: Sequence[str], max_orders: int, wait_s: float) -> Claimed:
        held = set(held_order_ids)
        if not self.machine.queue.first_pending(1, excluding=held):
            self._arrived.clear()
            try:
                async with asyncio.timeout(wait_s):
                    await self._arrived.wait()
            except TimeoutError:
                return Claimed()

        def hand_out() -> Claimed:
            records = self.machine.queue.first_pending(max_orders, excluding=held)
            orders = [ClaimedOrder(record.order, record.position) for record in records if record.order is not None]
            return Claimed(orders, self.machine.queue.completed(self._index + 1, held_order_ids))

        claimed: Claimed = await self.call("dequeue", hand_out)
        return claimed

    async def complete(self, results: Sequence[OrderResult]) -> Sequence[None]:
        def end() -> list[None]:
            self.conflicts += len(self._apply(queue_commands.CompleteOrders(tuple(results))).alarms)
            return [None] * len(results)

        done: list[None] = await self.call("complete", end)
        return done

    def request_refund(self, order_id: str, *, restock: bool) -> None:
        requested = self._apply(
            words.change(order_id, RefundAll("The parcel was lost.", restock), 1, "ada", bounds=_BOUNDS)
        )
        assert isinstance(requested, commands.Changed), requested
        self._requested.set()

    async def poll_refunds(
        self, held_order_ids: Sequence[str], max_refunds: int, wait_s: float
    ) -> Sequence[UnfinishedRefund]:
        held = set(held_order_ids)
        if not self.machine.unfinished_refunds(1, excluding=held):
            self._requested.clear()
            try:
                async with asyncio.timeout(wait_s):
                    await self._requested.wait()
            except TimeoutError:
                return ()
        refunds: Sequence[UnfinishedRefund] = await self.call(
            "poll_refunds",
            lambda: [_refund(record) for record in self.machine.unfinished_refunds(max_refunds, excluding=held)],
        )
        return refunds

    async def complete_refund(self, order_id: str, refund_code: str, history: EventHistory) -> None:
        def end() -> None:
            result = self._apply(commands.ChangeOrder(order_id, FinishRefund(refund_code)))
            self.conflicts += isinstance(result, commands.ChangeRefused)

        await self.call("complete_refund", end)

    def _apply(self, command: commands.Command) -> Any:
        self._index += 1
        return self.machine.apply(self._index, log_format.encode(command))


class Database(Service):
    """A Participant that is backed by the database's real state machine."""

    name = "database"

    def __init__(self, trap: Trap, stock: dict[str, int]) -> None:
        super().__init__(trap)
        self.machine = DatabaseMachine()
        self._index = 0
        self._apply(Seed({stock_key(title): copies for title, copies in stock.items()}))

    def restart(self) -> None:
        machine = DatabaseMachine()
        machine.restore(self.machine.snapshot())
        self.machine = machine

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        orders = []
        for one in transactions:
            quantities: Counter[str] = Counter()
            for item in one.items:
                quantities[item.book_key] += item.quantity
            orders.append(OrderedCopies(one.attempt, one.position, dict(quantities)))
        votes: Sequence[Vote] = await self.call("prepare", lambda: self._apply(Prepare(tuple(orders), finished.stored)))
        return votes

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        done: Sequence[Acknowledgement] = await self.call("decide", lambda: self._apply(Decide(tuple(decisions))))
        return done

    async def compensate(self, compensation: Compensation) -> Compensated:
        quantities: Counter[str] = Counter()
        for item in compensation.items:
            quantities[item.book_key] += item.quantity
        command = Restock(compensation.order_id, compensation.position, dict(quantities))
        history = await self.call("compensate", lambda: self._apply(command))
        assert isinstance(history, tuple), history
        return Compensated(history=history)

    def _apply(self, command: Any) -> Any:
        self._index += 1
        return self.machine.apply(self._index, encode_database(command))


class Payment(Service):
    """A Participant that is backed by the payment service's real resource manager. Its tables survive a crash."""

    name = "payment"

    def __init__(self, trap: Trap) -> None:
        super().__init__(trap)
        self.core = PaymentCore(GATEWAY)

    def restart(self) -> None:
        """Does nothing, because all state is in the tables."""

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        def vote() -> list[Vote]:
            self.core.records.finish(finished)
            return [self.core.prepare(transaction) for transaction in transactions]

        votes: list[Vote] = await self.call("prepare", vote)
        return votes

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        done: list[Acknowledgement] = await self.call(
            "decide", lambda: [self.core.decide(decision) for decision in decisions]
        )
        return done

    async def compensate(self, compensation: Compensation) -> Compensated:
        refunded: Compensated = await self.call("compensate", lambda: self.core.compensate(compensation))
        return refunded


class Log(Service):
    """An order_executor.ports.Election that uses the real decision log. The test chooses the leader."""

    name = "log"
    crash = Unavailable("the node that led crashed")

    def __init__(self, trap: Trap) -> None:
        super().__init__(trap)
        self.decisions = DecisionLog()
        self.epoch = 1
        self._index = 0

    @property
    def status(self) -> LeaderStatus:
        return LeaderStatus("order_executor_1", self.epoch, "order_executor_1", None, True)

    def changed(self) -> Coroutine[Any, Any, Any]:
        """Waits forever, because leadership never changes while an executor is alive in this test."""
        return asyncio.Event().wait()

    def restart(self) -> None:
        # Restore in place, because the executor keeps a reference to this object.
        self.decisions.restore(self.decisions.snapshot())

    async def record(self, told: Sequence[Command], *, epoch: int) -> Sequence[OrderDecision | None]:
        def apply() -> list[OrderDecision | None]:
            if epoch != self.epoch:
                raise self.status.not_leader()
            self._index += 1
            return self.decisions.apply(self._index, encode_log(told))

        results: list[OrderDecision | None] = await self.call("record", apply)
        return results

    async def hand_over(self) -> None:
        raise self.status.not_leader()


def _refund(record: ShopRecord) -> UnfinishedRefund:
    assert record.order is not None
    assert record.refund is not None
    order = record.order
    compensation = Compensation(record.order_id, record.position, order.items, order.amount_cents)
    return UnfinishedRefund(compensation, record.refund.restock)
