"""Compares the costs with their goals, and prints them."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from benchmarks.features.meter import Cost
from benchmarks.features.rows import Command, Job, Row, SlowStep

SCALE: Final = 10
GROWTH_MAX: Final = 1.3
# The subtracted idle use varies by about this much, so a smaller difference between the shops shows nothing.
NOISE_MS: Final = 10.0


class Costs(NamedTuple):
    small: Cost
    large: Cost


@dataclass(frozen=True)
class Yardsticks:
    """The total CPU times, in milliseconds, that the goals are multiples of."""

    import_grpc_ms: float
    order_page_ms: float
    # The others are of the large shop.
    write_ms: float
    slow_steps_ms: Mapping[SlowStep, float]
    exports_ms: Mapping[Job, float]


class Gap(NamedTuple):
    """`factor` is the large shop's cost divided by the goal's limit, so a row misses its goal above 1."""

    factor: float
    goal: str


def widest_gap(row: Row, costs: Costs, yardsticks: Yardsticks) -> Gap:
    start_ms = 2 * yardsticks.import_grpc_ms if isinstance(row, Command) else 0
    small_ms = costs.small.total_ms
    if row.job is not Job.ONE:
        limits_ms = {"linear": GROWTH_MAX * SCALE * small_ms + NOISE_MS}
        if row.job is not Job.ALL:
            limits_ms["library"] = start_ms + 2 * yardsticks.exports_ms[row.job]
    else:
        limits_ms = {"growth": max(GROWTH_MAX * small_ms, small_ms + NOISE_MS)}
        # A row cannot earn a higher limit by committing more entries in a larger shop.
        needed_ms = min(costs.small.commits, costs.large.commits) * yardsticks.write_ms
        if row.slow_step is not None:
            needed_ms += yardsticks.slow_steps_ms[row.slow_step]
        if isinstance(row, Command):
            limits_ms["command"] = start_ms + yardsticks.order_page_ms + needed_ms
        else:
            limits_ms["page"] = 3 * yardsticks.order_page_ms + needed_ms
        if row.slow_step is SlowStep.RESTART:
            # A process that starts loads the whole catalogue.
            del limits_ms["growth"]
    return max(Gap(costs.large.total_ms / limit_ms, goal) for goal, limit_ms in limits_ms.items())


def print_table(measured: Iterable[tuple[Row, Costs]], yardsticks: Yardsticks) -> None:
    lines = [(widest_gap(row, costs, yardsticks), row.name, costs) for row, costs in measured]
    print(f"\nCPU time in ms. `import grpc` takes {yardsticks.import_grpc_ms:.0f}", end="")
    print(f", an order's page {yardsticks.order_page_ms:.0f}, and a replicated write {yardsticks.write_ms:.1f}.")
    for step, cost_ms in yardsticks.slow_steps_ms.items():
        print(f"The step {step.name} takes {cost_ms:.0f}.")
    for job, cost_ms in yardsticks.exports_ms.items():
        print(f"The library's export {job.name} takes {cost_ms:.0f} in the large shop.")
    print(f"\n{'':15}{'small shop':>16}{'large shop':>16}")
    print(f"{'gap':>6} {'goal':8}{'command':>9}{'shop':>7}{'command':>9}{'shop':>7}{'commits':>9}")
    for gap, name, costs in sorted(lines, reverse=True):
        figures = "".join(f"{cost.caller_ms:>9.0f}{cost.shop_ms:>7.0f}" for cost in costs)
        print(f"{gap.factor:>6.2f} {gap.goal:8}{figures}{costs.large.commits or '':>9}  {name}")
    print(f"\n{sum(gap.factor > 1 for gap, _, _ in lines)} of {len(lines)} rows miss a goal.")
