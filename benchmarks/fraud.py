"""Measures precision and recall of fraud detection on two weeks of synthetic orders.

python -m benchmarks.fraud [--seed N]

The behaviours in benchmarks/fraud_behaviours.py do not depend on the rules. The rules' weights were tuned on the
default seed, so other seeds are a fairer test. The output has the outcome for each behaviour and for each scenario of
benchmarks/fraud_scenarios.py, both in a demonstration and in a live shop, which sees no card. Precision and recall
follow, and a JSON summary is the last line.
"""

import argparse
import json
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from benchmarks.fraud_behaviours import Behaviours, Labelled
from benchmarks.fraud_scenarios import Scenarios
from fraud_detection.config import FraudDetectionConfig
from fraud_detection.detector import Detector
from fraud_detection.fingerprint import Fingerprints
from tests.support.environment import isolate
from utils.catalogue import load_catalogue

USUAL_SEED: Final = 48_611
PRECISION_MIN: Final = 0.95
RECALL_MIN: Final = 0.85


# The name of a behaviour, and whether it is fraud.
Kind = tuple[str, bool]


@dataclass
class Measurement:
    """Counts orders by behaviour and outcome."""

    orders: Counter[Kind] = field(default_factory=Counter)
    rejected: Counter[Kind] = field(default_factory=Counter)
    reviewed: Counter[Kind] = field(default_factory=Counter)

    @property
    def precision(self) -> float:
        """The fraction of rejected orders that were fraudulent."""
        return _fraud(self.rejected) / max(1, self.rejected.total())

    @property
    def recall(self) -> float:
        """The fraction of fraudulent orders that were rejected."""
        return _fraud(self.rejected) / max(1, _fraud(self.orders))

    def stopped_share(self, *, fraudulent: bool) -> float:
        """The fraction of fraudulent or of honest orders that were rejected or flagged for review."""
        kinds = [kind for kind in self.orders if kind[1] == fraudulent]
        stopped = sum(self.rejected[kind] + self.reviewed[kind] for kind in kinds)
        return stopped / max(1, sum(self.orders[kind] for kind in kinds))

    def table(self) -> str:
        lines = [f"{'behaviour':<16} {'':<6} {'orders':>7} {'rejected':>9} {'to review':>10}"]
        for kind, count in self.orders.items():
            outcome = f"{count:>7} {self.rejected[kind]:>9} {self.reviewed[kind]:>10}"
            lines.append(f"{kind[0]:<16} {'fraud' if kind[1] else 'honest':<6} {outcome}")
        return "\n".join(lines)


def _fraud(counts: Counter[Kind]) -> int:
    return sum(count for (_, fraudulent), count in counts.items() if fraudulent)


def measure(seed: int, *, is_live: bool = False) -> Measurement:
    return _judge(Behaviours(seed, load_catalogue()).orders(), is_live=is_live)


def measure_scenarios(seed: int, *, is_live: bool = False) -> Measurement:
    return _judge(Scenarios(seed).orders(), is_live=is_live)


def _judge(orders: Iterable[Labelled], *, is_live: bool) -> Measurement:
    """Uses the default rules, without generative AI and without a list of card issuers."""
    detector = Detector(FraudDetectionConfig(), Fingerprints("a key of the benchmark"))
    measurement = Measurement()
    for order in orders:
        facts = replace(order.facts, instrument=None) if is_live else order.facts
        if order.mistyped:
            # Only event D sees the order. It is not counted as an outcome, because event C rejects it anyway.
            detector.check_user(facts, order.at_s)
            continue
        assessment = detector.judge(facts, order.at_s)
        kind = (order.behaviour, order.fraudulent)
        measurement.orders[kind] += 1
        measurement.rejected[kind] += bool(assessment.user_reasons or assessment.payment_reasons)
        measurement.reviewed[kind] += assessment.review
    return measurement


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.fraud", description=__doc__.splitlines()[0])
    parser.add_argument("--seed", type=int, default=USUAL_SEED, help="the random seed for generating the orders")
    seed = parser.parse_args().seed
    measurement = measure(seed)
    live = measure(seed, is_live=True)
    tables = {
        "Two weeks in a demonstration": measurement,
        "Two weeks in a live shop": live,
        "Scenarios in a demonstration": measure_scenarios(seed),
        "Scenarios in a live shop": measure_scenarios(seed, is_live=True),
    }
    for heading, measured in tables.items():
        print(f"{heading}\n{measured.table()}\n")
    fraud_stopped = live.stopped_share(fraudulent=True)
    honest_stopped = live.stopped_share(fraudulent=False)
    print(f"demonstration: precision {measurement.precision:.3f}, recall {measurement.recall:.3f}")
    print(f"live shop: rejects or holds {fraud_stopped:.3f} of fraudulent and {honest_stopped:.3f} of honest orders")
    summary = {
        "seed": seed,
        "orders": measurement.orders.total(),
        "fraudulent": _fraud(measurement.orders),
        "rejected": measurement.rejected.total(),
        "to_review": measurement.reviewed.total(),
        "precision": round(measurement.precision, 4),
        "recall": round(measurement.recall, 4),
        "live_fraud_stopped": round(fraud_stopped, 4),
        "live_honest_stopped": round(honest_stopped, 4),
    }
    print(json.dumps(summary))


if __name__ == "__main__":
    isolate()
    main()
