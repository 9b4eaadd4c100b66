"""Every bug that is planted, in Raft and on an order's way, is killed."""

import dataclasses
import subprocess
import sys
from collections.abc import Sequence

import pytest

from tests.orders import mutants as on_an_orders_way
from tests.simulation import mutants as in_raft, mutation
from tests.simulation.mutation import Mutant

# The cases are split into parts, so that each test ends well within its timeout.
PARTS = 8


def test_every_planted_bug_names_a_test_that_is_there() -> None:
    bugs = (*in_raft.MUTANTS, *on_an_orders_way.MUTANTS)
    assert mutation.missing_killers(bugs) == []
    renamed = dataclasses.replace(bugs[0], killer=f"{bugs[0].killer}_as_it_was_called_once")
    assert mutation.missing_killers([renamed]) == [renamed.killer]
    moved = dataclasses.replace(renamed, killer="tests/unit/raft/core/test_nowhere.py::test_nothing")
    with pytest.raises(AssertionError, match=r"these tests are missing, renamed perhaps: .*test_nothing"):
        mutation.plant_all([moved])


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize(
    ("command", "bugs"),
    [
        (("tests.simulation", "--planted"), in_raft.MUTANTS),
        (("tests.orders",), on_an_orders_way.MUTANTS),
    ],
    ids=["in Raft", "on an order's way"],
)
def test_every_planted_bug_is_killed_by_an_assertion(command: Sequence[str], bugs: Sequence[Mutant], part: int) -> None:
    names = [bug.name for bug in bugs[part::PARTS]]
    ended = subprocess.run([sys.executable, "-m", *command, *names], capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout[-3_000:] + ended.stderr[-1_000:]
