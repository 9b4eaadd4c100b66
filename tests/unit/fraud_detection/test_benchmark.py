"""Fraud detection meets its precision and recall targets with the default seed and with random seeds."""

import pytest

from benchmarks.fraud import PRECISION_MIN, RECALL_MIN, USUAL_SEED, Measurement, measure, measure_scenarios
from benchmarks.fraud_behaviours import Behaviours
from utils.catalogue import load_catalogue


def test_the_usual_seed() -> None:
    measurement = measure(USUAL_SEED)
    assert measurement.precision >= PRECISION_MIN, measurement.table()
    assert measurement.recall >= RECALL_MIN, measurement.table()
    for behaviour in ("load_client", "shared_addresses", "movers", "mistyping"):
        assert measurement.orders[behaviour, False] > measurement.rejected[behaviour, False] == 0


def test_seeds_that_the_rules_were_not_tuned_on() -> None:
    """Combines the results of three seeds, because the recall of a single seed varies by 1.5 percent."""
    together = Measurement()
    for seed in (1_000_001, 1_000_002, 1_000_003):
        measurement = measure(seed)
        together.orders += measurement.orders
        together.rejected += measurement.rejected
    assert together.precision >= PRECISION_MIN, together.table()
    assert together.recall >= RECALL_MIN, together.table()


# Each scenario's rejected and flagged orders, in a demonstration and in a live shop.
OUTCOMES = {
    "school": ((1, 0), (1, 0)),
    "forwarding": ((1, 0), (1, 0)),
    "association": ((1, 0), (0, 1)),
    "american_browser": ((0, 0), (0, 0)),
    "test_cards": ((0, 0), (0, 0)),
    "one_card_family": ((0, 2), (0, 2)),
    "hall": ((0, 36), (0, 36)),
    "launch": ((0, 0), (0, 0)),
    "relays": ((0, 0), (0, 0)),
    "unusual_names": ((0, 0), (0, 0)),
    "demo_order": ((0, 0), (0, 0)),
    "tagged_contacts": ((24, 2), (0, 26)),
    "new_contacts": ((0, 26), (0, 26)),
    "one_destination": ((0, 26), (0, 26)),
}


@pytest.mark.parametrize("is_live", [False, True])
def test_each_scenario_has_its_outcome(is_live: bool) -> None:
    measured = measure_scenarios(USUAL_SEED, is_live=is_live)
    outcomes = {kind[0]: (measured.rejected[kind], measured.reviewed[kind]) for kind in measured.orders}
    assert outcomes == {name: both[is_live] for name, both in OUTCOMES.items()}


def test_there_are_enough_honest_and_fraudulent_orders() -> None:
    orders = Behaviours(1, load_catalogue()).orders()
    assert sum(order.fraudulent for order in orders) >= 400
    assert sum(not order.fraudulent for order in orders) >= 4_000
    assert [order.at_s for order in orders] == sorted(order.at_s for order in orders)


def test_a_seed_always_gives_the_same_orders() -> None:
    catalogue = load_catalogue()
    assert Behaviours(5, catalogue).orders() == Behaviours(5, catalogue).orders()
    assert Behaviours(5, catalogue).orders() != Behaviours(6, catalogue).orders()
