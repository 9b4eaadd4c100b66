"""`bookstore up` checks the host before starting the shop, and tolerates a full disk or an unavailable node."""

import asyncio
import errno
import io
import os
import re
from collections import Counter
from pathlib import Path
from unittest.mock import Mock

import pytest
from rich.console import Console

from bookstore.cli import up
from bookstore.launcher import lifecycle, runner, state, system
from bookstore.launcher.lifecycle import CannotStart
from bookstore.launcher.runner import Runner
from bookstore.launcher.system import PAGE, PORTS
from tests.support.bookstore.runners import unstarted
from utils.cluster.topology import BACK_OFFICE, ORCHESTRATOR, PAYMENT


async def reports_until(event: asyncio.Event, bookstore: Runner) -> None:
    """Runs the progress report until `event` is set, and fails if the report exits first."""
    report = asyncio.create_task(up._report(bookstore, Mock(link=""), asyncio.get_running_loop().time()))
    done, _ = await asyncio.wait((report, asyncio.create_task(event.wait())), return_when="FIRST_COMPLETED")
    assert report not in done
    report.cancel()


def refusal(folder: Path, ports: dict[str, int]) -> str:
    """Returns the message with which `up` exits after a failed machine check."""
    with pytest.raises(CannotStart) as raised:
        lifecycle._check_machine(folder, ports)
    return up._with_advice(raised.value, folder)


class FileOnFullDisk(io.StringIO):
    """Fails every write with ENOSPC. It stands in for /dev/full, which macOS lacks."""

    def write(self, text: str) -> int:
        raise OSError(errno.ENOSPC, "No space left on device")


async def test_a_bookstore_keeps_running_when_the_disk_is_full(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    written = asyncio.Event()
    failures = [OSError(errno.ENOSPC, "No space left on device")]

    def write(_: Path, written_state: state.SystemState) -> None:
        if failures:
            raise failures.pop()
        written.set()

    monkeypatch.setattr(state, "write_state", write)
    monkeypatch.setattr(runner, "WRITE_RETRY_S", 0.01)
    monkeypatch.setattr(up, "console", Console(file=FileOnFullDisk()))
    bookstore = unstarted(tmp_path)
    bookstore._changed.set()
    await reports_until(written, bookstore)


def test_data_of_another_user_are_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "postgres").mkdir()
    lifecycle._check_owner(tmp_path)
    monkeypatch.setattr(os, "geteuid", lambda: tmp_path.stat().st_uid + 1)
    with pytest.raises(CannotStart, match=f"chown -R {os.geteuid()} {tmp_path}"):
        lifecycle._check_owner(tmp_path)


def test_a_file_system_without_modes_is_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(lifecycle, "DISK_BYTES_MIN", 0)
    monkeypatch.setattr(system, "ports_in_use", lambda _: {})
    tmp_path.chmod(0o777)
    lifecycle._check_machine(tmp_path, {"frontend": 1})
    make_directory = os.mkdir

    def as_on_a_windows_drive(path: str, _mode: int) -> None:
        make_directory(path)
        Path(path).chmod(0o777)

    monkeypatch.setattr(os, "mkdir", as_on_a_windows_drive)
    assert re.search(r"cannot have mode 0700 \(it gets 0777\).*WSL.*--data-dir", refusal(tmp_path, {"frontend": 1}))
    assert list(tmp_path.iterdir()) == []


def test_a_second_shop_is_advised_to_use_free_ports(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(system, "ports_in_use", dict)
    monkeypatch.setattr(lifecycle, "DISK_BYTES_MIN", 0)
    message = refusal(tmp_path, {"frontend": 1, "orchestrator": 2})
    assert re.search(r"another bookstore runs on this machine.* up --free-ports", message)


async def test_the_exit_reason_of_a_process_is_printed(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    said = asyncio.Event()
    monkeypatch.setattr(up, "_say", lambda message: said.set() if message == "It is damaged." else None)
    bookstore = unstarted(tmp_path)
    bookstore._changed.set()
    bookstore.supervisor.processes[PAGE].problem = "It is damaged."
    await reports_until(said, bookstore)


async def test_an_unavailable_node_does_not_prevent_the_start(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    ready = asyncio.Event()

    def write(_: Path, written_state: state.SystemState) -> None:
        if written_state.ready:
            ready.set()

    monkeypatch.setattr(state, "write_state", write)
    monkeypatch.setattr(runner, "READY_TIMEOUT_S", 0.01)
    bookstore = unstarted(tmp_path)
    for name in (ORCHESTRATOR, PAGE):
        bookstore.supervisor.processes[name].healthy = True
    await reports_until(ready, bookstore)


async def test_a_start_that_waits_for_the_owner_times_out_only_afterwards(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(runner, "READY_TIMEOUT_S", 0.01)
    bookstore = unstarted(tmp_path)
    bookstore.wait_for_owner(True)
    report = asyncio.create_task(up._report(bookstore, Mock(link=""), 0))
    assert report in (await asyncio.wait((report,), timeout=0.1))[1]
    bookstore.wait_for_owner(False)
    with pytest.raises(CannotStart, match="not ready after"):
        await report


def test_each_secret_reaches_only_the_process_that_uses_it(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("STRIPE_SECRET_KEY", "SMTP_URL"):
        monkeypatch.setenv(name, "hunter2")
        monkeypatch.setenv(f"{name}_FILE", "hunter2")
    specs = system.processes(tmp_path, PORTS, "", {})
    assert {(spec.name, name) for spec in specs for name, value in spec.environment.items() if value == "hunter2"} == {
        (PAYMENT, "STRIPE_SECRET_KEY"),
        (PAYMENT, "STRIPE_SECRET_KEY_FILE"),
        (ORCHESTRATOR, "SMTP_URL"),
        (ORCHESTRATOR, "SMTP_URL_FILE"),
        (BACK_OFFICE, "SMTP_URL"),
        (BACK_OFFICE, "SMTP_URL_FILE"),
    }


def test_a_restart_is_reported_with_its_number(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(up, "_say", say := Mock())
    process = Mock(exit_status=-9, restarts=1)
    process.name = PAYMENT
    up._report_restart(process, Counter())
    say.assert_called_once_with(f"[yellow]{PAYMENT} exited (status -9); restarting it (restart 1)")
