"""`up` keeps a bookstore running on a full disk, and without one of its nodes."""

import asyncio
import errno
import io
import os
from pathlib import Path

import pytest
from rich.console import Console

from bookstore.cli import up
from bookstore.launcher import state
from bookstore.launcher.health import Prober
from bookstore.launcher.supervisor import Supervisor
from bookstore.launcher.system import ORCHESTRATOR, PAGE, ProcessSpec


async def reports_until(event: asyncio.Event, supervisor: Supervisor, changed: asyncio.Event, folder: Path) -> None:
    """Fails if the report ends before the event."""
    system = state.SystemState(1, ready=False, page="", processes=())
    started_at = asyncio.get_running_loop().time()
    report = asyncio.create_task(up._report(supervisor, changed, folder, system, started_at))
    done, _ = await asyncio.wait((report, asyncio.create_task(event.wait())), return_when="FIRST_COMPLETED")
    assert report not in done
    report.cancel()


class FileOnFullDisk(io.StringIO):
    """Like /dev/full, which macOS lacks."""

    def write(self, text: str) -> int:
        raise OSError(errno.ENOSPC, "No space left on device")


async def test_a_bookstore_runs_on_when_the_disk_is_full(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    written = asyncio.Event()
    failures = [OSError(errno.ENOSPC, "No space left on device")]

    def write(_: Path, system: state.SystemState) -> None:
        if failures:
            raise failures.pop()
        written.set()

    monkeypatch.setattr(state, "write_state", write)
    monkeypatch.setattr(up, "WRITE_AGAIN_S", 0.01)
    monkeypatch.setattr(up, "console", Console(file=FileOnFullDisk()))
    changed = asyncio.Event()
    changed.set()
    supervisor = Supervisor([ProcessSpec("page", (), {}, 1, "http")], tmp_path, Prober(""), changed.set)
    await reports_until(written, supervisor, changed, tmp_path)


def test_data_of_another_user_are_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "postgres").mkdir()
    up._check_owner(tmp_path)
    monkeypatch.setattr(os, "geteuid", lambda: tmp_path.stat().st_uid + 1)
    with pytest.raises(up.CannotStart, match=f"chown -R {os.geteuid()} {tmp_path}"):
        up._check_owner(tmp_path)


def test_a_file_system_without_modes_is_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(up, "DISK_BYTES_MIN", 0)
    monkeypatch.setattr(up, "ports_in_use", lambda _: {})
    tmp_path.chmod(0o777)
    up._check_machine(tmp_path, {"frontend": 1})
    make_directory = os.mkdir

    def as_on_a_windows_drive(path: str, _mode: int) -> None:
        make_directory(path)
        Path(path).chmod(0o777)

    monkeypatch.setattr(os, "mkdir", as_on_a_windows_drive)
    with pytest.raises(up.CannotStart, match=r"cannot have mode 0700 \(it gets 0777\).*WSL.*--data-dir"):
        up._check_machine(tmp_path, {"frontend": 1})
    assert list(tmp_path.iterdir()) == []


def test_a_second_shop_learns_how_to_start_beside_the_first(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(up, "ports_in_use", dict)
    monkeypatch.setattr(up, "DISK_BYTES_MIN", 0)
    with pytest.raises(up.CannotStart, match=r"another bookstore runs on this machine.* up --free-ports"):
        up._check_machine(tmp_path, {"frontend": 1, "orchestrator": 2})


async def test_it_says_why_a_process_has_ended(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    said = asyncio.Event()
    monkeypatch.setattr(up, "_say", lambda message: said.set() if message == "It is damaged." else None)
    changed = asyncio.Event()
    changed.set()
    supervisor = Supervisor([ProcessSpec("page", (), {}, 1, "http")], tmp_path, Prober(""), changed.set)
    supervisor.processes["page"].problem = "It is damaged."
    await reports_until(said, supervisor, changed, tmp_path)


async def test_a_node_that_stays_away_does_not_keep_the_bookstore_from_starting(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    ready = asyncio.Event()

    def write(_: Path, system: state.SystemState) -> None:
        if system.ready:
            ready.set()

    monkeypatch.setattr(state, "write_state", write)
    monkeypatch.setattr(up, "READY_TIMEOUT_S", 0.01)
    changed = asyncio.Event()
    specs = [ProcessSpec(name, (), {}, 1, "http") for name in ("order_queue_1", ORCHESTRATOR, PAGE)]
    supervisor = Supervisor(specs, tmp_path, Prober(""), changed.set)
    for name in (ORCHESTRATOR, PAGE):
        supervisor.processes[name].healthy = True
    await reports_until(ready, supervisor, changed, tmp_path)
