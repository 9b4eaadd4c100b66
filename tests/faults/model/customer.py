"""The customer's view: what a client can observe once it has been told the result of its order.

Reads of the order and of the stock are linearizable and change nothing. Checking them in every state therefore covers
every moment at which a client could read.
"""

from collections.abc import Iterable, Mapping

from tests.faults.model.invariants import Fault
from tests.faults.model.messages import DATABASE, PAYMENT, Standing
from tests.faults.model.participant import code_of
from utils.two_phase_commit.actions import Complete, OrderDecision

FIRST_ANSWER_STANDS = "the first answer stands"
READ_YOUR_PURCHASE = "read your purchase"
READ_YOUR_ORDER = "read your order"


def check_customers(
    copies: int,
    decisions: Mapping[str, OrderDecision | None],
    results: Mapping[str, Complete | None],
    standings: Mapping[str, Mapping[str, Standing]],
    early_answers: Iterable[Complete],
) -> Fault | None:
    """`results` is what the queue has stored. `early_answers` reach the customer whether they are stored or not."""
    answers = {answer.order_id: answer for answer in (*early_answers, *results.values()) if answer is not None}
    for order_id, answer in answers.items():
        there = {name: of[order_id] for name, of in standings.items()}
        if what := _contradiction(answer, decisions[order_id], there):
            return Fault(FIRST_ANSWER_STANDS, f"the customer is told {_said(answer)}, but {what}")
    purchases = [answer for answer in answers.values() if answer.approved]
    if not all(answer.confirmation_code for answer in purchases):
        return Fault(READ_YOUR_PURCHASE, "the customer reads an approved order that has no confirmation code")
    # As in the REST API, the stock includes reserved copies.
    stock = copies - sum(standing.done for standing in standings[DATABASE].values())
    if stock > copies - len(purchases):
        what = f"{len(purchases)} of {copies} copies are confirmed as sold, but the customer reads a stock of {stock}"
        return Fault(READ_YOUR_PURCHASE, what)
    for order_id, answer in answers.items():
        if results[order_id] is None:
            return Fault(READ_YOUR_ORDER, f"the customer is told {_said(answer)}, but then reads the order as pending")
    return None


def check_later_answer(first: Complete, later: Complete) -> Fault | None:
    """Checks a result that a leader reports for an order that already has one."""
    if later == first:
        return None
    return Fault(FIRST_ANSWER_STANDS, f"the customer is told {_said(first)}, but a leader reports {_said(later)}")


def _contradiction(answer: Complete, decision: OrderDecision | None, there: Mapping[str, Standing]) -> str:
    if decision is not None and (decision.commit, decision.reasons) != (answer.approved, answer.reasons):
        return "the log records another decision"
    for name, standing in there.items():
        if standing.done and not answer.approved:
            return f"{name} commits the order"
        if answer.approved and not standing.done and not standing.held:
            return f"{name} releases the order"
    captured = there[PAYMENT].attempt if there[PAYMENT].done else None
    if captured is not None and answer.confirmation_code not in ("", code_of(captured)):
        return f"the payment is captured with {code_of(captured)}"
    return ""


def _said(answer: Complete) -> str:
    details = answer.confirmation_code or ", ".join(reason.code for reason in answer.reasons)
    return f"'{'approved' if answer.approved else 'rejected'}' ({details})"
