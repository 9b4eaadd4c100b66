"""In-process doubles for an executor's dependencies: the real queue, and participants with real cores."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.changes.money import RefundAll
from order_queue import validation
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue
from utils.domain.order import PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder, Reason
from utils.domain.order_result import OrderResult, OrderState
from utils.rpc.errors import FailedPrecondition, InvalidArgument, Unavailable
from utils.two_phase_commit.messages import (
    Acknowledgement,
    Attempt,
    Compensated,
    Compensation,
    Decision,
    Transaction,
    Vote,
    VoteKind,
)
from utils.two_phase_commit.participant import HoldResult, MemoryRecords, ParticipantCore, Phase
from utils.two_phase_commit.watermark import Watermark

PRICE_CENTS = 1_000

Message = Transaction | Decision
Listener = Callable[[str, Sequence[Message]], Awaitable[None]]


def order_id(number: int) -> str:
    return f"{number:032x}"


def queued_order(number: int, quantity: int = 1, title: str = "Book A") -> QueuedOrder:
    return QueuedOrder(
        order_id=order_id(number),
        items=(PricedItem(title, quantity, PRICE_CENTS),),
        shipping_cents=0,
        amount_cents=PRICE_CENTS * quantity,
        instrument=PaymentInstrument(PaymentMethod.CARD, "visa", "1111"),
    )


class Inventory:
    """A resource manager for the database, which reserves, sells and releases copies."""

    def __init__(self, stock: dict[str, int]) -> None:
        self.stock = stock
        self.reserved: dict[str, dict[str, int]] = {}
        self.sold: dict[str, dict[str, int]] = {}
        self.restocked: set[str] = set()

    def hold(self, attempt: Attempt, work: Transaction) -> HoldResult:
        wanted = {item.book_key: item.quantity for item in work.items}
        for title, quantity in wanted.items():
            held = sum(copies.get(title, 0) for copies in self.reserved.values())
            if quantity > self.stock.get(title, 0):
                return HoldResult(VoteKind.ABORT, (Reason("out_of_stock", f"{title} is sold out."),))
            if quantity > self.stock[title] - held:
                return HoldResult(VoteKind.BUSY)
        self.reserved[attempt.order_id] = wanted
        return HoldResult(VoteKind.COMMIT)

    def commit(self, attempt: Attempt, work: Transaction) -> str:
        wanted = self.reserved.pop(attempt.order_id)
        for title, quantity in wanted.items():
            self.stock[title] -= quantity
        assert attempt.order_id not in self.sold
        self.sold[attempt.order_id] = wanted
        return ""

    def release(self, attempt: Attempt, work: Transaction) -> None:
        del self.reserved[attempt.order_id]

    def compensate(self, order_id: str) -> Compensated:
        if order_id not in self.sold:
            raise FailedPrecondition("nothing was sold")
        if order_id not in self.restocked:
            self.restocked.add(order_id)
            for title, quantity in self.sold[order_id].items():
                self.stock[title] += quantity
        return Compensated()


class Ledger:
    """A resource manager for payment, which authorises, captures and voids amounts, and declines chosen orders."""

    def __init__(self, declined: frozenset[str] = frozenset()) -> None:
        self.declined = declined
        self.held: dict[str, int] = {}
        self.captured: dict[str, int] = {}
        self.refunded: set[str] = set()

    def hold(self, attempt: Attempt, work: Transaction) -> HoldResult:
        if attempt.order_id in self.declined:
            return HoldResult(VoteKind.ABORT, (Reason("payment_declined", "The card was declined."),))
        self.held[attempt.order_id] = work.amount_cents
        return HoldResult(VoteKind.COMMIT)

    def commit(self, attempt: Attempt, work: Transaction) -> str:
        assert attempt.order_id not in self.captured
        self.captured[attempt.order_id] = self.held.pop(attempt.order_id)
        return f"CODE-{attempt.order_id[-4:]}"

    def release(self, attempt: Attempt, work: Transaction) -> None:
        del self.held[attempt.order_id]

    def compensate(self, order_id: str) -> Compensated:
        if order_id not in self.captured:
            raise FailedPrecondition("nothing was captured")
        self.refunded.add(order_id)
        return Compensated(f"REF-{order_id[-4:]}")


class ParticipantDouble:
    """A real participant core with in-memory records, which survive simulated outages and listener errors."""

    def __init__(self, resource_manager: Inventory | Ledger) -> None:
        self.resource_manager = resource_manager
        self.memory = MemoryRecords[Transaction]({}, Watermark())
        self.core = ParticipantCore(resource_manager, self.memory, host=type(resource_manager).__name__)
        self.is_down = False
        self.calls = 0
        self.received: list[Message] = []
        # `on_arrival` runs before a call is processed, and `on_response` before its response is returned. Both hooks
        # get the method name and the call's messages.
        self.on_arrival: Listener | None = None
        self.on_response: Listener | None = None
        # These hooks run before and after a compensation is processed, and get the order id.
        self.on_compensation: Callable[[str], Awaitable[None]] | None = None
        self.on_compensated: Callable[[str], Awaitable[None]] | None = None
        self.poison: frozenset[str] = frozenset()

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> list[Vote]:
        await self._arrive("prepare", transactions)
        self.memory.finish(finished)
        if self.poison & {transaction.attempt.order_id for transaction in transactions}:
            raise InvalidArgument("one of these cannot be understood")
        votes = [
            self.core.prepare(transaction.attempt, transaction.position, transaction, transaction.clock)
            for transaction in transactions
        ]
        await self._answer("prepare", transactions)
        return votes

    async def decide(self, decisions: Sequence[Decision]) -> list[Acknowledgement]:
        await self._arrive("decide", decisions)
        acknowledgements = [self.core.decide(decision) for decision in decisions]
        await self._answer("decide", decisions)
        return acknowledgements

    async def compensate(self, compensation: Compensation) -> Compensated:
        await asyncio.sleep(0.001)
        if self.on_compensation is not None:
            await self.on_compensation(compensation.order_id)
        if self.is_down:
            raise Unavailable("the database is down")
        compensated = self.resource_manager.compensate(compensation.order_id)
        if self.on_compensated is not None:
            await self.on_compensated(compensation.order_id)
        return compensated

    def phases(self) -> dict[str, Phase]:
        return {order_id: record.phase for order_id, record in self.memory.by_order_id.items()}

    async def _arrive(self, method: str, messages: Sequence[Message]) -> None:
        self.calls += 1
        await asyncio.sleep(0.001)
        if self.on_arrival is not None:
            await self.on_arrival(method, messages)
        if self.is_down:
            raise Unavailable("the database is down")
        self.received += messages

    async def _answer(self, method: str, messages: Sequence[Message]) -> None:
        if self.on_response is not None:
            await self.on_response(method, messages)
        if self.is_down:
            raise Unavailable("went down before it responded")


class ObservedQueue(MemoryQueue):
    """The real queue, with a record of what the executors asked and reported, and with faults."""

    def __init__(self) -> None:
        super().__init__()
        # The first result that was reported for each order.
        self.results: dict[str, OrderResult] = {}
        # Results and refund codes that contradict the queue's record.
        self.conflicts: list[OrderResult | str] = []
        self.polls: list[frozenset[str]] = []
        self.handed_out: list[str] = []
        self.is_down = False
        self.loses_claims = False
        self.on_complete: Callable[[Sequence[OrderResult]], Awaitable[None]] | None = None

    @property
    def is_done(self) -> bool:
        return self.machine.queue.pending_count == 0

    @property
    def highest_epoch(self) -> int:
        return self.claims.epoch

    @property
    def refunds(self) -> dict[str, str | None]:
        """The refund code by order id, or None while the refund is pending."""
        return {one.order_id: one.refund.refund_code or None for one in self.records.values() if one.refund}

    def request_refund(self, order_id: str, *, restock: bool = True) -> None:
        requested = self.commit(words.change(order_id, RefundAll("Lost.", restock), 1, "ada", bounds=self.bounds))
        assert isinstance(requested, commands.Changed), requested

    async def call(self, method: str, request: Any, timeout_s: float = 30.0) -> Any:
        results = validation.results(request.results) if method == "Complete" else ()
        if results and self.on_complete is not None:
            await self.on_complete(results)
        await asyncio.sleep(0.001)
        if self.is_down:
            raise Unavailable("the queue is down")
        if method == "Dequeue":
            self.polls.append(frozenset(request.held_order_ids))
            if self.loses_claims:
                del request.held_order_ids[:]
        response = await super().call(method, request, timeout_s)
        if method == "Dequeue":
            self.handed_out += [claimed.order.order_id for claimed in response.orders]
        if method == "CompleteRefund" and self.refunds.get(request.order_id) != request.refund_code:
            self.conflicts.append(request.refund_code)
        for result in results:
            self.results.setdefault(result.order_id, result)
            if (record := self.machine.record(result.order_id)) is None or not result.agrees_with(record):
                self.conflicts.append(result)
        return response


class World:
    """Holds the queue and the participants, and can check that they agree."""

    def __init__(self, stock: dict[str, int] | None = None, declined: Sequence[int] = ()) -> None:
        self.initial_stock = dict(stock or {"Book A": 1_000})
        self.inventory = Inventory(dict(self.initial_stock))
        self.ledger = Ledger(frozenset(order_id(number) for number in declined))
        self.database = ParticipantDouble(self.inventory)
        self.payment = ParticipantDouble(self.ledger)
        self.queue = ObservedQueue()

    def assert_consistent(self) -> None:
        """Checks that all orders have completed, and that the queue and all participants agree on their outcomes."""
        assert self.queue.is_done
        assert self.queue.conflicts == []
        assert self.inventory.reserved == {}
        assert self.ledger.held == {}
        records = self.queue.records
        approved = {order_id for order_id, record in records.items() if record.state is OrderState.APPROVED}
        assert self.inventory.sold.keys() == approved
        assert self.ledger.captured == {order_id: records[order_id].order.amount_cents for order_id in approved}
        assert self.ledger.refunded == {order_id for order_id, code in self.queue.refunds.items() if code is not None}
        assert self.inventory.restocked == {one for one in self.ledger.refunded if records[one].refund.restock}
        for title, initial in self.initial_stock.items():
            gone = self.inventory.sold.keys() - self.inventory.restocked
            sold = sum(self.inventory.sold[order_id].get(title, 0) for order_id in gone)
            assert self.inventory.stock[title] == initial - sold
            assert self.inventory.stock[title] >= 0
        for result in self.queue.results.values():
            assert bool(result.confirmation_code) is result.approved
            assert bool(result.reasons) is not result.approved
