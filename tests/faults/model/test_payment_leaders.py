"""Model-checks two real payment nodes that both believe that they lead."""

import pytest

from tests.faults.model.payment_explorer import PAYMENT_MUTANTS, PAYMENT_SCENARIOS, explore_payment


@pytest.mark.parametrize("scenario", PAYMENT_SCENARIOS)
def test_two_leaders_keep_the_guarantees_in_every_state(scenario: str) -> None:
    explored = explore_payment(scenario)
    assert explored.is_complete, f"\n{explored.counter_example}"


@pytest.mark.parametrize("name", PAYMENT_MUTANTS)
def test_the_model_checker_kills_a_mutant_of_the_replication(name: str) -> None:
    replication, guarantee = PAYMENT_MUTANTS[name]
    example = explore_payment("payment-two-leaders", replication).counter_example
    assert example is not None
    assert example.fault.guarantee == guarantee, f"\n{example}"
