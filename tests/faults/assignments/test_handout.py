"""The handout works by itself, and has no answers."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import msgspec
import psutil
import pytest

from assignments.marking.handout.__main__ import build
from assignments.marking.mistakes import MISTAKES, SOLUTIONS
from assignments.marking.tasks import ASSIGNMENT_NAMES


@pytest.fixture(scope="module")
def handout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("course") / "handout"
    build(folder)
    (folder.parent / "packages").mkdir()
    for package in (msgspec, psutil):
        assert f"{package.__name__}==" in (folder / "requirements.txt").read_text()
        (folder.parent / "packages" / package.__name__).symlink_to(Path(package.__file__).parent)
    return folder


def marked(handout: Path, *arguments: str | Path) -> dict:
    """Runs the handout's marker with no package but those that it installs."""
    command = [sys.executable, "-S", "-m", "assignments.marking", *arguments, "--json"]
    environment = os.environ | {"PYTHONPATH": str(handout.parent / "packages")}
    result = subprocess.run(command, cwd=handout, env=environment, capture_output=True, text=True, check=False)
    assert result.stdout, result.stderr
    return json.loads(result.stdout)


# Not in CI: each task takes seconds. In CI, the next test runs the handout's marker on three wrong files.
@pytest.mark.slow
@pytest.mark.parametrize("assignment", ASSIGNMENT_NAMES)
def test_it_marks_each_task(handout, assignment):
    assert marked(handout, assignment)["message"].endswith(" is not written yet")
    assert f"`{assignment}`" in (handout / "README.md").read_text()


@pytest.mark.parametrize("name", ["merge_adds", "commits_alone", "commits_twice"])
def test_it_draws_a_counterexample(handout, name, tmp_path):
    verdict = marked(handout, MISTAKES[name].assignment, MISTAKES[name].write(tmp_path))
    assert verdict["property"] == MISTAKES[name].breaks
    assert json.dumps(verdict["steps"][-1]) in Path(verdict["recording"]).read_text()


@pytest.mark.slow
@pytest.mark.parametrize("assignment", ASSIGNMENT_NAMES)
def test_a_model_answer_passes(handout, assignment, tmp_path):
    answer = "../raft_node/solutions/plain.py" if assignment == "raft_node" else f"{assignment}.py"
    assert marked(handout, assignment, shutil.copy(SOLUTIONS / answer, tmp_path))["passed"]


def test_a_file_that_imports_the_product_fails(handout):
    assert marked(handout, "vector_clocks", SOLUTIONS / "product.py")["property"] == "own work"


def test_it_has_neither_answers_nor_the_shop(handout):
    files = [path.relative_to(handout) for path in handout.rglob("*.py")]
    assert {path.parts[0] for path in files} == {"assignments", "lab", "tests", "utils"}
    assert not [path for path in files if {"solutions", "raft", "mistakes.py", "mutation.py"} & set(path.parts)]
    assert not (handout / "utils/two_phase_commit/participant.py").exists()
    assert "def " not in (handout / "utils/clocks/vector_clock.py").read_text()
    assert "def step" not in (handout / "tests/faults/model/participant.py").read_text()
    assert "highest attempt seen" not in (handout / "tests/faults/model/rules.py").read_text()
    assert (handout / "assignments/marking/raft_specification.py").read_text().count("def ") == 1


def test_an_existing_folder_is_left_alone(tmp_path):
    with pytest.raises(FileExistsError):
        build(tmp_path)
    assert not list(tmp_path.iterdir())
