"""Kills real processes at each crash point of an order and of its refund.

tests/faults/crashes covers the same points, and all pairs of them, on the state machines in virtual time.
"""

from pathlib import Path

import pytest

from bookstore.testing.shop_client import CLUSTERS
from lab.faults.in_process import POINTS, points_of
from tests.support.chaos.processes import Processes
from tests.support.chaos.run import Plan, new_seed, play
from tests.support.chaos.schedule import Fault, Kind, Target
from tests.support.shop import FIXED_PAYMENT_OUTCOMES
from utils.cluster.topology import PAYMENT

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(900)]

CALM_ORDERS = 10
# The cases are split into parts, so that each test ends well within its timeout.
PARTS = 3


@pytest.mark.parametrize("part", range(PARTS))
def test_a_crash_at_any_point_breaks_no_promise(tmp_path: Path, part: int) -> None:
    victims = {str(point): cluster for cluster in (*CLUSTERS, PAYMENT) for point in points_of(cluster)}
    # The crash points are listed in protocol order, so that each process has recovered before it is killed again.
    faults = [
        Fault(Kind.CRASH, (Target(victims[str(point)], str(point)),), 0.0, CALM_ORDERS)
        for point in POINTS
        if str(point) in victims
    ]
    assert len(faults) == len(POINTS) - 2
    played = faults[part::PARTS]
    plan = Plan(new_seed(), 0.0, cycles=len(played))
    lines: list[str] = []
    with Processes(tmp_path, FIXED_PAYMENT_OUTCOMES) as machines:
        verdict = play(plan, iter(played), machines, tmp_path, lines.append)
    print("\n".join(lines))
    assert verdict.passed, "\n".join(lines)
