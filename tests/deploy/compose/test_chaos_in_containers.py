"""Injects each kind of fault once into the running containers, then some random faults from a new seed."""

import itertools
from pathlib import Path

import pytest

from bookstore.testing.shop_client import CLUSTERS
from tests.support.chaos.containers import Containers
from tests.support.chaos.run import Plan, new_seed, play
from tests.support.chaos.schedule import LEADER, Fault, Kind, Target, schedule
from tests.support.compose import Compose

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

DURATION_S = 3.0
CALM_ORDERS = 10
BY_SEED = 2
# The faults are split across several tests, so that each stays well within its timeout.
PARTS = 3


@pytest.mark.parametrize("part", range(PARTS))
def test_faults_of_containers_break_no_promise(compose: Compose, tmp_path: Path, part: int) -> None:
    machines = Containers(compose)
    leaders = itertools.cycle(Target(cluster, LEADER) for cluster in CLUSTERS)
    each = [
        Fault(kind, () if kind in (Kind.KILL_ALL, Kind.RESTART) else (next(leaders),), DURATION_S, CALM_ORDERS)
        for kind in sorted(machines.harms)[part::PARTS]
    ]
    plan = Plan(new_seed(), 0.0, cycles=len(each) + BY_SEED, where="--containers")
    faults = itertools.chain(each, schedule(plan.seed, machines.harms))
    lines = [f"seed {plan.seed}"]

    def say(line: str) -> None:
        lines.append(line)
        print(line)

    verdict = play(plan, faults, machines, tmp_path, say)
    if not verdict.passed:
        lines.append(compose.diagnostics())
    assert verdict.passed, "\n".join(lines)
    print(verdict.summary())
