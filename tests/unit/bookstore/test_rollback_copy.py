"""A local shop below the floor level keeps a copy of its data, with which its old release can start again."""

import os
import shutil
from pathlib import Path
from unittest import mock

import pytest

from bookstore.launcher import rollback_copy
from bookstore.launcher.lifecycle import CannotStart
from tests.support.bookstore.stored_logs import write_log
from tests.support.formats.recorded_logs import log_of


def files_in(folder: Path) -> dict[Path, bytes]:
    return {file.relative_to(folder): file.read_bytes() for file in folder.rglob("*") if file.is_file()}


@pytest.fixture
def old_shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(os, "sync", mock.Mock())
    write_log(tmp_path, "order_queue_1", *log_of("0.2").entries)
    return tmp_path


async def test_an_old_shop_is_copied_once_and_its_copy_expires(old_shop: Path) -> None:
    before = files_in(old_shop)
    copy = await rollback_copy.keep(old_shop)
    (old_shop / "later").touch()
    assert await rollback_copy.keep(old_shop) is None
    assert files_in(copy) == before
    os.utime(copy, (0, 0))
    await rollback_copy.keep(old_shop)
    assert not copy.exists()


@pytest.mark.parametrize("release", ["", "1.2"], ids=["new", "at the floor"])
async def test_no_other_shop_is_copied(tmp_path: Path, release: str) -> None:
    if release:
        write_log(tmp_path, "order_queue_1", *log_of(release).entries)
    assert await rollback_copy.keep(tmp_path) is None
    assert not (tmp_path / rollback_copy.FOLDER).exists()


async def test_an_old_shop_does_not_start_without_its_copy(old_shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    before = files_in(old_shop)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: mock.Mock(free=0))
    with pytest.raises(CannotStart, match="almost full"):
        await rollback_copy.keep(old_shop)
    assert files_in(old_shop) == before
