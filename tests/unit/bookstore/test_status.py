"""`bookstore status` prints a live shop's warnings."""

import os
import sys
from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli import main, warnings
from bookstore.launcher import environment, state
from bookstore.launcher.ports import reserve_ports
from utils.rpc.errors import Unavailable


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


@pytest.mark.parametrize(("mail_problems", "expected"), [(["SMTP_URL is not set."],) * 2, ([], None)])
async def test_an_outage_of_postgresql_hides_no_other_warning(monkeypatch, mail_problems, expected):
    archive = mock.Mock(CheckArchive=mock.AsyncMock(side_effect=Unavailable("PostgreSQL is unavailable")))
    monkeypatch.setattr(warnings, "DatabaseClient", lambda _: mock.AsyncMock())
    monkeypatch.setattr(warnings.stored, "decode", lambda _: mock.Mock(is_live=True, stripe=False, currency="EUR"))
    monkeypatch.setattr(warnings.providers, "mail_problems", mock.AsyncMock(return_value=mail_problems))
    monkeypatch.setattr(warnings, "ArchiveServiceStub", lambda _: archive)
    system = mock.Mock(nodes=lambda cluster: [cluster], process=lambda _: mock.Mock(port=reserve_ports(1)[0]))
    assert await warnings.current_warnings(system, fresh=False) == expected
