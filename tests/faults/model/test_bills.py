"""Model-checks the real rules of bills."""

import pytest

from tests.faults.model.bill_explorer import BILL_SCENARIOS, SHORT_BILLS, explore_bill
from tests.faults.model.bill_mutants import BILL_MUTANTS
from tests.faults.model.bill_world import BillScenario


@pytest.mark.parametrize("scenario", SHORT_BILLS, ids=lambda scenario: scenario.name)
def test_the_rules_keep_the_guarantees_in_every_state(scenario: BillScenario) -> None:
    example = explore_bill(scenario).counter_example
    assert example is None, f"\n{example}"


@pytest.mark.parametrize("name", BILL_MUTANTS)
def test_the_model_checker_kills_a_mutant_of_the_rules(name: str) -> None:
    scenario, guarantee, rules = BILL_MUTANTS[name]
    example = explore_bill(BILL_SCENARIOS[scenario], rules).counter_example
    assert example is not None
    assert example.fault.guarantee == guarantee, f"\n{example}"
