"""`bookstore backup --every`, as the Deployment `backups` runs it, through an outage of hours."""

import argparse
from pathlib import Path
from unittest import mock

import pytest

from bookstore.backup import create
from bookstore.cli import backup
from bookstore.shop.errors import UnavailableError


def waits_of_schedule(directory: Path, failures: int, successes: int) -> list[float]:
    (written := directory / "written").touch()
    outcomes = [
        *[UnavailableError("no leader")] * failures,
        *[create.Backup(written, 0)] * successes,
        KeyboardInterrupt,
    ]
    arguments = argparse.Namespace(file=directory / "shop.backup", every=21_600, keep=2, encrypt_to="")
    (directory / "sample_books").write_text("on")
    with (
        mock.patch.multiple(backup, signal=mock.Mock(), addressed_nodes=mock.Mock(), _database_url=mock.Mock()),
        mock.patch.object(create, "back_up", side_effect=outcomes),
        mock.patch.object(backup, "time") as clock,
    ):
        backup._back_up(directory, arguments)
    return [call.args[0] for call in clock.sleep.call_args_list]


def test_a_schedule_retries_soon_for_as_long_as_an_outage_lasts_and_says_so(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert waits_of_schedule(tmp_path, 200, 1) == [15, 30, 60, 120, 240, *[300] * 195, 21_600]
    assert "No backup was written: no leader (failure 200 in a row)" in capsys.readouterr().err


def test_an_old_backup_that_cannot_be_removed_causes_no_extra_backups(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with mock.patch.object(create, "remove_old", side_effect=PermissionError("it is read-only")):
        assert waits_of_schedule(tmp_path, 0, 2) == [21_600, 21_600]
    assert "An old backup was not removed: it is read-only" in capsys.readouterr().err
