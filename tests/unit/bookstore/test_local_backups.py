"""Where `bookstore up` puts a live shop's backups, and when it starts their process."""

import argparse
import asyncio
import contextlib
import errno
import os
import shutil
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from bookstore.backup import keys
from bookstore.cli import backup
from bookstore.launcher import data_files, state, supervisor
from bookstore.launcher.backups import LocalBackups, all_default_folders, default_folder
from tests.support.bookstore.runners import unstarted
from utils.config import ConfigError


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("BACKUP_DIR", "BACKUP_EVERY", "BACKUP_KEEP", "BACKUP_ENCRYPT_TO"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "home"))
    (tmp_path / "shop").mkdir()
    return tmp_path / "shop"


def file_of(shop: Path) -> Path:
    command = LocalBackups(shop).prepare().command
    return Path(command[command.index("backup") + 1])


def test_a_reset_keeps_the_backups_and_the_next_shop_does_not_take_them_for_its_own(shop: Path) -> None:
    (file := file_of(shop)).touch()
    assert (file_of(shop), file.parent.stat().st_mode & 0o777) == (file, 0o700)
    (shop / state.LOCK_FILE).touch()
    data_files.delete(shop)
    shop.mkdir()
    assert file.exists()
    assert file_of(shop) != file


def test_a_home_that_cannot_be_read_hides_only_its_own_backups(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    real_stat = os.stat

    def stat(path: Path, **options: Any) -> os.stat_result:
        # Permissions would not stop root.
        if str(path).startswith(os.environ["XDG_DATA_HOME"]):
            raise PermissionError(errno.EACCES, "Permission denied", path)
        return real_stat(path, **options)

    (beside := shop.with_name("shop-backups")).mkdir()
    monkeypatch.setattr(os, "stat", stat)
    assert all_default_folders(shop) == [beside]


def test_a_folder_that_the_owner_named_is_not_created(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BACKUP_DIR", str(shop.with_name("disk")))
    assert file_of(shop).parent == shop.with_name("disk")
    assert list(shop.parent.iterdir()) == [shop]


def test_a_start_without_the_variables_keeps_the_folder_and_the_encryption(shop: Path) -> None:
    with mock.patch.dict("os.environ", BACKUP_DIR="disk", BACKUP_KEEP="3", BACKUP_ENCRYPT_TO="age1x"):
        first = LocalBackups(shop).prepare()
    assert first.environment["BACKUP_ENCRYPT_TO"] == "age1x"
    with contextlib.chdir(shop):
        later = LocalBackups(shop).prepare()
    assert (later.command, later.environment["BACKUP_ENCRYPT_TO"]) == (first.command, "age1x")
    assert file_of(shutil.copytree(shop, shop.with_name("copy"))) != file_of(shop)
    with mock.patch.dict("os.environ", BACKUP_DIR=""):
        LocalBackups(shop)
    assert file_of(shop).parent == default_folder(shop)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("BACKUP_EVERY", "daily"),
        ("BACKUP_KEEP", "0"),
        ("BACKUP_DIR", "{shop}/copies"),
        ("BACKUP_ENCRYPT_TO", "AGE-SECRET-KEY-1"),
    ],
)
def test_a_wrong_setting_stops_the_start(shop: Path, monkeypatch: pytest.MonkeyPatch, name: str, value: str) -> None:
    monkeypatch.setenv(name, value.format(shop=shop))
    with pytest.raises(ConfigError, match=name):
        unstarted(shop)
    assert not (shop / "backup_settings.json").exists()


@pytest.mark.parametrize(("every", "started"), [("", [0, 1, 1]), ("off", [0, 0, 0])])
async def test_the_process_starts_once_when_the_shop_goes_live(
    shop: Path, monkeypatch: pytest.MonkeyPatch, every: str, started: list[int]
) -> None:
    monkeypatch.setenv("BACKUP_EVERY", every)
    runner, counts = unstarted(shop), []
    for process in runner.supervisor.processes.values():
        process.healthy = True
    with mock.patch.object(runner.supervisor, "start_job") as start_job:
        async with contextlib.aclosing(runner.states("the lab's link")) as states:
            for link in ("the lab's link", "", ""):
                runner.set_lab_link(link)
                await anext(states)
                counts.append(start_job.call_count)
    assert counts == started
    assert default_folder(shop).exists() == any(started)


async def test_a_process_that_could_not_be_started_is_tried_again(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    retried, errors = asyncio.Event(), [OSError(errno.EAGAIN, "Resource temporarily unavailable")]

    async def start(*_: object, **__: object) -> None:
        if errors:
            raise errors.pop()
        retried.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(asyncio, "create_subprocess_exec", start)
    monkeypatch.setattr(supervisor, "RESTART_DELAY_S_MAX", 0)
    spec = LocalBackups(shop).prepare()
    supervising = supervisor.Supervisor([spec], shop, mock.Mock(), on_change=lambda: None)
    supervising.start_job(spec)
    try:
        await asyncio.wait_for(retried.wait(), 10)
    finally:
        await supervising.stop()


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_shop_from_an_encrypted_backup_goes_on_encrypting(shop: Path, is_encrypted: bool) -> None:
    file, key_file = shop.with_name("shop.backup"), shop.with_name("backup.key")
    public_key = keys.create_key(key_file)
    file.write_bytes(b"age-encryption.org/v1" if is_encrypted else b"plain")
    backup.add_parser((parser := argparse.ArgumentParser()).add_subparsers())
    arguments = parser.parse_args(["restore", str(file), "--identity", str(key_file)])
    with mock.patch.multiple(backup, restore=mock.DEFAULT, signal=mock.DEFAULT, _show=mock.DEFAULT):
        arguments.run(shop, arguments)
    environment = LocalBackups(shop).prepare().environment
    assert environment["BACKUP_ENCRYPT_TO"] == (public_key if is_encrypted else "")
