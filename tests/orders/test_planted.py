"""Every bug that is planted, in Raft and on an order's way, is killed."""

import dataclasses
import subprocess
import sys
from collections.abc import Sequence

import pytest

from tests.orders import planted as on_an_orders_way
from tests.simulation import planted as in_raft, planting
from tests.simulation.planting import PlantedBug

# The cases are split into parts, so that each test ends well within its timeout.
PARTS = 8


def test_every_planted_bug_names_a_test_that_is_there() -> None:
    bugs = (*in_raft.PLANTED_BUGS, *on_an_orders_way.PLANTED_BUGS)
    assert planting.missing_killers(bugs) == []
    renamed = dataclasses.replace(bugs[0], killer=f"{bugs[0].killer}_as_it_was_called_once")
    assert planting.missing_killers([renamed]) == [renamed.killer]
    moved = dataclasses.replace(renamed, killer="tests/unit/raft/core/test_nowhere.py::test_nothing")
    with pytest.raises(AssertionError, match=r"these tests are missing, renamed perhaps: .*test_nothing"):
        planting.plant_all([moved])


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize(
    ("command", "bugs"),
    [
        (("tests.simulation", "--planted"), in_raft.PLANTED_BUGS),
        (("tests.orders",), on_an_orders_way.PLANTED_BUGS),
    ],
    ids=["in Raft", "on an order's way"],
)
def test_every_planted_bug_is_killed_by_an_assertion(
    command: Sequence[str], bugs: Sequence[PlantedBug], part: int
) -> None:
    names = [bug.name for bug in bugs[part::PARTS]]
    ended = subprocess.run([sys.executable, "-m", *command, *names], capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout[-3_000:] + ended.stderr[-1_000:]
