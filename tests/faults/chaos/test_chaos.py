"""Short chaos runs. A failure prints the command that replays the schedule."""

import itertools
from collections.abc import Collection
from pathlib import Path

import pytest

from tests.support.chaos.cuts import CUTS
from tests.support.chaos.live import run as live
from tests.support.chaos.machines import possible_faults
from tests.support.chaos.processes import Processes
from tests.support.chaos.run import Plan, new_seed, run
from tests.support.chaos.schedule import Kind, schedule
from tests.support.shop import FIXED_PAYMENT_OUTCOMES

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

SECONDS = 60
# The first faults of this seed are a kill, a kill of everything, another kill and a partition.
LIVE_PLAN = Plan(seed=1, seconds=0, cycles=4, where="--live")
# This seed empties a queue node's disk while a peer lags, which loses orders with RAFT_RECOVERY=off.
DISKS_PLAN = Plan(seed=4, seconds=0, cycles=4, disks=True)


def seed_with_a_partition(possible: Collection[Kind]) -> int:
    """Returns a seed whose schedule has an early partition, so that even a slow run injects one."""
    while True:
        plan = Plan(new_seed(), SECONDS)
        if any(fault.kind in CUTS for fault in itertools.islice(schedule(plan.seed, possible), plan.cycles_min)):
            return plan.seed


def test_minute_of_chaos_breaks_no_promise(tmp_path: Path) -> None:
    machines = Processes(tmp_path, FIXED_PAYMENT_OUTCOMES)
    plan = Plan(seed_with_a_partition(possible_faults(machines)), SECONDS)
    lines: list[str] = []

    def say(line: str) -> None:
        lines.append(line)
        print(line)

    with machines:
        verdict = run(plan, machines, tmp_path, say)
    report = "\n".join(lines)
    assert verdict.passed, f"replay with: {plan.command}\n{report}"
    print(verdict.summary())


@pytest.mark.timeout(900)
def test_each_damage_of_a_disk_heals_and_breaks_no_promise(tmp_path: Path) -> None:
    lines: list[str] = []
    with Processes(tmp_path, FIXED_PAYMENT_OUTCOMES) as machines:
        verdict = run(DISKS_PLAN, machines, tmp_path, lines.append)
    assert verdict.passed, "\n".join(lines)


@pytest.mark.timeout(900)
def test_a_live_shop_agrees_with_its_failing_providers(tmp_path: Path) -> None:
    lines: list[str] = []
    verdict = live.run(LIVE_PLAN, tmp_path, lines.append)
    assert verdict.passed, "\n".join(lines)
    print(verdict.summary())
