"""Compares the real database, queue and shop library with a model of the physical shelf.

The test plays the executors, so that each order and each return can stop between its step in the database and its step
in the queue. Those steps also happen in the middle of the owner's operations, whose requests and responses get lost.
"""

import asyncio
import contextlib
import enum
import itertools
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field
from functools import partial
from typing import Any, TypeVar
from unittest import mock

import uvloop
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
)
from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.shop import connection
from bookstore.shop.books import browsing, catalogue, levels, stock, stocktake
from bookstore.shop.checks.audit_stock import StockAudit
from bookstore.shop.errors import RefusedError, UnavailableError
from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Ship, Unship
from bookstore.shop.rules.changes.money import FinishRefund
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import bills, refunds
from bookstore.shop.sales.orders import iter_orders
from bookstore.shop.shop_book import ShopBook
from db_node import stock_history
from db_node.database_machine import Decide, OrderedCopies, Prepare, Restock
from db_node.values import Refusal
from tests.support.bookstore.local_database import Fault, LocalDatabase, lose_request, lose_response, no_fault
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import NO_BOUNDS, MemoryQueue, name_of
from utils.catalogue.details import BookDetails, own_book_id
from utils.db_client.keys import stock_key
from utils.domain.movements import Movement, MovementKind
from utils.domain.order import PaymentMethod, PricedItem, QueuedOrder
from utils.rpc.blocking import BlockingRuntime
from utils.two_phase_commit.messages import Attempt, Decision, VoteKind

# The shop adds the first book. The second is from an earlier release, so it starts without a history.
BOOKS = ("Kelp", "Dulse")
_T = TypeVar("_T")


class Stage(enum.Enum):
    QUEUED = enum.auto()
    PREPARED = enum.auto()
    COMMITTED = enum.auto()
    ABORTED = enum.auto()
    UNPAID = enum.auto()
    PAID = enum.auto()
    SHIPPED = enum.auto()
    ENDED = enum.auto()


PENDING = (Stage.QUEUED, Stage.PREPARED, Stage.COMMITTED, Stage.ABORTED)


@dataclass
class Return:
    refund_id: str
    copies: Counter[str]
    is_in_database: bool = False


@dataclass
class Order:
    number: int
    # The copies that are not refunded.
    copies: Counter[str]
    is_billed: bool
    is_declined: bool
    stage: Stage = Stage.QUEUED
    returns: list[Return] = field(default_factory=list)

    @property
    def order_id(self) -> str:
        return words.order_id(self.number)

    @property
    def is_in_flight(self) -> bool:
        return self.stage in PENDING or bool(self.returns)


@dataclass
class Book:
    shelf: int
    # The copies that have vanished, less those that have turned up, without the shop's knowledge.
    unnoticed: int = 0
    movements: list[tuple[MovementKind, int]] = field(default_factory=list)
    # The number of times that the owner has moved copies, or corrected their number.
    changes: int = 0
    corrections: int = 0

    @property
    def on_hand(self) -> int:
        return self.shelf + self.unnoticed

    def move(self, copies: int) -> None:
        self.shelf += copies
        self.changes += 1


@dataclass
class Count:
    """`then` is the book as the owner found it."""

    key: str
    then: Book
    seen: stock.Baseline


@dataclass(frozen=True)
class Trouble:
    """`faults` hit the next writes. Around each call, the next of `steps` picks an order in flight to advance."""

    faults: list[Fault]
    steps: list[int | None]


CALM = Trouble([], [])
books = st.sampled_from((BOOKS[0], *BOOKS))
baskets = st.sampled_from([{"Kelp": 2}, {"Kelp": 1}, {"Kelp": 1, "Dulse": 2}, {"Dulse": 1}])
losses = st.sampled_from([0, 1, 9, -1])
picks = st.integers(0, 5)
troubles = st.just(CALM) | st.builds(
    Trouble,
    st.lists(st.sampled_from([lose_response, lose_request, no_fault]), max_size=2),
    st.lists(st.none() | picks, max_size=5),
)


