"""Explores every state of a bill breadth first, and checks the guarantees against the money and copies themselves."""

import re

from bookstore.shop.rules.record.bill import BillState
from tests.faults.model.bill_world import (
    COPIES,
    FAILED,
    OPEN,
    PAID,
    PENDING,
    REFUSED,
    SUCCEEDED,
    TOO_LITTLE,
    TOO_MUCH,
    TOTAL,
    UNCERTAIN,
    BillRules,
    BillScenario,
    BillWorld,
    Move,
    State,
)
from tests.faults.model.explorer import CounterExample, Explored
from tests.faults.model.invariants import Fault
from utils.domain.order import PaymentMethod

CHARGED_ONCE = "charged at most once"
SHIPPED_PAID = "nothing is shipped unpaid"
NO_MONEY_KEPT = "no money is kept for a closed bill"
NOT_REVIVED = "a bill whose closing has refunded money is never paid"
RETURNED_ONCE = "copies return at most once"
NOT_WHILE_PAYABLE = "copies never return while the page can be paid"
REFUNDS_COVERED = "refunds never exceed the payment"
LEDGERS_AGREE = "the bill agrees with the money"
NOT_REPAID_TWICE = "nothing is owed while a reported dispute is open or lost"
NO_DEAD_END = "every bill settles"

_STRIPE, _TRANSFER = PaymentMethod.STRIPE, PaymentMethod.PREPAYMENT
_ANY_OUTCOME = (SUCCEEDED, PENDING, FAILED, REFUSED)
_ALL_REQUESTS = ("withdraw", "cancel", "whole", "copy", "amount")
SHORT_BILLS = (
    BillScenario("bill-pages", _STRIPE, ("withdraw", "give up", "cancel", "whole"), 2, (TOTAL, TOO_LITTLE)),
    BillScenario("bill-partial", _STRIPE, _ALL_REQUESTS, refund_outcomes=(SUCCEEDED, PENDING, REFUSED)),
    BillScenario("bill-failing", _STRIPE, ("cancel", "whole"), refund_outcomes=(*_ANY_OUTCOME, UNCERTAIN)),
    BillScenario("bill-dashboard", _STRIPE, ("cancel", "whole"), 1, (TOTAL,), (SUCCEEDED, FAILED), (2, TOTAL)),
    BillScenario("bill-dispute", _STRIPE, ("cancel", "whole"), refund_outcomes=(PENDING, REFUSED), has_dispute=True),
    BillScenario("bill-transfer", _TRANSFER, (*_ALL_REQUESTS, "give up"), payments=(TOTAL, TOO_LITTLE, TOO_MUCH)),
)
# These run only on request.
LONG_BILLS = (
    BillScenario("bill-partial-failing", _STRIPE, _ALL_REQUESTS, refund_outcomes=(*_ANY_OUTCOME, UNCERTAIN)),
    BillScenario("bill-partial-dashboard", _STRIPE, ("whole", "copy"), 1, (TOTAL,), (SUCCEEDED, FAILED), (2,)),
)
BILL_SCENARIOS = {scenario.name: scenario for scenario in (*SHORT_BILLS, *LONG_BILLS)}
REAL_RULES = BillRules()


def explore_bill(scenario: BillScenario, rules: BillRules = REAL_RULES) -> Explored:
    """Stops at the first violation. Safety is checked in all states before liveness is checked in any."""
    world = BillWorld(scenario, rules)
    came_by: dict[State, Move | None] = {world.initial(): None}
    frontier, steps, depth = list(came_by), 0, 0

    def broken(fault: Fault, state: State, then: list[Move]) -> Explored:
        while (arrival := came_by[state]) is not None:
            then, state = [(arrival[0], state), *then], arrival[1]
        trace = tuple(_described(world, move) for move in then)
        return Explored(len(came_by), steps, depth, is_complete=False, counter_example=CounterExample(fault, trace))

    while frontier:
        following = []
        for state in frontier:
            for what, after in world.moves(state):
                steps += 1
                is_new = after not in came_by
                if (is_new or after.shipped != state.shipped) and (fault := _unsafe(world, state, after)):
                    return broken(fault, state, [(what, after)])
                if is_new:
                    came_by[after] = (what, state)
                    following.append(after)
        frontier, depth = following, depth + 1
    settling: set[State] = set()
    for state in came_by:
        fault, moves = _run_fairly(world, state, settling)
        if fault is not None:
            return broken(fault, state, [(("all faults stop",), state), *moves])
    return Explored(len(came_by), steps, depth, is_complete=True)


