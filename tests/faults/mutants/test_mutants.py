"""Mutation testing: every mutant of Raft and of order processing is killed."""

import dataclasses
import subprocess
import sys
from collections.abc import Sequence

import pytest

from tests.faults.mutants import mutants as in_orders
from tests.faults.simulation import mutants as in_raft, mutation
from tests.faults.simulation.mutation import Mutant

# The mutants are split across this many tests, so that each test finishes well within its timeout.
PARTS = 8


def test_every_mutant_names_an_existing_test() -> None:
    mutants = (*in_raft.MUTANTS, *in_orders.MUTANTS)
    assert mutation.missing_killers(mutants) == []
    renamed = dataclasses.replace(mutants[0], killer=f"{mutants[0].killer}_as_it_was_called_once")
    assert mutation.missing_killers([renamed]) == [renamed.killer]
    moved = dataclasses.replace(renamed, killer="tests/unit/raft/core/test_nowhere.py::test_nothing")
    with pytest.raises(AssertionError, match=r"these tests are missing, renamed perhaps: .*test_nothing"):
        mutation.run_mutants([moved])


def test_every_mutant_patches_code_that_exists() -> None:
    for mutant in (*in_raft.MUTANTS, *in_orders.MUTANTS):
        with pytest.MonkeyPatch.context() as patch:
            # This raises AttributeError if its target was renamed.
            mutant.apply(patch)


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize(
    ("command", "mutants"),
    [
        (("tests.faults.simulation", "--mutants"), in_raft.MUTANTS),
        (("tests.faults.mutants",), in_orders.MUTANTS),
    ],
    ids=["in Raft", "in orders"],
)
def test_every_mutant_is_killed_by_an_assertion(command: Sequence[str], mutants: Sequence[Mutant], part: int) -> None:
    names = [mutant.name for mutant in mutants[part::PARTS]]
    process = subprocess.run([sys.executable, "-m", *command, *names], capture_output=True, text=True, check=False)
    assert process.returncode == 0, process.stdout[-3_000:] + process.stderr[-1_000:]
