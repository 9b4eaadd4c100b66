"""A test that hangs where pytest-timeout cannot stop it ends the run, and is named."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from deploy.compose_file import ROOT

TESTS = """
import threading, pytest

def never_returns():
    threading.Event().wait()

@pytest.fixture
def hanging_teardown():
    yield
    never_returns()

def test_teardown_after_a_failure(hanging_teardown):
    assert False

@pytest.mark.timeout(0.1)
def test_lost_timeout():
    never_returns()
"""
# This stands for an event loop that swallows pytest-timeout's exception, or for native code that never receives it.
NO_TIMER = "def pytest_timeout_set_timer(item, settings): return True"


@pytest.mark.parametrize("name", ["test_teardown_after_a_failure", "test_lost_timeout"])
def test_a_hang_ends_the_run_with_its_name_and_stack(tmp_path: Path, name: str) -> None:
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / "conftest.py").write_text(NO_TIMER)
    options = (
        "-c",
        "pyproject.toml",
        f"--confcutdir={tmp_path}",
        # Without this, pytest ends by deleting the temporary folders of earlier runs, which can take many minutes.
        f"--basetemp={tmp_path}/base",
        "-o",
        "teardown_timeout=2",
        "-p",
        "no:schemathesis",
        "-p",
        "no:cacheprovider",
    )
    command = (sys.executable, "-m", "pytest", *options, "-n", "1", f"{tmp_path}/test_it.py", "-k", name)
    run = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=300, check=False)
    assert run.returncode == pytest.ExitCode.TESTS_FAILED
    assert re.findall(r"^worker 'gw\d+' crashed while running '.*::(\w+)'$", run.stdout, re.MULTILINE) == [name]
    assert "in never_returns" in run.stderr
