"""One bill under the real rules, with a model of the provider, the database, the customer and the owner.

Executors have no state here. A step that was ever handed out can be performed at any later time, and a report that was
ever true can arrive at any later time, each any number of times or never. That covers any number of executors.

The provider follows Stripe's documentation. The queue's leases and the code that calls Stripe are not modelled. The
model assumes:

- A page is either paid or expired, never both. A payment has at most one dispute, whose decision is final.
- The owner records true amounts, and does not repay by hand while the dashboard shows a refund that the shop lacks.
- The owner uses the dashboard at most once, and never after a repayment by hand. If a refund is owed, the owner
  refunds exactly its amount there.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from operator import methodcaller
from typing import NamedTuple

import msgspec

from bookstore.shop.rules.billing import bill_events as events, bill_rules, bill_steps
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind
from bookstore.shop.rules.record.bill import OWED, Bill, BillState, RefundState
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.order import BillTerms, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.domain.order_result import OrderState

# The order has two copies at 2, and delivery costs 1.
BOOK, COPIES, TOTAL = "book", 2, 5
TOO_LITTLE, TOO_MUCH = 3, 6
OPEN, PAID, EXPIRED = "open", "paid", "expired"
PENDING, SUCCEEDED, FAILED = RefundState.PENDING, RefundState.SUCCEEDED, RefundState.FAILED
# The provider has refused the refund, or has responded with an error and may still make it.
REFUSED, UNCERTAIN = "refused", "uncertain"
# The provider has refused the refund, or has failed it, because of a dispute.
BLOCKED, STOPPED = "blocked", "stopped"

REQUESTS: dict[str, tuple[str, events.BillEvent]] = {
    "withdraw": ("the customer withdraws", events.Withdraw()),
    "give up": ("the customer cancels on the order's page", events.CustomerCancel()),
    "cancel": ("the owner cancels", events.Cancel()),
    "whole": ("the owner refunds everything", events.Refund(restock=True)),
    "copy": ("the owner refunds one copy", events.Refund("copy", restock=True, copies={BOOK: 1})),
    "amount": ("the owner refunds 4", events.Refund("amount", amount_cents=4)),
}


@dataclass(frozen=True)
class BillRules:
    """The code under test. A mutant replaces one part."""

    apply: Callable[[QueuedOrder, Bill, events.BillEvent, int], Bill] = bill_rules.apply
    next_step: Callable[[Bill], BillStep | None] = bill_steps.next_step
    is_to_be_sent: Callable[[ShopRecord], bool] = methodcaller("allows", Transition.HAND_OVER)


@dataclass(frozen=True)
class BillScenario:
    name: str
    method: PaymentMethod
    # Keys of REQUESTS. Each request can arrive at any time, and again.
    requests: tuple[str, ...]
    pages_max: int = 1
    # The amounts that the customer's first payment can have.
    payments: tuple[int, ...] = (TOTAL,)
    # How the provider can respond to a new refund. With FAILED, a refund can also fail at any later time.
    refund_outcomes: tuple[str, ...] = (SUCCEEDED,)
    # The amounts of which the owner can refund one in the provider's dashboard.
    dashboard_refunds: tuple[int, ...] = ()
    # Whether the bank can dispute the payment.
    has_dispute: bool = False


class Task(NamedTuple):
    """A step, with the part of the bill that its executor was given."""

    kind: StepKind
    # A page's or a refund's id.
    subject: str = ""
    # The amount of a refund, or the copies of a restock.
    quantity: int = 0


class ProviderRefund(NamedTuple):
    # Empty for a refund in the dashboard.
    refund_id: str
    amount: int
    history: tuple[str, ...]

    @property
    def is_live(self) -> bool:
        return self.history[-1] in (PENDING, SUCCEEDED)

    def report(self, state: str) -> events.RefundReported:
        if state in (BLOCKED, STOPPED):
            plain = self.report(REFUSED if state == BLOCKED else FAILED)
            return msgspec.structs.replace(plain, obstacle=events.Obstacle.DISPUTE)
        if state in (REFUSED, UNCERTAIN):
            return events.RefundReported(RefundState.OWED, self.refund_id, "", self.amount)
        return events.RefundReported(RefundState(state), self.refund_id, f"re_{self.refund_id}", self.amount)


class BillWorldState(NamedTuple):
    # An index into `BillWorld.bills`. A bill contains dictionaries, so it has no hash.
    bill: int
    tasks: frozenset[Task] = frozenset()
    pages: tuple[str, ...] = ()
    # The pages whose link the customer has seen.
    shown: frozenset[int] = frozenset()
    refunds: frozenset[ProviderRefund] = frozenset()
    # The database restocks once for each id.
    restocks: frozenset[Task] = frozenset()
    money_in: int = 0
    repaid_by_hand: int = 0
    # The refunds that the provider made, against its word, after the owner had repaid them.
    refunded_twice: frozenset[str] = frozenset()
    shipped: int = 0
    # The states that the dispute has had, and whether any report that reveals it has reached the queue.
    dispute: tuple[DisputeState, ...] = ()
    is_dispute_reported: bool = False

    @property
    def is_disputed(self) -> bool:
        return bool(self.dispute) and self.dispute[-1] is not DisputeState.WON

    @property
    def money_out(self) -> int:
        return self.repaid_by_hand + sum(refund.amount for refund in self.refunds if refund.is_live)

    @property
    def copies_returned(self) -> int:
        return sum(restock.quantity for restock in self.restocks)


State = BillWorldState
# A move's description is a format string and its arguments, because few moves are ever printed.
Move = tuple[tuple[str, *tuple[object, ...]], State]


class BillWorld:
    def __init__(self, scenario: BillScenario, rules: BillRules) -> None:
        self.scenario, self.rules = scenario, rules
        self.is_hosted = scenario.method.is_hosted
        instrument = PaymentInstrument(scenario.method, "", "")
        self.order = QueuedOrder("0" * 32, (PricedItem(BOOK, COPIES, 2),), 1, TOTAL, instrument, terms=BillTerms())
        self.bills: list[Bill] = []
        self._tasks: list[Task | None] = []
        self._indexes: dict[bytes, int] = {}
        self._applied: dict[tuple[int, object], int] = {}

    def initial(self) -> State:
        return self._with_bill(State(0), self._index(bill_rules.new_bill(self.order)))

    def record(self, state: State) -> ShopRecord:
        bill = self.bills[state.bill]
        return ShopRecord(self.order.order_id, OrderState.APPROVED, 1, b"", 0, self.order, delivery=b"x", bill=bill)

    def moves(self, state: State) -> Iterator[Move]:
        yield from self._people(state)
        yield from self._provider(state)
        for task in sorted(state.tasks):
            for after, _ in self._perform(state, task):
                yield ("an executor performs {}", task), after
        for report in self._reports(state):
            yield ("the queue gets {}", report), self._apply(state, report)
        yield from self._owners_duties(state)

    def fair_moves(self, state: State) -> Iterator[Move]:
        """Yields what must happen once faults stop. The customer has left, and the owner does only what is asked."""
        if (task := self._tasks[state.bill]) is not None:
            after, report = next(self._perform(state, task))
            yield ("an executor performs {} and reports {}", task, report), self._apply(after, report)
        # The executors also list the provider's events, but only the cases that no step can find may depend on that.
        for refund in sorted(state.refunds):
            if refund.history[-1] in (FAILED, STOPPED) or refund.history[0] == UNCERTAIN or not refund.refund_id:
                report = refund.report(refund.history[-1])
                yield ("the provider's events have {}", report), self._apply(state, report)
        if state.dispute:
            report = events.Disputed("du_1", state.dispute[-1])
            yield ("the provider's events have {}", report), self._apply(state, report)
        yield from self._provider(state, is_fair=True)
        yield from self._owners_duties(state)
        bill = self.bills[state.bill]
        if bill.state is BillState.DUE and (bill.notices or not self.is_hosted):
            yield ("the owner cancels the unpaid order",), self._apply(state, events.Cancel())

    def _people(self, state: State) -> Iterator[Move]:
        bill, scenario = self.bills[state.bill], self.scenario
        for name in scenario.requests:
            text, request = REQUESTS[name]
            yield (text,), self._apply(state, request, key=name)
        for amount in (TOTAL - state.money_in,) if 0 < state.money_in < TOTAL else scenario.payments:
            paid = state._replace(money_in=state.money_in + amount)
            if not self.is_hosted and state.money_in < TOTAL:
                yield ("the customer transfers {}", amount), paid
            for page in sorted(state.shown):
                if state.pages[page] == OPEN:
                    yield ("the customer pays {} on page {}", amount, page), _with_page(paid, page, PAID)
        if not state.shipped and self.rules.is_to_be_sent(record := self.record(state)):
            copies = sum(item.quantity for item in record.items_left)
            yield ("the owner ships {} copies", copies), state._replace(shipped=copies)
        # Each release doubles the states of a dispute's notices, and a unit test shows that it changes no debt.
        if bill.open_notices and not scenario.has_dispute:
            release = events.Release(tuple(notice.key for notice in bill.open_notices))
            yield ("the owner releases the order",), self._apply(state, release)
        if scenario.dashboard_refunds and not state.repaid_by_hand and _refund(state, "") is None:
            yield from self._dashboard(state)

    def _dashboard(self, state: State) -> Iterator[Move]:
        """The owner refunds an amount of their own choice or, if a refund is owed, exactly that refund."""
        owed = {it.amount_cents: it.refund_id for it in self.bills[state.bill].refunds if it.state in OWED}
        for amount in owed or self.scenario.dashboard_refunds:
            if _covers(state, amount):
                after = _with_refund(state, ProviderRefund("", amount, (SUCCEEDED,)))
                yield ("the owner refunds {} in the dashboard", amount), after
                if owed:
                    confirmed = self._apply(after, events.Repaid((owed[amount],)))
                    yield ("the owner refunds {} in the dashboard, and confirms the repayment", amount), confirmed

    def _owners_duties(self, state: State) -> Iterator[Move]:
        bill = self.bills[state.bill]
        if not self.is_hosted and state.money_in:
            yield ("the owner records {}", state.money_in), self._apply(state, events.Received(state.money_in))
        # The owner first looks in the dashboard, and waits if it shows a refund that the shop does not know.
        known = {refund.provider_id for refund in bill.refunds}
        made = (refund for refund in state.refunds if refund.is_live or not refund.refund_id)
        if bill.owed_cents and all(f"re_{refund.refund_id}" in known for refund in made):
            repaid = events.Repaid(tuple(refund.refund_id for refund in bill.refunds if refund.state in OWED))
            after = state._replace(repaid_by_hand=state.repaid_by_hand + bill.owed_cents)
            yield ("the owner repays {} by hand", bill.owed_cents), self._apply(after, repaid)

    def _provider(self, state: State, *, is_fair: bool = False) -> Iterator[Move]:
        for page, status in enumerate(state.pages):
            if status == OPEN:
                yield ("page {} expires", page), _with_page(state, page, EXPIRED)
        if self.scenario.has_dispute and state.money_in and not state.dispute and not is_fair:
            yield ("the bank disputes the payment",), state._replace(dispute=(DisputeState.OPEN,))
        if len(state.dispute) == 1:
            for decision in (DisputeState.WON, DisputeState.LOST):
                yield ("the dispute is {}", decision), state._replace(dispute=(*state.dispute, decision))
        for refund in sorted(state.refunds):
            outcomes = [STOPPED if state.is_disputed else SUCCEEDED] if refund.history[-1] == PENDING else []
            if not is_fair and refund.is_live and FAILED in self.scenario.refund_outcomes:
                outcomes.append(FAILED)
            if not is_fair and refund.history[-1] == UNCERTAIN and _covers(state, refund.amount):
                outcomes.append(SUCCEEDED)
            for outcome in outcomes:
                after = _with_refund(state, refund._replace(history=(*refund.history, outcome)))
                if not refund.is_live and self._is_repaid(state, refund.refund_id):
                    after = after._replace(refunded_twice=state.refunded_twice | {refund.refund_id})
                yield ("the refund of {} has {}", refund.amount, outcome), after

    def _is_repaid(self, state: State, refund_id: str) -> bool:
        return any(
            it.refund_id == refund_id and it.state is RefundState.REPAID for it in self.bills[state.bill].refunds
        )

    def _perform(self, state: State, task: Task) -> Iterator[tuple[State, events.Report | None]]:
        """Yields each possible outcome with its report. The first is the one without a fault."""
        match task.kind:
            case StepKind.OPEN if len(state.pages) < self.scenario.pages_max:
                yield state._replace(pages=(*state.pages, OPEN)), events.Opened(str(len(state.pages)), "url")
            case StepKind.OPEN:
                yield state, events.NotOpened()
            case StepKind.CLOSE if not self.is_hosted:
                yield state, events.Expired()
            case StepKind.READ | StepKind.CLOSE:
                page = int(task.subject)
                if task.kind is StepKind.CLOSE and state.pages[page] == OPEN:
                    state = _with_page(state, page, EXPIRED)
                yield state, _page_report(state, page)
            case StepKind.RESTOCK:
                if all(restock.subject != task.subject for restock in state.restocks):
                    state = state._replace(restocks=state.restocks | {task})
                yield state, events.Restocked(task.subject)
            case _ if known := _refund(state, task.subject):
                yield state, known.report(known.history[-1])
            case StepKind.REFUND:
                is_possible = self.is_hosted and _covers(state, task.quantity)
                outcomes = self.scenario.refund_outcomes if is_possible else (REFUSED,)
                for outcome in (BLOCKED,) if state.is_disputed else outcomes:
                    refund = ProviderRefund(task.subject, task.quantity, (outcome,))
                    yield _with_refund(state, refund), refund.report(outcome)

    def _reports(self, state: State) -> Iterator[events.Report]:
        """Yields every report that has ever been true."""
        if self.is_hosted:
            yield events.NotOpened()
        elif Task(StepKind.CLOSE) in state.tasks:
            yield events.Expired()
        for page in range(len(state.pages)):
            yield events.Opened(str(page), "url")
            if report := _page_report(state, page):
                yield report
        for refund in sorted(state.refunds):
            yield from map(refund.report, refund.history)
        for restock in sorted(state.restocks):
            yield events.Restocked(restock.subject)
        for dispute_state in state.dispute:
            yield events.Disputed("du_1", dispute_state)

    def _apply(self, state: State, event: events.BillEvent | None, key: str = "") -> State:
        """`key` stands in for an event that has no hash."""
        if event is None:
            return state
        if state.dispute and (isinstance(event, events.Disputed) or getattr(event, "obstacle", None)):
            state = state._replace(is_dispute_reported=True)
        if (index := self._applied.get((state.bill, key or event))) is None:
            try:
                index = self._index(self.rules.apply(self.order, self.bills[state.bill], event, 0))
            except events.BillRefusedError:
                index = state.bill
            self._applied[state.bill, key or event] = index
        return state if index == state.bill else self._with_bill(state, index)

    def _with_bill(self, state: State, index: int) -> State:
        """The queue hands out the bill's step, and the customer sees the link of a due bill."""
        bill, task, tasks, shown = self.bills[index], self._tasks[index], state.tasks, state.shown
        # A read changes nothing, and `_reports` already has every report that it could cause.
        if task is not None and task.kind not in (StepKind.READ, StepKind.READ_REFUND):
            tasks |= {task}
        if bill.url and bill.state is BillState.DUE:
            shown |= {int(bill.session_id)}
        return state._replace(bill=index, tasks=tasks, shown=shown)

    def _index(self, bill: Bill) -> int:
        index = self._indexes.setdefault(msgspec.msgpack.encode(bill), len(self.bills))
        if index == len(self.bills):
            self.bills.append(bill)
            self._tasks.append(_task(bill, step) if (step := self.rules.next_step(bill)) else None)
        return index


