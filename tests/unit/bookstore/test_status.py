"""`bookstore status` prints a live shop's warnings."""

import os
import sys
from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli import main, warnings
from bookstore.launcher import environment, state


@pytest.mark.parametrize(
    ("found", "line"), [(["SMTP_URL is not set."], "Warning: SMTP_URL is not set."), (None, "could not be checked")]
)
def test_status_prints_the_warnings_or_says_that_they_are_unknown(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    found: list[str] | None,
    line: str,
) -> None:
    monkeypatch.setattr(environment, "prepare", lambda: None)
    monkeypatch.setattr(warnings, "current_warnings", mock.AsyncMock(return_value=found))
    monkeypatch.setattr(sys, "argv", ["bookstore", "--data-dir", str(tmp_path), "status"])
    process = state.ProcessState("orchestrator", 8081, os.getpid(), healthy=True, restarts=0)
    with state.lock(tmp_path):
        state.write_state(tmp_path, state.SystemState(os.getpid(), ready=True, page="", processes=(process,)))
        main.main()
    assert line in capsys.readouterr().out
