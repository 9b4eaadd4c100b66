"""Crashes the coordinator, database, payment service, queue and log at every crash point and every pair of points.

The real state machines and the real executor run in virtual time. Each case has five orders: two are approved, one is
declined, and two compete for the last copy of a book. One of the five is placed after the first crash. Every approved
order is refunded immediately. The refunds return all books to stock, except for that last copy.
"""

import asyncio
import itertools
from collections.abc import Sequence
from functools import partial

import pytest

from bookstore.shop.extensions.order_executor.refunds import Refunds
from bookstore.shop.rules.record.shop_record import ShopRecord
from db_node.values import KeyEntry
from lab.faults.in_process import POINTS, Point
from order_executor.executor import Executor
from order_executor.leader_epoch import LeaderEpoch
from payment.payments import CardPaymentState
from tests.faults.crashes.services import Database, Log, Payment, Queue, Trap
from tests.faults.simulation.loop import SimulatedLoop
from tests.support.waiting import eventually_async
from utils.db_client.keys import stock_key
from utils.domain.order import PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.domain.order_result import OrderState
from utils.two_phase_commit.io.participant_service import Participant

STOCK = {"Book A": 10, "The Last Copy": 1}
ORDERS = {1: "Book A", 2: "Book A", 3: "The Last Copy", 4: "The Last Copy", 5: "Book A"}
DECLINED = 2
LATE = 5
# This is the only title that a refund does not return to stock.
LOST = "The Last Copy"
PRICE_CENTS = 1_250
VIRTUAL_S_MAX = 600
PAIRS = tuple(itertools.product(POINTS, repeat=2))
# The cases are split across this many tests, so that each test finishes well within its timeout.
PARTS = 11


def order_id(number: int) -> str:
    return f"{number:016x}" * 2


def queued_order(number: int) -> QueuedOrder:
    method = PaymentMethod.BANK_TRANSFER if number == DECLINED else PaymentMethod.CARD
    return QueuedOrder(
        order_id=order_id(number),
        items=(PricedItem(ORDERS[number], 1, PRICE_CENTS),),
        shipping_cents=0,
        amount_cents=PRICE_CENTS,
        instrument=PaymentInstrument(method, "", ""),
    )


class System:
    def __init__(self, points: Sequence[Point]) -> None:
        self.trap = Trap(points)
        self.queue = Queue(self.trap)
        self.database = Database(self.trap, STOCK)
        self.payment = Payment(self.trap)
        self.log = Log(self.trap)
        self.refunds_requested = False
        for number in ORDERS:
            if number != LATE:
                self.queue.put(queued_order(number))

    async def run(self) -> None:
        """Runs until all orders and refunds are complete, replacing each executor that crashes."""
        late = asyncio.create_task(self._order_late())
        operator = asyncio.create_task(self._refund_all())
        while not self._is_done:
            executor = asyncio.create_task(self._executor().run())
            died = asyncio.create_task(self.trap.executor_died.wait())
            done = asyncio.create_task(eventually_async(lambda: self._is_done, "all orders complete", VIRTUAL_S_MAX))
            await asyncio.wait((executor, died, done), return_when=asyncio.FIRST_COMPLETED)
            assert not executor.done(), executor.exception()
            for task in (executor, died, done):
                task.cancel()
            await asyncio.wait((executor, died, done))
            self.trap.executor_died.clear()
            self.log.epoch += 1
        await asyncio.gather(late, operator)

    def _executor(self) -> Executor:
        participants: dict[str, Participant] = {"database": self.database, "payment": self.payment}
        new_epoch = partial(
            LeaderEpoch,
            election=self.log,
            queue=self.queue,
            participants=participants,
            in_flight_max=8,
            background=[Refunds(self.queue, participants)],
        )
        return Executor(self.log, new_epoch)

    async def _order_late(self) -> None:
        await self.trap.sprung.wait()
        self.queue.put(queued_order(LATE))

    async def _refund_all(self) -> None:
        """Refunds each order as soon as the queue reports that the order is approved."""
        for number in sorted(ORDERS):
            while not (record := self._record(number)).ended_index:  # noqa: ASYNC110 - the state machine has no event to await
                await asyncio.sleep(0.001)
            if record.state is OrderState.APPROVED:
                self.queue.request_refund(order_id(number), restock=ORDERS[number] != LOST)
        self.refunds_requested = True

    def _record(self, number: int) -> ShopRecord:
        """Returns the order's record. The LATE order may not be enqueued yet, and then gets a pending placeholder."""
        record = self.queue.machine.record(order_id(number))
        return record or ShopRecord(order_id(number), OrderState.PENDING, 0, b"")

    @property
    def _is_done(self) -> bool:
        has_ended = self.log.decisions.finished_count == len(ORDERS) and self.queue.machine.queue.pending_count == 0
        return has_ended and self.refunds_requested and not self.queue.machine.unfinished_refunds(1)

    def check(self) -> None:
        """Checks that all services agree on one outcome per order, and that each refund happened once."""
        assert self.trap.left == [], f"{self.trap.left} was never reached"
        assert self.queue.conflicts == 0
        approved = set()
        for number in ORDERS:
            record = self._record(number)
            assert record.state is not OrderState.PENDING
            if record.state is OrderState.APPROVED:
                approved.add(number)
            else:
                assert [reason.code for reason in record.reasons] == [
                    "payment_declined" if number == DECLINED else "out_of_stock"
                ]
        assert approved in ({1, 3, 5}, {1, 4, 5})
        for title, copies in STOCK.items():
            entry = self.database.machine.keyspace.get(stock_key(title))
            assert isinstance(entry, KeyEntry)
            assert (entry.value, entry.reserved) == (copies if title != LOST else 0, 0)
        payments = {order_id(number): self.payment.core.payments.get(order_id(number)) for number in ORDERS}
        refunded = {key for key, one in payments.items() if one is not None and one.state is CardPaymentState.REFUNDED}
        held = {key for key, one in payments.items() if one is not None and one.state is CardPaymentState.AUTHORISED}
        assert refunded == {order_id(number) for number in approved}
        assert held == set()
        for number in approved:
            record, payment = self._record(number), payments[order_id(number)]
            assert payment is not None
            assert record.confirmation_code == payment.confirmation_code
            assert record.refund is not None
            assert record.refund.refund_code == payment.refund_code != ""
            assert payment.charge.amount_cents == PRICE_CENTS


def sweep(points: Sequence[Point]) -> None:
    loop = SimulatedLoop()
    system: list[System] = []

    async def run() -> None:
        system.append(System(points))
        await system[0].run()

    task = loop.create_task(run())
    loop.run_until(VIRTUAL_S_MAX * 1_000_000)
    assert task.done(), f"not all orders have completed after {VIRTUAL_S_MAX} s"
    task.result()
    system[0].check()


@pytest.mark.parametrize("point", POINTS, ids=str)
def test_one_crash_breaks_no_guarantee(point: Point) -> None:
    sweep([point])


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
def test_two_crashes_break_no_guarantee(part: int) -> None:
    for first, second in PAIRS[part::PARTS]:
        try:
            sweep([first, second])
        except AssertionError as error:
            raise AssertionError(f"{first} and then {second}: {error}") from error