def _task(bill: Bill, step: BillStep) -> Task:
    refund = next((refund for refund in bill.refunds if refund.refund_id == step.refund_id), None)
    if step.kind is StepKind.RESTOCK:
        return Task(step.kind, step.refund_id, refund.copies[BOOK] if refund else COPIES)
    return Task(step.kind, step.refund_id, refund.amount_cents) if refund else Task(step.kind, bill.session_id)


def _page_report(state: State, page: int) -> events.Report | None:
    if state.pages[page] == PAID:
        return events.Received(state.money_in, str(page), "payment")
    return events.Expired(str(page)) if state.pages[page] == EXPIRED else None


def _with_page(state: State, page: int, status: str) -> State:
    return state._replace(pages=(*state.pages[:page], status, *state.pages[page + 1 :]))


def _refund(state: State, refund_id: str) -> ProviderRefund | None:
    return next((refund for refund in state.refunds if refund.refund_id == refund_id), None)


def _with_refund(state: State, refund: ProviderRefund) -> State:
    return state._replace(refunds=state.refunds - {_refund(state, refund.refund_id)} | {refund})


def _covers(state: State, amount: int) -> bool:
    """The provider never refunds more than was paid, but does not know what the owner has repaid by hand."""
    return state.money_out - state.repaid_by_hand + amount <= state.money_in
