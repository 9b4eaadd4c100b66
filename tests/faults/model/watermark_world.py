"""Explores the garbage collection of orders, with the real watermark, queue, decision log and database.

Any order may stay stuck at any stage while the others finish. Every Prepare and decision that was ever sent can arrive
at any later time, and any number of times, with any watermark that was ever published.
"""

import functools
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest

from db_node.database_machine import DatabaseMachine, OrderedCopies, Prepare, Seed, encode
from order_queue.machine import QueueMachine
from tests.faults.model.explorer import Explored, Search
from tests.faults.model.invariants import Fault
from tests.support.order_queue import words
from utils.db_client.keys import stock_key
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import DecisionLog, PublishFinished, RecordDecision, RecordFinished
from utils.two_phase_commit.messages import Attempt, Decide, Decision, VoteKind
from utils.two_phase_commit.watermark import Watermark

CAN_FINISH = "an order is never taken for finished before it is"
DECIDED_ONCE = "an order is decided once"
SOLD_ONCE = "a finished order holds no copy, and has taken one only if it was committed"
IS_COLLECTED = "a finished order is evicted, although an earlier one is stuck"

# Each scenario's number of orders.
WATERMARK_SCENARIOS = {"watermark": 2}
# Each mutant replaces one method, and breaks the named guarantee in the first scenario.
WATERMARK_MUTANTS = {
    "covers_its_exceptions": (Watermark, "covers", lambda self, position: position < self.below, CAN_FINISH),
    "passes_unacknowledged_orders": (Watermark, "without", lambda self, _: self, CAN_FINISH),
    "takes_the_latest_watermark": (Watermark, "merge", lambda _, other: other, SOLD_ONCE),
    "stays_below_a_stuck_order": (Watermark, "passing_only", lambda it, _: Watermark(it.first_uncovered), IS_COLLECTED),
}

# The stages of an order. With COMPLETED, the queue has its result.
WAITING, CLAIMED, VOTED, DECIDED, ACKNOWLEDGED, COMPLETED, FINISHED = range(7)


class Order(NamedTuple):
    position: int
    stage: int = WAITING
    is_committed: bool = False

    @property
    def attempt(self) -> Attempt:
        return Attempt(words.order_id(self.position), 1, 1)

    @property
    def book(self) -> str:
        return f"Book {self.position}"


class State(NamedTuple):
    orders: tuple[Order, ...]
    # These two are snapshots.
    log: bytes
    database: bytes
    published: frozenset[Watermark] = frozenset([Watermark()])

    def with_order(self, order: Order, **changes: Any) -> "State":
        changed = order._replace(**changes)
        return self._replace(orders=tuple(changed if other is order else other for other in self.orders))


Move = tuple[str, State, Fault | None]