def _unsafe(world: BillWorld, before: State, state: State) -> Fault | None:
    bill = world.bills[state.bill]
    if state.pages.count(PAID) > 1:
        return Fault(CHARGED_ONCE, "two pages are paid")
    if state.shipped and (state.money_in < TOTAL or bill.closing):
        return Fault(SHIPPED_PAID, f"{state.money_in} of {TOTAL} is paid, and the bill is {bill.state}")
    # In this model, only the refund of a closed bill has a reason.
    if bill.is_paid and any(refund.reason for refund in bill.refunds):
        return Fault(NOT_REVIVED, "the order stands, although a part of its price goes back")
    claimed = sum(refund.amount_cents for refund in bill.refunds)
    if state.shipped != before.shipped and (
        claimed >= state.money_in or state.shipped + state.copies_returned > COPIES
    ):
        return Fault(SHIPPED_PAID, "the copies or their money have gone back")
    if state.copies_returned > COPIES:
        return Fault(RETURNED_ONCE, f"{state.copies_returned} of {COPIES} copies have returned")
    if state.restocks and any(state.pages[page] == OPEN for page in state.shown):
        return Fault(NOT_WHILE_PAYABLE, "the customer has the link of an open page")
    if bill.owed_cents and state.is_disputed and state.is_dispute_reported:
        return Fault(NOT_REPAID_TWICE, f"{bill.owed_cents} is owed, and the dispute is {state.dispute[-1]}")
    # The provider can still make a refund that it has called uncertain. The bill must then count both.
    excused = sum(refund.amount for refund in state.refunds if refund.refund_id in state.refunded_twice)
    if state.money_out - excused > state.money_in:
        return Fault(REFUNDS_COVERED, f"{state.money_out} of {state.money_in} has gone back")
    return None


def _run_fairly(world: BillWorld, state: State, settling: set[State]) -> tuple[Fault | None, list[Move]]:
    """Makes fair moves until none changes anything. `settling` caches the states from which that ends well."""
    seen = {state}
    moves: list[Move] = []
    while state not in settling:
        move = next((move for move in world.fair_moves(state) if move[1] != state), None)
        if move is None:
            if fault := _unsettled(world, state):
                return fault, moves
            break
        moves.append(move)
        if (state := move[1]) in seen:
            return Fault(NO_DEAD_END, "the bill goes round in a circle"), moves
        seen.add(state)
    settling |= seen
    return None, moves


def _unsettled(world: BillWorld, state: State) -> Fault | None:
    bill = world.bills[state.bill]
    if bill.state not in (BillState.PAID, BillState.LAPSED, BillState.REFUNDED) or world.rules.next_step(bill):
        return Fault(NO_DEAD_END, f"the bill stays {bill.state}")
    if bill.unreturned_cents and not state.is_disputed:
        return Fault(NO_MONEY_KEPT, f"a refund of {bill.unreturned_cents} is forgotten")
    if bill.closing and state.money_out < state.money_in and not state.is_disputed:
        return Fault(NO_MONEY_KEPT, f"the shop keeps {state.money_in - state.money_out}")
    to_return = COPIES if bill.closing else sum(sum(it.copies.values()) for it in bill.refunds if it.restock)
    if state.copies_returned != to_return:
        return Fault(NO_DEAD_END, f"{state.copies_returned} copies have returned instead of {to_return}")
    if (bill.received_cents, bill.refunded_cents) != (state.money_in, state.money_out):
        books = f"{bill.received_cents} in and {bill.refunded_cents} out"
        return Fault(LEDGERS_AGREE, f"it has {books}, but {state.money_in} came in and {state.money_out} went out")
    return None


def _described(world: BillWorld, move: Move) -> str:
    (text, *arguments), state = move
    line = f"{text.format(*arguments)}   -> {world.bills[state.bill].state}"
    # Shorten ids, and drop enum classes and empty fields.
    line = re.sub(r"<\w+\.\w+: '(\w+)'>", r"\1", re.sub(r"([0-9a-f]{4})[0-9a-f]{28}", r"\1", line))
    return re.sub(r"(, )?\b\w+=(''|0\b)", "", line).replace("(, ", "(")