class Queue(MemoryQueue):
    def __init__(self, meanwhile: Callable[[], None]) -> None:
        super().__init__()
        self.faults: list[Fault] = []
        self._meanwhile = meanwhile

    async def call(self, method: str, request: Any, timeout_s: float = 30.0) -> Any:
        fault = (
            self.faults.pop(0) if self.faults and name_of(method, request) in ("EditBill", "RefundAll") else no_fault
        )
        self._meanwhile()
        response = await fault(partial(super().call, method, request, timeout_s))
        self._meanwhile()
        return response


class InlineRuntime(BlockingRuntime):
    """Stands in for BlockingRuntime. Switching threads for each call would take most of the test's time."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop = uvloop.new_event_loop()
        self._opened = contextlib.AsyncExitStack()

    def run(self, coroutine: Coroutine[Any, Any, _T]) -> _T:
        return self._loop.run_until_complete(coroutine)

    def close(self) -> None:
        self.run(self._opened.aclose())
        self._loop.close()


def has(*stages: Stage) -> Any:
    return precondition(lambda self: any(order.stage in stages for order in self.orders))


class Bookshop(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.database, self.queue = LocalDatabase(), Queue(self.meanwhile)
        self.resources = contextlib.ExitStack()
        for context in (
            mock.patch("bookstore.connection.DatabaseClient", self.database.client),
            mock.patch("bookstore.connection.ClusterChannel", return_value=self.queue),
            mock.patch("bookstore.connection.BlockingRuntime", InlineRuntime),
            # Nothing would happen during a wait.
            mock.patch.object(levels, "exact_levels", partial(levels.exact_levels, wait_s=0)),
            capture_logs(),
        ):
            self.resources.enter_context(context)
        self.shop = self.resources.enter_context(connection.Shop(database_nodes=["a:1"], queue_nodes=["a:1"]))
        self.books: dict[str, Book] = {}
        self.orders: list[Order] = []
        self.forms: list[Count] = []
        self.tally: dict[str, Count] = {}
        self.steps: list[int | None] = []
        # During a call of the shop, the model does not have that call's change yet.
        self.is_changing = False
        self.recorded: dict[str, tuple[Movement, ...]] = dict.fromkeys(BOOKS, ())
        self.ids = map(str, itertools.count())

    def teardown(self) -> None:
        self.resources.close()

    @initialize(
        added=st.integers(2, 5), seeded=st.integers(1, 4), sold=st.lists(baskets, min_size=1, max_size=3), lost=losses
    )
    def open_the_shop(self, added: int, seeded: int, sold: list[dict[str, int]], lost: int = 0) -> None:
        """Starts with orders, and often with a shortage, because random rules take long to arrive at either."""
        catalogue.add_book(self.shop, BOOKS[0], price="12.50", copies=str(added))
        self.database.seed(BOOKS[1], copies=seeded)
        self.books = {BOOKS[0]: Book(added), BOOKS[1]: Book(seeded)}
        (first,) = self.movements(BOOKS[0])
        self.books[BOOKS[0]].movements.append((first.kind, added))
        for copies, steps in zip(sold, (4, 3, 4), strict=False):
            self.place_an_order(copies, "billed", steps)
        self.count_in_a_form(BOOKS[0], lost, saves=True, trouble=CALM)

    # Customers and executors.

    @rule(
        copies=baskets,
        kind=st.sampled_from(["billed", "billed", "simulated", "declined"]),
        steps=st.sampled_from([4, 3, 2, 1, 0]),
    )
    def place_an_order(self, copies: dict[str, int], kind: str, steps: int) -> None:
        self.orders.append(order := Order(len(self.orders) + 1, Counter(copies), kind == "billed", kind == "declined"))
        items = tuple(PricedItem(key, count, 1_250) for key, count in copies.items())
        queued = replace(
            self.new_order(order), items=items, amount_cents=1_250 * order.copies.total(), shipping_cents=0
        )
        self.queue.put(queued, delivery=b"an address")
        for _ in range(steps):
            self.advance(order)

    @precondition(lambda self: any(order.is_in_flight for order in self.orders))
    @rule(pick=picks, steps=st.integers(1, 3))
    def execute(self, pick: int, steps: int) -> None:
        for _ in range(steps):
            self.advance_one(pick)

    @has(Stage.UNPAID)
    @rule(pick=picks, end=st.sampled_from(["pay", "cancel", "lapse"]), trouble=troubles, steps=st.integers(0, 2))
    def end_a_bill(self, pick: int, end: str, trouble: Trouble, steps: int) -> None:
        order = self.pick(pick, Stage.UNPAID)
        if end == "pay":
            self.advance(order)
            return
        if end == "cancel":
            self.retry(lambda: bills.cancel_order(self.shop, order.order_id, operator="ada"), trouble)
        else:
            self.report(order, events.Expired())
        order.stage = Stage.ENDED
        order.returns.append(Return("", order.copies))
        for _ in range(steps):
            self.advance(order)

    def new_order(self, order: Order) -> QueuedOrder:
        return words.billed(order.number, PaymentMethod.PREPAYMENT) if order.is_billed else words.order(order.number)

    # The owner's work on orders.

    @has(Stage.PAID)
    @rule(pick=picks)
    def ship(self, pick: int) -> None:
        order = self.pick(pick, Stage.PAID)
        command = words.change(order.order_id, Ship("list"), 1, "ada", bounds=NO_BOUNDS)
        if self.record(order).lacks_money:
            assert isinstance(self.queue.commit(command), commands.ChangeRefused), "a disputed order was shipped"
        elif all(self.books[key].shelf >= copies for key, copies in order.copies.items()):
            self.change(command)
            order.stage = Stage.SHIPPED
            self.move(order.copies, -1)

    @has(Stage.SHIPPED)
    @rule(pick=picks)
    def unpack_a_parcel(self, pick: int) -> None:
        order = self.pick(pick, Stage.SHIPPED)
        self.change(words.change(order.order_id, Unship(), bounds=NO_BOUNDS))
        order.stage = Stage.PAID
        self.move(order.copies, +1)

    @has(Stage.PAID, Stage.SHIPPED)
    @rule(pick=picks, is_part=st.booleans(), restock=st.booleans(), trouble=troubles, steps=st.integers(0, 2))
    def refund(self, pick: int, is_part: bool, restock: bool, trouble: Trouble, steps: int = 0) -> None:
        order = self.pick(pick, Stage.PAID, Stage.SHIPPED)
        missing = {key: self.missing(key) for key in BOOKS}
        # Whether a copy is missing may depend on the steps, so they would make the expected outcome ambiguous.
        copies, made = self.request_refund(order, is_part, restock, Trouble(trouble.faults, []))
        if made is not None:
            order.returns.append(made)
        if restock:
            assert made is not None
            self.move(copies if order.stage is Stage.SHIPPED else Counter(), +1)
        elif made is not None:
            assert order.stage is Stage.PAID, "copies that the customer keeps are restocked"
            assert all(count <= missing[key] for key, count in copies.items()), "damaged copies are restocked"
        elif order.stage is Stage.PAID:
            self.throw_away(copies)
        order.copies = order.copies - copies
        order.stage = order.stage if order.copies else Stage.ENDED
        for _ in range(steps):
            self.advance(order)

    # The shelf.

    @rule(key=books, copies=st.sampled_from([-1, 1, 2]), trouble=troubles)
    def sell_at_the_counter_or_take_a_delivery(self, key: str, copies: int, trouble: Trouble) -> None:
        book, request_id = self.books[key], next(self.ids)
        if book.shelf + copies < 0:
            return
        try:
            self.retry(lambda: stock.adjust_stock(self.shop, self.book(key), copies, request_id=request_id), trouble)
        except RefusedError:
            assert copies < 0
            assert trouble.steps or self.free(key) < 1
            return
        book.move(copies)
        book.movements.append((MovementKind.DELIVERY if copies > 0 else MovementKind.SALE, copies))
        assert copies > 0 or self.free(key) >= 0, "a promised copy is sold at the counter"

    @rule(key=books, copies=st.sampled_from([-1, -2, -9, 1]))
    def lose_or_find_copies_unnoticed(self, key: str, copies: int) -> None:
        book = self.books[key]
        copies = max(copies, -book.shelf)
        book.shelf, book.unnoticed = book.shelf + copies, book.unnoticed - copies

    @rule(key=books, lost=losses, saves=st.booleans(), trouble=troubles)
    def count_in_a_form(self, key: str, lost: int, saves: bool, trouble: Trouble) -> None:
        self.lose_or_find_copies_unnoticed(key, -lost)
        if (seen := self.unless_busy(lambda: stock.count_baseline(self.shop, self.book(key)), trouble)) is None:
            return
        self.forms.append(count := self.begin(key, seen))
        if saves:
            self.save_a_form(len(self.forms) - 1, trouble)
            is_busy = any(count is form for form in self.forms)
            assert is_busy or self.books[key].on_hand == self.books[key].shelf

    @precondition(lambda self: self.forms)
    @rule(pick=picks, trouble=troubles)
    def save_a_form(self, pick: int, trouble: Trouble) -> None:
        count, request_id = self.forms[index := pick % len(self.forms)], next(self.ids)

        def save() -> bool:
            book_id, copies = own_book_id(count.key), count.then.shelf
            try:
                stock.set_stock(self.shop, book_id, copies, count.seen, request_id=request_id, is_count=True)
            except stock.StaleStockError:
                return False
            return True

        if (is_saved := self.unless_busy(save, trouble)) is not None:
            self.end(self.forms.pop(index), is_saved=is_saved)

    @rule(key=books, lost=losses, trouble=troubles)
    def scan_a_shelf(self, key: str, lost: int, trouble: Trouble) -> None:
        if key in self.tally:
            return
        self.lose_or_find_copies_unnoticed(key, -lost)
        shelf = self.books[key].shelf
        scan = partial(stocktake.add_scan, self.shop, self.book(key))
        if first := self.unless_busy(partial(scan, shelf // 2, request_id=next(self.ids)), trouble):
            self.tally[key] = self.begin(key, first.seen)
            assert self.retry(partial(scan, shelf - shelf // 2, request_id=next(self.ids)), trouble).copies == shelf

    @precondition(lambda self: self.tally)
    @rule(trouble=troubles)
    def save_the_tally(self, trouble: Trouble) -> None:
        self.unless_busy(lambda: list(stocktake.save(self.shop, operator="ada")), trouble)
        left = stocktake.read_tally(self.shop)
        for key in [key for key in self.tally if own_book_id(key) not in left]:
            # The outcome is not reported if the last response is lost.
            count, has_moved = self.tally.pop(key), len(self.movements(key)) > len(self.books[key].movements)
            self.end(count, is_saved=has_moved or not count.then.unnoticed)

    @rule()
    def restore_the_database_from_a_snapshot(self) -> None:
        self.database.machine.restore(self.database.machine.snapshot())

    @rule(steps=st.lists(st.none() | picks, max_size=3))
    def audit_while_orders_continue(self, steps: list[int | None]) -> None:
        self.steps = steps.copy()
        self.the_stock_equals_the_movements()
        self.steps = []

    @invariant()
    def no_copy_is_promised_twice(self) -> None:
        for key in BOOKS:
            entry = self.database.machine.keyspace.get(stock_key(key))
            assert entry.value - entry.reserved <= max(0, self.free(key)), "a promised copy is on sale"
            assert entry.value - entry.reserved - entry.missing == self.free(key)

    @invariant()
    def the_shop_knows_what_is_on_hand_unless_an_order_is_in_flight(self) -> None:
        for key in BOOKS:
            found = self.unless_busy(
                partial(levels.exact_levels, self.shop, [ShopBook(key, BookDetails(), 0, 0)]), CALM
            )
            assert found is None or found[key].on_hand == self.books[key].on_hand, "the number on hand is wrong"

    @invariant()
    def the_stock_equals_the_movements(self) -> None:
        is_idle = not any(order.is_in_flight for order in self.orders)
        audit = StockAudit(self.shop)
        for record in iter_orders(self.shop):
            audit.add(record)
        report = audit.finish()
        assert not report.mismatches
        assert not is_idle or report.books == sum(bool(book.movements) for book in self.books.values())

    @invariant()
    def each_change_is_one_movement_that_never_changes(self) -> None:
        for key, book in self.books.items():
            earlier, self.recorded[key] = self.recorded[key], self.movements(key)
            assert self.recorded[key][: len(earlier)] == earlier
            assert [(movement.kind, movement.difference) for movement in self.recorded[key]] == book.movements

    # The model's arithmetic.

    def free(self, key: str) -> int:
        """The copies on hand that no order has reserved, waits for, or has yet to return. Negative in a shortage."""
        holding = (Stage.PREPARED, Stage.COMMITTED, Stage.UNPAID, Stage.PAID)
        promised = sum(order.copies[key] for order in self.orders if order.stage in holding)
        return self.books[key].on_hand - promised - self.returning(key)

    def returning(self, key: str) -> int:
        return sum(it.copies[key] for order in self.orders for it in order.returns if not it.is_in_database)

    def missing(self, key: str) -> int:
        """The shortage that is left once the requested returns are complete."""
        return -self.free(key) - self.returning(key)

    def move(self, copies: Counter[str], sign: int) -> None:
        for key, count in copies.items():
            self.books[key].move(sign * count)

    def throw_away(self, copies: Counter[str]) -> None:
        """The shop writes off all the copies, even those that were already gone."""
        for key, count in copies.items():
            book = self.books[key]
            book.unnoticed -= count - min(count, book.shelf)
            book.move(-min(count, book.shelf))

    def begin(self, key: str, seen: stock.Baseline) -> Count:
        assert seen.copies == self.books[key].on_hand, "a count starts from a wrong number"
        return Count(key, Book(**vars(self.books[key])), seen)

    def end(self, count: Count, *, is_saved: bool) -> None:
        book, then = self.books[count.key], count.then
        if not is_saved:
            assert (book.changes, book.corrections) != (then.changes, then.corrections), "a current count is refused"
        elif then.unnoticed:
            assert book.corrections == then.corrections, "a count is saved over a newer one"
            book.unnoticed -= then.unnoticed
            book.corrections += 1
            book.movements.append((MovementKind.COUNT, -then.unnoticed))

    # The executors' steps.

    def meanwhile(self) -> None:
        if self.steps and (pick := self.steps.pop(0)) is not None:
            self.advance_one(pick)

    def advance_one(self, pick: int) -> None:
        if in_flight := [order for order in self.orders if order.is_in_flight]:
            self.advance(in_flight[pick % len(in_flight)])

    def advance(self, order: Order) -> None:
        attempt = Attempt(order.order_id, 1, 1)
        match order.stage:
            case _ if order.returns:
                self.restock(order)
            case Stage.QUEUED:
                self.prepare(order, attempt)
            case Stage.PREPARED:
                self.database.apply(Decide((Decision(attempt, commit=not order.is_declined, position=0),)))
                order.stage = Stage.ABORTED if order.is_declined else Stage.COMMITTED
            case Stage.COMMITTED:
                self.queue.execute(order.order_id)
                order.stage = Stage.UNPAID if order.is_billed else Stage.PAID
            case Stage.ABORTED:
                self.queue.execute(order.order_id, words.NO_STOCK)
                order.stage = Stage.ENDED
            case Stage.UNPAID:
                self.report(order, events.Received(self.record(order).bill.amount_cents))
                order.stage = Stage.PAID

    def prepare(self, order: Order, attempt: Attempt) -> None:
        finished_below = min(self.record(it).position for it in self.orders if it.stage in PENDING)
        work = OrderedCopies(attempt, self.record(order).position, dict(order.copies))
        (vote,) = self.database.apply(Prepare((work,), finished_below))
        is_free = all(copies <= self.free(key) for key, copies in order.copies.items())
        assert (vote.kind is VoteKind.COMMIT) == is_free or self.is_changing, "a promised copy is sold online"
        order.stage = {VoteKind.COMMIT: Stage.PREPARED, VoteKind.ABORT: Stage.ABORTED}.get(vote.kind, Stage.QUEUED)

    def restock(self, order: Order) -> None:
        first = order.returns[0]
        # The second step repeats the first, as the executors' next leader would.
        command = Restock(order.order_id, self.record(order).position, dict(first.copies), b"", first.refund_id)
        assert not isinstance(self.database.apply(command), Refusal)
        if not first.is_in_database:
            first.is_in_database = True
            return
        order.returns.pop(0)
        if order.is_billed:
            self.report(order, events.Restocked(first.refund_id))
        else:
            self.queue.commit(words.change(order.order_id, FinishRefund("REF")))

    # Calls of the shop.

    def request_refund(
        self, order: Order, is_part: bool, restock: bool, trouble: Trouble
    ) -> tuple[Counter[str], Return | None]:
        """Returns the refunded copies, and their return if the shop restocks them."""
        copies, options = order.copies, {"operator": "ada", "reason": "A test.", "restock": restock}
        call: Callable[[], object] = partial(refunds.refund_order, self.shop, order.order_id, **options)
        if is_part and order.is_billed:
            copies = Counter([min(order.copies)])
            part = {"copies": list(copies.items()), "key": next(self.ids)}
            call = partial(refunds.refund_part, self.shop, order.order_id, **part, **options)
        self.retry(call, trouble)
        record = self.record(order)
        made = record.bill.refunds[-1] if order.is_billed else record.refund
        return copies, Return(made.refund_id if order.is_billed else "", copies) if made.restock else None

    def retry(self, call: Callable[[], _T], trouble: Trouble) -> _T:
        """Repeats the call after each lost message. Raises UnavailableError if the shop refuses because it is busy."""
        self.database.faults = [partial(self.after_a_step, fault) for fault in trouble.faults or [no_fault]]
        self.queue.faults, self.steps, self.is_changing = trouble.faults.copy(), trouble.steps.copy(), True
        try:
            while True:
                try:
                    return call()
                except UnavailableError as error:
                    if not error.code:
                        raise
        finally:
            self.database.faults, self.queue.faults, self.steps, self.is_changing = [], [], [], False

    def unless_busy(self, call: Callable[[], _T], trouble: Trouble) -> _T | None:
        was_idle = not any(order.is_in_flight for order in self.orders)
        try:
            return self.retry(call, trouble)
        except UnavailableError:
            assert not was_idle
            return None

    async def after_a_step(self, fault: Fault, apply: Callable[[], Awaitable[Any]]) -> Any:
        self.meanwhile()
        return await fault(apply)

    def pick(self, pick: int, *stages: Stage) -> Order:
        found = [order for order in self.orders if order.stage in stages]
        return found[pick % len(found)]

    def change(self, command: commands.ChangeOrder) -> None:
        assert isinstance(self.queue.commit(command), commands.Changed)

    def report(self, order: Order, event: events.BillEvent) -> None:
        self.change(words.on_bill(order.order_id, event, 1))

    def record(self, order: Order) -> ShopRecord:
        return self.queue.machine.record(order.order_id)

    def book(self, key: str) -> ShopBook:
        return browsing.book_with_id(self.shop, own_book_id(key))

    def movements(self, key: str) -> tuple[Movement, ...]:
        history = stock_history.unpack(self.database.machine.keyspace.stored[stock_key(key)].history)
        return history.movements if history else ()
