"""The commands of `python -m utils.identity`, as an operator uses them."""

import os
import signal
import sys
import threading
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest

from utils.identity import __main__ as command_line
from utils.identity.authority import Authorities

Run = Callable[..., str]


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Run:
    """Returns a function that runs the command and returns its output, or raises SystemExit with its error."""

    def run_it(*arguments: str, **settings: str) -> str:
        defaults = {
            "AUTHORITY_DIR": str(tmp_path / "authority"),
            "GRANTED_DIR": str(tmp_path / "granted"),
            "IDENTITIES": "order_queue/order_queue_1 operator/operator",
        }
        for name, value in (defaults | settings).items():
            monkeypatch.setenv(name, value)
        monkeypatch.setattr(sys, "argv", ["utils.identity", *arguments])
        command_line.main()
        return capsys.readouterr().out

    return run_it


def test_issue_is_idempotent_and_show_prints_the_owner(run: Run, tmp_path: Path) -> None:
    assert run("issue").count("a new certificate for spiffe://bookstore/") == 2
    assert run("issue") == ""
    shown = run("show", str(tmp_path / "granted/order_queue_1"))
    assert "spiffe://bookstore/order_queue/order_queue_1, at 127.0.0.1, localhost, order_queue_1" in shown


def test_replace_makes_every_process_trust_the_new_authority(run: Run, tmp_path: Path) -> None:
    run("issue")
    run("replace")
    for name in ("order_queue_1", "operator"):
        assert (tmp_path / "granted" / name / "ca.pem").read_text().count("BEGIN") == 2


def test_keep_renews_before_expiry_and_exits_on_sigterm(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = datetime.now(UTC)
    certificate = tmp_path / "granted/operator/cert.pem"
    seen: dict[bytes, datetime] = {}

    class Wait(threading.Event):
        """An event whose `wait` advances the fake clock instead of sleeping."""

        def wait(self, timeout: float | None = None) -> bool:
            nonlocal now
            seen.setdefault(certificate.read_bytes(), now)
            now += timedelta(seconds=timeout or 0)
            if len(seen) == 3:
                os.kill(os.getpid(), signal.SIGTERM)
            return super().wait(0)

    monkeypatch.setattr(threading, "Event", Wait)
    monkeypatch.setattr(command_line, "Authorities", partial(Authorities, now=lambda: now))
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        run("keep", CERTIFICATE_HOURS="24")
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
    first, second, third = seen.values()
    assert timedelta(hours=12) <= second - first < timedelta(hours=24)
    assert timedelta(hours=12) <= third - second < timedelta(hours=24)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"IDENTITIES": "order_queue_1"}, "IDENTITIES: 'order_queue_1' is not service/node"),
        ({"CERTIFICATE_HOURS": "100000"}, "CERTIFICATE_HOURS must be from"),
    ],
)
def test_a_wrong_setting_is_named(run: Run, tmp_path: Path, settings: dict[str, str], message: str) -> None:
    with pytest.raises(SystemExit, match=message):
        run("issue", **settings)
    assert not (tmp_path / "granted").exists()


def test_show_fails_where_there_is_no_certificate(run: Run, tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match="cannot be read"):
        run("show", str(tmp_path))
