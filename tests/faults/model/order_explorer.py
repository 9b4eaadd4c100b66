"""Explores every state of an order breadth first. Checks the table of transitions, and that no state is a dead end."""

from collections import defaultdict
from collections.abc import Hashable, Iterator
from itertools import pairwise
from typing import NamedTuple

from bookstore.shop.rules.accounts import audit
from bookstore.shop.rules.billing.bill_steps import next_step
from bookstore.shop.rules.orders.copies import committed_copies, taken_copies
from bookstore.shop.rules.orders.order_lists import LISTS
from bookstore.shop.rules.orders.order_status import status_of
from bookstore.shop.rules.record import order_states
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.rules.record.entries import EntryKind
from bookstore.shop.rules.record.order_states import TRANSITIONS, UNSENT, FulfilmentState, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.faults.model import order_world as world
from tests.faults.model.explorer import CounterExample, Explored
from tests.faults.model.invariants import Fault
from tests.faults.model.order_world import COPIES, Move, OrderRules, OrderScenario, OrderWorld, State
from tests.support.bookstore.balances import balance_cents
from utils.domain.order import PaymentMethod, Tender

IN_THE_TABLE = "every step is a transition of the table"
BOOKS_AGREE = "the entries agree with the bill"
ON_SALE_IS_HERE = "no copy is on sale while the customer has it"
PAID_FOR = "nothing is packed or shipped without its money"
LISTED = "an order that has not ended is on a list"
NO_DEAD_END = "the owner can end the order without a false entry"

_STRIPE, _TRANSFER, _LATER = PaymentMethod.STRIPE, PaymentMethod.PREPAYMENT, PaymentMethod.ON_COLLECTION
_CUSTOMER = (world.WITHDRAWAL, world.GIVING_UP, world.RETURNS)
_MISTAKES = (world.FALSE_PAYMENT, world.FALSE_SHIPMENT, world.FALSE_REPAYMENT)
_AMOUNTS = (world.SHORT, world.SURPLUS)
# Together, these reach every transition of the table.
SHORT_ORDERS = (
    OrderScenario("order-simulated", PaymentMethod.CARD, is_collection=True),
    OrderScenario("order-stripe", _STRIPE, (*_CUSTOMER, world.SHORT)),
    OrderScenario("order-dispute", _STRIPE, (world.DISPUTE, world.FAILURE)),
    OrderScenario("order-chargeback", _STRIPE, (world.DISPUTE, world.PART), is_collection=True),
    OrderScenario("order-appeal", _STRIPE, (world.DISPUTE, world.APPEAL, world.FEE)),
    OrderScenario("order-transfer", _TRANSFER, (world.FALSE_PAYMENT, world.RETURNS, *_AMOUNTS)),
    OrderScenario("order-marks", _TRANSFER, (*_MISTAKES[:2], world.NOTICE), is_collection=True),
    OrderScenario("order-collection", _LATER, (world.GOODWILL, world.GIVING_UP, world.REVIEW), is_collection=True),
    OrderScenario("order-erased", _TRANSFER, (world.GOODWILL, world.FALSE_REPAYMENT, world.ERASURE)),
    OrderScenario("order-counter", _LATER, (world.FALSE_PAYMENT, world.RETURNS), tender=Tender.TERMINAL),
)
LONG_ORDERS = (
    OrderScenario("order-stripe-long", _STRIPE, (world.WITHDRAWAL, world.RETURNS, world.DISPUTE, world.ERASURE)),
    OrderScenario("order-chargeback-long", _STRIPE, (world.DISPUTE, world.PART, world.APPEAL, world.GOODWILL)),
    OrderScenario("order-transfer-long", _TRANSFER, (*_CUSTOMER, *_MISTAKES, world.SHORT, world.ERASURE)),
    OrderScenario("order-collection-long", _LATER, (*_CUSTOMER, *_MISTAKES, world.SURPLUS), is_collection=True),
    OrderScenario(
        "order-counter-long", _LATER, (world.RETURNS, world.GOODWILL, world.SHORT, *_MISTAKES), tender=Tender.TERMINAL
    ),
)
ORDER_SCENARIOS = {scenario.name: scenario for scenario in (*SHORT_ORDERS, *LONG_ORDERS)}
REAL_RULES = OrderRules()

Edge = tuple[order_states.State, order_states.State]
# The row of each pair of states.
EDGES = {(source, target): row for row in TRANSITIONS.values() for source in row.sources for target in row.targets}


class ExploredOrder(NamedTuple):
    explored: Explored
    edges: set[Edge]
    records: list[ShopRecord]


