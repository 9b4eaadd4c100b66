"""Fraud detection meets its precision and recall targets with the default seed and with random seeds."""

from benchmarks.fraud import PRECISION_MIN, RECALL_MIN, USUAL_SEED, Measurement, measure
from benchmarks.fraud_behaviours import Behaviours
from shop_rules.catalogue import load_catalogue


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


def test_there_are_enough_honest_and_fraudulent_orders() -> None:
    orders = Behaviours(1, load_catalogue()).orders()
    assert sum(order.fraudulent for order in orders) >= 400
    assert sum(not order.fraudulent for order in orders) >= 4_000
    assert [order.at_s for order in orders] == sorted(order.at_s for order in orders)


def test_a_seed_always_gives_the_same_orders() -> None:
    catalogue = load_catalogue()
    assert Behaviours(5, catalogue).orders() == Behaviours(5, catalogue).orders()
    assert Behaviours(5, catalogue).orders() != Behaviours(6, catalogue).orders()
