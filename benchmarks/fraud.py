"""Measures precision and recall of fraud detection on two weeks of synthetic orders.

python -m benchmarks.fraud [--seed N]

The behaviours in benchmarks/fraud_behaviours.py do not depend on the rules. The rules' weights were tuned on the
default seed, so other seeds are a fairer test. The output has the outcome for each behaviour, then precision and
recall, and a JSON summary as its last line.
"""

import argparse
import json
from collections import Counter
from dataclasses import dataclass, field
from typing import Final

from benchmarks.fraud_behaviours import Behaviours
from fraud_detection.config import FraudDetectionConfig
from fraud_detection.detector import Detector
from fraud_detection.fingerprint import Fingerprints
from shop_rules.catalogue import load_catalogue
from tests.support.environment import isolate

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

    def table(self) -> str:
        lines = [f"{'behaviour':<16} {'':<6} {'orders':>7} {'rejected':>9} {'to review':>10}"]
        for kind, count in self.orders.items():
            outcome = f"{count:>7} {self.rejected[kind]:>9} {self.reviewed[kind]:>10}"
            lines.append(f"{kind[0]:<16} {'fraud' if kind[1] else 'honest':<6} {outcome}")
        return "\n".join(lines)


def _fraud(counts: Counter[Kind]) -> int:
    return sum(count for (_, fraudulent), count in counts.items() if fraudulent)


def measure(seed: int) -> Measurement:
    """Uses the default rules, without generative AI and without a list of card issuers."""
    detector = Detector(FraudDetectionConfig(), Fingerprints("a key of the benchmark"))
    measurement = Measurement()
    for order in Behaviours(seed, load_catalogue()).orders():
        if order.mistyped:
            # Only event D sees the order. It is not counted as an outcome, because event C rejects it anyway.
            detector.check_user(order.facts, order.at_s)
            continue
        assessment = detector.judge(order.facts, order.at_s)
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
    print(measurement.table())
    print(f"\nprecision {measurement.precision:.3f}, recall {measurement.recall:.3f}")
    summary = {
        "seed": seed,
        "orders": measurement.orders.total(),
        "fraudulent": _fraud(measurement.orders),
        "rejected": measurement.rejected.total(),
        "to_review": measurement.reviewed.total(),
        "precision": round(measurement.precision, 4),
        "recall": round(measurement.recall, 4),
    }
    print(json.dumps(summary))


if __name__ == "__main__":
    isolate()
    main()
