"""The result of a chaos run."""

import itertools
import json
import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.support.chaos.checker import DOUBLE_CHARGES, LOSSES, OVERSALES, Rule, Violation
from tests.support.chaos.gaps import Gap
from tests.support.chaos.history import APPROVED, PENDING, REFUNDED, REJECTED

ORDERS_MIN = 200
# A run is conclusive only if each of these responses occurs. A missing response means that buyers never competed for
# stock, or that some code path went untested.
REQUIRED_RESPONSES = (
    APPROVED,
    f"{REJECTED} out_of_stock",
    f"{REJECTED} payment_declined",
    PENDING,
    REFUNDED,
    "no response",
)
# The minimum number of dispatched orders. With fewer, the priority check is inconclusive.
HANDED_OUT_MIN = 100
VIOLATIONS_SHOWN_MAX = 50


@dataclass(frozen=True)
class Verdict:
    """The findings of a chaos run.

    `responses` counts the responses by kind. `gaps` maps each kind of fault to the longest time that passed without a
    completed order. `handed_out` is the number of orders that the queue dispatched, according to its log.
    """

    orders: int
    fault_cycles: int
    violations: list[Violation]
    gaps: dict[str, Gap]
    responses: Counter[str]
    cycles_min: int
    handed_out: int
    # The longest acceptable wait for the next completed order during a single-node fault.
    gap_s_max: float = math.inf
    # If the run ended early because the system did not recover from a fault, this describes the failure.
    unrecovered: str = ""
    # What people did besides ordering, by kind.
    deeds: Counter[str] = field(default_factory=Counter)
    # The responses and deeds without which the run is inconclusive.
    required: tuple[str, ...] = REQUIRED_RESPONSES
    # More lines for the report, and more fields for the summary.
    details: tuple[str, ...] = ()
    figures: dict[str, int] = field(default_factory=dict)

    @property
    def longest_gap_s(self) -> float:
        """The longest wait for a completed order during a single-node fault (a kill, a pause or a partition)."""
        return max((gap.length_s for gap in self.gaps.values() if gap.one_node), default=0.0)

    @property
    def inconclusive(self) -> str:
        """Why the run is inconclusive, or "" if it is not."""
        if self.orders < ORDERS_MIN:
            return f"{self.orders} orders, fewer than {ORDERS_MIN}"
        if self.fault_cycles < self.cycles_min:
            return f"{self.fault_cycles} faults, fewer than {self.cycles_min}"
        if self.handed_out < HANDED_OUT_MIN:
            return f"{self.handed_out} orders in the queue's logs, fewer than {HANDED_OUT_MIN}"
        missing = [what for what in self.required if not self.responses[what] + self.deeds[what]]
        return f"this never happened: {', '.join(missing)}" if missing else ""

    @property
    def passed(self) -> bool:
        return not (self.violations or self.inconclusive or self.unrecovered or self.stalled)

    @property
    def stalled(self) -> str:
        """Returns an error message if no order completed for longer than `gap_s_max`, and "" otherwise."""
        is_too_long = self.longest_gap_s > self.gap_s_max
        return (
            f"no order completed in {self.longest_gap_s:.2f} s, and {self.gap_s_max} are allowed" if is_too_long else ""
        )

    def report(self) -> Iterator[str]:
        """Yields the lines of a human-readable report."""
        for response, count in self.responses.most_common():
            yield f"  {count:6} responses: {response}"
        for deed, count in self.deeds.most_common():
            yield f"  {count:6} times: {deed}"
        for phase, gap in self.gaps.items():
            yield f"  longest gap {gap.length_s:6.2f} s, from {gap.from_s:.1f} s: {phase}"
        yield from self.details
        for violation in itertools.islice(self.violations, VIOLATIONS_SHOWN_MAX):
            yield f"  VIOLATION {violation}"
        if self.unrecovered:
            yield f"  NOT RECOVERED: {self.unrecovered}"
        if self.stalled:
            yield f"  STALLED: {self.stalled}"
        if self.inconclusive:
            yield f"  INCONCLUSIVE: {self.inconclusive}"

    def summary(self) -> str:
        """Returns the result as one line of JSON."""

        def count(rules: tuple[Rule, ...]) -> int:
            return sum(violation.rule in rules for violation in self.violations)

        return json.dumps(
            {
                "orders": self.orders,
                "fault_cycles": self.fault_cycles,
                "violations": len(self.violations),
                "lost": count(LOSSES),
                "double_charges": count(DOUBLE_CHARGES),
                "oversold": count(OVERSALES),
                "longest_gap_s": round(self.longest_gap_s, 2),
                **self.figures,
            }
        )