def explore_order(scenario: OrderScenario, rules: OrderRules = REAL_RULES) -> ExploredOrder:
    """Stops at the first violation. Dead ends are looked for last."""
    model = OrderWorld(scenario, rules)
    start = model.initial()
    states = {start.key: start}
    came_by: dict[Hashable, tuple[str, Hashable]] = {}
    remedied_from: dict[Hashable, list[Hashable]] = defaultdict(list)
    frontier, steps, depth, edges = [start.key], 0, 0, set[Edge]()

    def result(fault: Fault | None, key: Hashable = None, *trace: str) -> ExploredOrder:
        while key in came_by:
            trace, key = (came_by[key][0], *trace), came_by[key][1]
        explored = Explored(len(states), steps, depth, fault is None, fault and CounterExample(fault, trace))
        return ExploredOrder(explored, edges, [state.record for state in states.values()])

    while frontier:
        following = []
        for key in frontier:
            state = states[key]
            for move in model.moves(state):
                steps += 1
                after = State((state.record, *move.records)[-1], move.truth)
                fault = _unpaid(state, after) or next(_outside_the_table(state.record, move, edges), None)
                if (reached := after.key) not in states:
                    states[reached], came_by[reached] = after, (_described(move, after), key)
                    following.append(reached)
                    fault = fault or next(_unsafe(after, rules), None)
                if fault:
                    return result(fault, key, _described(move, after))
                if move.is_remedy:
                    remedied_from[reached].append(key)
        frontier, depth = following, depth + 1
    ending = [key for key, state in states.items() if _has_ended(state, rules)]
    can_end = set(ending)
    for key in ending:
        earlier = set(remedied_from[key]) - can_end
        can_end |= earlier
        ending += earlier
    stuck = next((key for key in states if key not in can_end), None)
    return (
        result(None) if stuck is None else result(Fault(NO_DEAD_END, f"it is stuck with {states[stuck].truth}"), stuck)
    )


def _outside_the_table(record: ShopRecord, move: Move, edges: set[Edge]) -> Iterator[Fault]:
    for before, after in pairwise(it.states for it in (record, *move.records)):
        for edge in zip(before, after, strict=True):
            if edge[0] is not edge[1]:
                edges.add(edge)
                if edge not in EDGES or not EDGES[edge].starts_from(before):
                    yield Fault(IN_THE_TABLE, f"{edge[0]} becomes {edge[1]} while the payment is {before.payment}")


def _unpaid(before: State, after: State) -> Fault | None:
    """The table keeps a due order in the shop. This compares the sale with the money that a dispute has left."""
    (old, truth), new = before, after.record
    is_leaving = (new.is_sent and not old.is_sent) or (new.ready and not old.ready)
    if not (is_leaving and new.bill and truth.taken):
        return None
    kept, price = truth.paid - truth.refunded - truth.taken, new.bill.price_cents - new.bill.cancelled_cents
    return Fault(PAID_FOR, f"the shop has {kept} for a sale of {price}") if kept < price else None


def _unsafe(state: State, rules: OrderRules) -> Iterator[Fault]:
    record, truth = state
    for _, detail in (*audit.check_bill(record), *audit.check_entries(record)):
        yield Fault(BOOKS_AGREE, detail)
    if truth.restocked - truth.lost > COPIES - truth.out:
        yield Fault(ON_SALE_IS_HERE, f"{truth.restocked} are restocked, and the customer has {truth.out}")
    if (task := _open_task(record)) and not (_is_listed(record, rules) or _waits_for_others(record)):
        yield Fault(LISTED, task)


def _open_task(record: ShopRecord) -> str:
    """Says what the record itself shows to be unfinished, without asking the owner's lists."""
    payment, fulfilment, _ = record.states
    if payment in (PaymentState.PENDING, PaymentState.DUE, PaymentState.CANCELLING):
        return f"it is {payment}"
    if fulfilment in UNSENT or (payment, fulfilment) == (PaymentState.PAID, FulfilmentState.NONE):
        return "its books have not left the shop"
    if (bill := record.bill) is None:
        return ""
    kept = sum(entry.amount_cents for entry in record.entries if entry.kind.is_money)
    # A bank can charge back money that was refunded. The customer then owes it, and a notice has told the owner.
    if (cents := balance_cents(record.entries)) and not (bill.chargebacks and cents == kept < 0):
        return f"its balance is {cents}"
    if committed_copies(record):
        return "its copies are off sale"
    if kept > 0 and not bill.is_disputed and any(not one.closed_at_ms for one in record.withdrawals):
        return f"the shop keeps {kept} after a withdrawal"
    return ""


def _is_listed(record: ShopRecord, rules: OrderRules) -> bool:
    """Whether the order is under Unpaid, To pack, Ready or Needs attention."""
    is_to_leave = LISTS["to-pack"](record) or LISTS["ready"](record)
    return status_of(record) == "unpaid" or is_to_leave or any(rules.findings(record))


def _waits_for_others(record: ShopRecord) -> bool:
    """Whether an executor has a step to take, or the bank has a dispute to decide."""
    if (bill := record.bill) is None:
        return record.payment is PaymentState.PENDING
    return next_step(bill) is not None or bill.dispute is DisputeState.OPEN


def _has_ended(state: State, rules: OrderRules) -> bool:
    """Whether nothing is left to do, and the stock and the ledger are true."""
    record, truth = state
    if _open_task(record) or _is_listed(record, rules) or _waits_for_others(record):
        return False
    if record.bill is None:
        return True
    if record.payment is PaymentState.PAID and not truth.has_left:
        return False
    entered = (
        abs(sum(entry.amount_cents for entry in record.entries if entry.kind is kind))
        for kind in (EntryKind.PAYMENT, EntryKind.REFUND, EntryKind.CHARGEBACK)
    )
    is_stock_right = taken_copies(record).total() == COPIES - truth.restocked == truth.out - truth.lost
    return is_stock_right and tuple(entered) == (truth.paid, truth.refunded, truth.charged_back)


def _described(move: Move, after: State) -> str:
    return f"{move.text}   -> {', '.join(filter(None, after.record.states))}"
