"""Prints each figure beside its goal, and judges the last version."""

import math
import statistics
from collections import defaultdict
from collections.abc import Sequence
from typing import Final, NamedTuple

from benchmarks.failover.conditions import CONDITIONS, SALES_S, STARVED_PERCENT
from benchmarks.failover.shop import FAILOVER_S_MAX, KILLED, STOPPED
from bookstore.cli.table import print_table, table_of

MISSED: Final = "MISSED"
# The seconds until the next approved order on a calm machine. The system simulator has the same limits.
_GOALS_S: Final = {STOPPED: 3.0, KILLED: 1.5}
# With etcd, the next leader must wait until its predecessor's lease has expired, whatever the fault was.
_ETCD_GOAL_S: Final = 5.0
# The orders that a starved shop must approve in each repetition, on average.
_SALES_GOAL: Final = 3
_NONE: Final = "-"


class Case(NamedTuple):
    condition: str
    cluster: str
    fault: str


class Report:
    def __init__(self, versions: Sequence[str], engine: str) -> None:
        self._versions = versions
        self._engine = engine
        self._failovers_s: dict[Case, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
        self._sales: dict[str, list[int]] = defaultdict(list)

    def add_failover(self, case: Case, version: str, seconds: float) -> None:
        self._failovers_s[case][version].append(seconds)

    def add_sales(self, version: str, orders: int) -> None:
        self._sales[version].append(orders)

    def rows(self) -> list[list[str]]:
        """Each row has the condition, what is measured, a figure for each version, the goal and the verdict."""
        rows = [self._failover_row(case) for case in self._failovers_s]
        return [*rows, self._sales_row()] if self._sales else rows

    def print(self) -> None:
        table = table_of("condition", "figure", *self._versions, "goal", "verdict", numbers=(*self._versions, "goal"))
        for row in self.rows():
            table.add_row(*row)
        print_table(table)

    def _failover_row(self, case: Case) -> list[str]:
        condition = CONDITIONS[case.condition]
        samples = self._failovers_s[case]
        figures = [_seconds(samples.get(version, ())) for version in self._versions]
        row = [condition.label, f"seconds, leader of the {case.cluster} {case.fault}", *figures]
        calm_goal_s = _ETCD_GOAL_S if self._engine == "etcd" else _GOALS_S[case.fault]
        goal_s = condition.goal_ratio * calm_goal_s
        judged = samples.get(self._versions[-1])
        verdict = _verdict(is_met=statistics.median(judged) <= goal_s) if judged else _NONE
        return [*row, f"≤ {goal_s:.2f}", verdict]

    def _sales_row(self) -> list[str]:
        # After Ctrl-C, one version may have completed more repetitions than another.
        repetitions = min(map(len, self._sales.values()))
        sums = {version: sum(orders[:repetitions]) for version, orders in self._sales.items()}
        figures = [str(sums.get(version, _NONE)) for version in self._versions]
        runs = f", sum of {repetitions} runs" if repetitions > 1 else ""
        row = [f"{STARVED_PERCENT} % of one core", f"orders approved in {SALES_S:.0f} s{runs}", *figures]
        goal = _SALES_GOAL * repetitions
        judged = sums.get(self._versions[-1])
        verdict = _NONE if judged is None else _verdict(is_met=judged >= goal)
        return [*row, f"≥ {goal}", verdict]


def _verdict(*, is_met: bool) -> str:
    return "met" if is_met else MISSED


def _seconds(samples: Sequence[float]) -> str:
    """Returns the median, and the range if there are several samples."""
    if not samples:
        return _NONE
    median = format_seconds(statistics.median(samples))
    if len(samples) == 1:
        return median
    return f"{median} ({format_seconds(min(samples))} to {format_seconds(max(samples))})"


def format_seconds(seconds: float) -> str:
    return f"> {FAILOVER_S_MAX:.0f}" if math.isinf(seconds) else f"{seconds:.2f}"
