"""One minute of chaos with a random seed. A failure prints the command that replays the schedule."""

import itertools
from collections.abc import Collection
from pathlib import Path

import pytest

from tests.chaos.cuts import CUTS
from tests.chaos.processes import Processes
from tests.chaos.run import FIXED_PAYMENT_OUTCOMES, Plan, new_seed, run
from tests.chaos.schedule import Kind, schedule

pytestmark = pytest.mark.system

SECONDS = 60


def seed_with_a_partition(possible: Collection[Kind]) -> int:
    """Returns a seed whose schedule has an early partition, so that even a slow run injects one."""
    while True:
        plan = Plan(new_seed(), SECONDS)
        if any(fault.kind in CUTS for fault in itertools.islice(schedule(plan.seed, possible), plan.cycles_min)):
            return plan.seed


def test_minute_of_chaos_breaks_no_promise(tmp_path: Path) -> None:
    machines = Processes(tmp_path, FIXED_PAYMENT_OUTCOMES)
    plan = Plan(seed_with_a_partition(machines.harms), SECONDS)
    lines: list[str] = []

    def say(line: str) -> None:
        lines.append(line)
        print(line)

    with machines:
        verdict = run(plan, machines, tmp_path, say)
    report = "\n".join(lines)
    assert verdict.passed, f"replay with: {plan.command}\n{report}"
    print(verdict.summary())
