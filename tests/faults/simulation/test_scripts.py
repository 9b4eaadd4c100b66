"""The scripted runs still fit the code. tests/browser/lab/test_exercises.py also replays them in a browser."""

import pytest

from tests.faults.simulation.mutants_elections import takes_half_for_a_majority
from tests.faults.simulation.mutants_replication import commits_entries_of_older_terms_by_counting
from tests.faults.simulation.mutants_storage import syncs_the_vote_only_with_the_next_entries
from tests.faults.simulation.mutation import Mutant
from tests.faults.simulation.scripts import run_script


@pytest.mark.parametrize(
    ("script", "mutant", "guarantee"),
    [
        ("lost-vote", syncs_the_vote_only_with_the_next_entries, "Election Safety"),
        ("old-entry", commits_entries_of_older_terms_by_counting, "State Machine Safety"),
    ],
)
def test_a_script_breaks_its_guarantee_only_with_the_mutant(
    script: str, mutant: Mutant, guarantee: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_script(script, mutant, None)
    assert f"{guarantee} is broken" in capsys.readouterr().out
    assert run_script(script, None, None)
    assert "is broken" not in capsys.readouterr().out


def test_a_run_that_leaves_its_script_is_not_narrated(capsys: pytest.CaptureFixture[str]) -> None:
    assert not run_script("old-entry", takes_half_for_a_majority, None)
    assert capsys.readouterr().out.endswith("after step 1: node_2 does not elect node_1 in term 1\n")