class WatermarkWorld:
    def __init__(self, orders: int) -> None:
        self._orders = tuple(Order(position) for position in range(1, orders + 1))
        # Far fewer snapshots than states occur. Each world has its own caches, because a mutant changes the results.
        self._apply = functools.cache(_apply)
        self._record = functools.cache(_record)
        self._publish = functools.cache(_publish)
        self._stock = functools.cache(_stock)

    def initial(self) -> State:
        database = DatabaseMachine()
        database.apply(1, encode(Seed({stock_key(order.book): 2 for order in self._orders})))
        return State(self._orders, DecisionLog().snapshot(), database.snapshot())

    def steps(self, state: State) -> Iterator[Move]:
        for order in state.orders:
            for what, after, fault in self._steps_of(state, order):
                yield f"order {order.position}: {what}", after, fault
        log, finished = self._publish(state.log, state.orders)
        # Only an order that no executor has claimed may stop the watermark.
        end = min((order.position for order in state.orders if order.stage == WAITING), default=len(state.orders) + 1)
        kept = [it for it in state.orders[: end - 1] if it.stage == FINISHED and not finished.covers(it.position)]
        after = state._replace(log=log, published=state.published | {finished})
        yield f"the leader publishes {finished}", after, Fault(IS_COLLECTED, f"{kept} stay") if kept else None

    def check(self, state: State) -> Fault | None:
        for order in state.orders:
            if order.stage >= ACKNOWLEDGED:
                stock, reserved = self._stock(state.database, order.book)
                if (stock, reserved) != (2 - order.is_committed, 0):
                    return Fault(SOLD_ONCE, f"{order.book} has {stock} copies, of which {reserved} are reserved")
            if order.stage != FINISHED and any(it.covers(order.position) for it in state.published):
                return Fault(CAN_FINISH, f"a watermark covers order {order.position}")
        return None

    def describe(self, step: str, _before: State, _after: State) -> str:
        return step

    def _steps_of(self, state: State, order: Order) -> Iterator[Move]:
        if order.stage == WAITING:
            yield "an executor claims it", state.with_order(order, stage=CLAIMED), None
            return
        yield from self._prepares(state, order)
        yield from self._proposals(state, order)
        if order.stage >= DECIDED:
            decision = Decision(order.attempt, order.is_committed, order.position)
            database, acknowledgement = self._apply(state.database, encode(Decide((decision,))))
            is_done = acknowledgement.done and (order.stage == FINISHED or not acknowledgement.finished)
            after = state.with_order(order, stage=max(order.stage, ACKNOWLEDGED))._replace(database=database)
            yield "its decision arrives", after, None if is_done else Fault(CAN_FINISH, str(acknowledgement))
        if order.stage == ACKNOWLEDGED:
            yield "the queue stores its result", state.with_order(order, stage=COMPLETED), None
        if order.stage == COMPLETED:
            log, _ = self._record(state.log, RecordFinished(order.attempt.order_id))
            yield "the log records it as finished", state.with_order(order, stage=FINISHED)._replace(log=log), None

    def _prepares(self, state: State, order: Order) -> Iterator[Move]:
        copies = OrderedCopies(order.attempt, order.position, {order.book: 1})
        for finished in state.published:
            database, vote = self._apply(state.database, encode(Prepare((copies,), finished.stored)))
            stage = max(order.stage, VOTED) if vote.kind is VoteKind.COMMIT else order.stage
            is_wrong = order.stage != FINISHED and vote.kind is VoteKind.REFUSED and vote.other_attempt is None
            after = state.with_order(order, stage=stage)._replace(database=database)
            fault = Fault(CAN_FINISH, "the database refuses it") if is_wrong else None
            yield f"a Prepare with {finished} arrives, and gets {vote.kind}", after, fault

    def _proposals(self, state: State, order: Order) -> Iterator[Move]:
        """The owner's cancellation can arrive at any time, also after the order has finished."""
        for commit in (False, True) if order.stage == VOTED else (False,):
            decision = OrderDecision(order.attempt, order.position, commit)
            log, recorded = self._record(state.log, RecordDecision(decision))
            after = state._replace(log=log)
            if order.stage < DECIDED:
                after = after.with_order(order, stage=DECIDED, is_committed=commit)
                fault = None if recorded == decision else Fault(CAN_FINISH, "the log refuses its decision")
            else:
                fault = None if log == state.log else Fault(DECIDED_ONCE, "the log records a second decision")
            yield f"the log gets {'COMMIT' if commit else 'REJECT'}", after, fault


def explore_watermark(scenario: str, mutant: str = "") -> Explored:
    with pytest.MonkeyPatch.context() as patch:
        if mutant:
            patch.setattr(*WATERMARK_MUTANTS[mutant][:3])
        return Search(WatermarkWorld(WATERMARK_SCENARIOS[scenario])).run()


def _apply(snapshot: bytes, command: bytes) -> tuple[bytes, Any]:
    database = DatabaseMachine()
    database.restore(snapshot)
    responses: Any = database.apply(1, command)
    # The order in which the records were written makes no difference, and would multiply the states.
    database.records.by_order_id = dict(sorted(database.records.by_order_id.items()))
    return database.snapshot(), responses[0]


def _stock(snapshot: bytes, book: str) -> tuple[int, int]:
    database = DatabaseMachine()
    database.restore(snapshot)
    entry = database.keyspace.get(stock_key(book))
    assert entry is not None
    return int(entry.value), entry.reserved


def _record(snapshot: bytes, command: Any) -> tuple[bytes, OrderDecision | None]:
    log = DecisionLog()
    log.restore(snapshot)
    decision = log.record(command)
    return log.copy_with(sorted(it.order_id for it in log.page(0, log.retained_count))).snapshot(), decision


def _publish(snapshot: bytes, orders: tuple[Order, ...]) -> tuple[bytes, Watermark]:
    """The leader's poll of the queue, after which every unfinished order counts as stuck."""
    queue = QueueMachine().queue
    queue.restore(
        OrderRecord(order.attempt.order_id, OrderState.PENDING, order.position, b"", order=words.order(order.position))
        for order in orders
        if order.stage < COMPLETED
    )
    claimed = [order.attempt.order_id for order in orders if order.stage != WAITING]
    log = DecisionLog()
    log.restore(snapshot)
    finished = log.finished_among(queue.completed(len(orders) + 1, claimed)).passing_only(0)
    log.record(PublishFinished(finished.stored))
    return log.snapshot(), log.finished
