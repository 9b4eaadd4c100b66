"""Model-checks the real changes to an order against the table of transitions."""

import pytest

from bookstore.shop.rules.old_formats.disputes import for_handover
from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.rules.record.order_states import PaymentState, Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.faults.model.order_explorer import EDGES, LONG_ORDERS, ORDER_SCENARIOS, SHORT_ORDERS, Edge, explore_order
from tests.faults.model.order_mutants import ORDER_MUTANTS
from tests.faults.model.order_world import OrderScenario
from utils.domain.order import PaymentMethod
from utils.domain.order_result import OrderState


def checked(scenario: OrderScenario) -> set[Edge]:
    explored, edges, records = explore_order(scenario)
    assert explored.counter_example is None, f"{scenario.name}:\n{explored.counter_example}"
    for record in records:
        logged = for_handover(record, 14)
        assert (
            logged.payment is PaymentState.PAID,
            logged.allows(Transition.HAND_OVER),
            logged.allows(Transition.MARK_READY),
        ) == as_released(record), record
    return edges


def as_released(record: ShopRecord) -> tuple[bool, bool, bool]:
    """The predicates with which format 13 guarded its commands. A released log must keep its effect."""
    order, bill = record.order, record.bill
    if bill is None:
        is_sold = record.state is OrderState.APPROVED and record.refund is None and not record.is_test
    else:
        has_money = bill.cancelled_cents < bill.price_cents or not bill.price_cents
        is_sold = bill.is_paid and bool(record.items_left) and has_money
    is_held = record.is_withdrawn or bool(bill and bill.open_notices)
    is_free = not is_held and not record.is_sent and record.delivery != b""
    pays_later = order is not None and order.instrument.method is PaymentMethod.ON_COLLECTION
    is_wanted = is_sold or (pays_later and bill is not None and bill.state is BillState.DUE)
    return is_sold, is_sold and is_free, is_wanted and is_free and record.ready is None


def test_the_changes_make_exactly_the_transitions_of_the_table_and_leave_no_dead_end() -> None:
    assert set().union(*map(checked, SHORT_ORDERS)) == set(EDGES)


@pytest.mark.slow
@pytest.mark.parametrize("scenario", LONG_ORDERS, ids=lambda scenario: scenario.name)
def test_no_combination_of_mistakes_and_requests_is_a_dead_end(scenario: OrderScenario) -> None:
    checked(scenario)


@pytest.mark.parametrize("name", ORDER_MUTANTS)
def test_the_model_checker_kills_a_mutant_of_the_changes(name: str) -> None:
    scenario, guarantee, rules = ORDER_MUTANTS[name]
    example = explore_order(ORDER_SCENARIOS[scenario], rules).explored.counter_example
    assert example is not None
    assert example.fault.guarantee == guarantee, f"\n{example}"
