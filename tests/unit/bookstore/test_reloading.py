"""Source files are polled only where the file system sends no notifications, because polling misses quick saves."""

import os
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from bookstore.launcher import reloading
from utils.source import ROOT

WSL = "6.6.87.2-microsoft-standard-WSL2"


@pytest.mark.parametrize(
    ("kernel", "checkout", "variable", "polls"),
    [
        (WSL, "/home/ada/shop", "", False),
        (WSL, "/mnt/c/shop", "", True),
        (WSL, "/windows/c/shop", "true", True),
        ("6.12.0-amd64", "/mnt/disk/shop", "", False),
    ],
)
async def test_dev_polls_only_on_a_windows_drive_or_on_request(
    kernel: str, checkout: str, variable: str, polls: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    watcher = Mock(side_effect=InterruptedError)
    monkeypatch.setattr("watchfiles.main.RustNotify", watcher)
    monkeypatch.setattr("platform.uname", lambda: Mock(system="Linux", release=kernel))
    monkeypatch.setattr(reloading, "ROOT", Path(checkout))
    monkeypatch.setenv("WATCHFILES_FORCE_POLLING", variable)
    with pytest.raises(InterruptedError):
        await reloading.reload_on_save(Mock(), print)
    _folders, _debug, force_polling, *_ = watcher.call_args.args
    assert force_polling is polls


@pytest.mark.parametrize(("file_system", "variable"), [("ext2/ext3", "false"), ("v9fs", "")])
def test_a_container_does_not_poll_a_linux_disk(file_system: str, variable: str, tmp_path: Path) -> None:
    programs = {"find": "true", "stat": f"echo {file_system}", "python": "echo $WATCHFILES_FORCE_POLLING"}
    for name, command in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{command}\n")
        (tmp_path / name).chmod(0o755)
    script = [ROOT / "docker/reload.sh", "python", "-m", "payment"]
    assert subprocess.check_output(script, env={"PATH": os.fspath(tmp_path)}, text=True).strip() == variable
