"""`bookstore backup --every`, as `up`, Compose and Kubernetes run it, in virtual time and with real files."""

import argparse
import errno
import gzip
import json
import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Any
from unittest import mock

import pyrage
import pytest
import yaml

from bookstore import connection
from bookstore.backup import archive, contents, create, keys, report, schedule, series
from bookstore.cli import backup
from bookstore.launcher.backups import LocalBackups, earlier_default_folder
from bookstore.operation import dates
from bookstore.shop.errors import InvalidInputError, UnavailableError
from deploy.compose_file import ROOT
from tests.support.bookstore.repositories import added_by_git, git
from utils.pb.archive_pb2 import CheckArchiveResponse, RecordBackupRequest, SetBackupProblemRequest

DAY_S = 86_400
PUBLIC_KEY = str(pyrage.x25519.Identity.generate().to_public())
with_and_without_a_key = pytest.mark.parametrize("key", ["", f"--encrypt-to {PUBLIC_KEY}"], ids=["plain", "encrypted"])


def write_archive(file: IO[bytes], order_id_key: str, recipients: Sequence[Any]) -> None:
    manifest = archive.Manifest(created_at=datetime.now(UTC), sample_books="on", clusters={}, journals={}, tables={})
    with archive.writing(file, manifest, recipients) as writer:
        writer.add("secrets/order_id_key", order_id_key.encode())


class World:
    """A clock, and a shop whose queue keeps the status in memory."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.now_s, self.status = folder, 0.0, CheckArchiveResponse(is_live=True)
        self.error: Exception | None = None
        self.verify = mock.Mock()
        self.is_down = False
        self.name = "shop.backup"
        self.key_file = folder.parent / "secrets/order_id_key"
        self.attempts_s: list[float] = []
        self.connections = 0
        self._events: dict[float, Callable[[], object]] = {}
        self._until_s = 0.0

    def run(self, options: str, for_s: float, events: dict[float, Callable[[], object]] | None = None) -> None:
        """Runs the command. Each event happens at its time."""
        self._until_s, self._events = self.now_s + for_s, events or {}
        backup.add_parser((parser := argparse.ArgumentParser()).add_subparsers())
        arguments = parser.parse_args(["backup", str(self.folder / self.name), *options.split()])
        arguments.run(self.folder, arguments)

    def before_upgrade(self, public_key: str = "") -> str:
        """Writes the backup of `upgrade finish`, and returns its name."""
        file = self.folder / f"before-upgrade-{self.now(UTC):%Y%m%dT%H%M%SZ}.backup"
        with connection.ClusterConnection(queue_nodes=["127.0.0.1:1"]) as shop:
            backup.before_upgrade(shop, self.folder.parent, file, public_key)
        return file.name

    def add_unlabelled(self, name: str, *, is_encrypted: bool) -> bytes:
        """Writes a backup as release 1.5 does, and returns its content."""
        with (self.folder / name).open("wb") as file:
            write_archive(file, self.key_file.read_text(), keys.parse_recipients(PUBLIC_KEY if is_encrypted else ""))
        os.utime(self.folder / name, (self.now_s, self.now_s))
        return (self.folder / name).read_bytes()

    def start_new_shop(self) -> None:
        self.key_file.write_text("the key of a new shop")
        self.status = CheckArchiveResponse(is_live=True)

    fromtimestamp = staticmethod(datetime.fromtimestamp)

    def time(self) -> float:
        return self.now_s

    def now(self, _: object) -> datetime:
        return datetime.fromtimestamp(self.now_s, UTC)

    def sleep(self, wait_s: float) -> None:
        self.now_s += wait_s
        for at_s in [at_s for at_s in self._events if at_s <= self.now_s]:
            self._events.pop(at_s)()
        if self.now_s > self._until_s:
            raise KeyboardInterrupt

    def connect(self, _: object) -> "World":
        self.connections += 1
        return self

    async def write(self, _source: object, _connections: object, recipients: Any, file: IO[bytes]) -> None:
        self.attempts_s.append(self.now_s)
        if self.error:
            raise self.error
        write_archive(file, self.key_file.read_text(), recipients)
        file.flush()
        os.utime(file.fileno(), (self.now_s, self.now_s))

    async def CheckArchive(self, _: object, timeout: float) -> CheckArchiveResponse:
        if self.is_down:
            raise UnavailableError("no leader")
        return CheckArchiveResponse.FromString(self.status.SerializeToString())

    async def RecordBackup(self, request: RecordBackupRequest, timeout: float) -> None:
        self.status.last_backup_ms = int(self.now_s * 1_000) + 1
        self.status.backup_location, self.status.backup_problem = request.location, ""

    async def SetBackupProblem(self, request: SetBackupProblemRequest, timeout: float) -> None:
        self.status.backup_problem = request.problem

    def files(self) -> list[str]:
        return sorted(file.name for file in self.folder.iterdir() if file.name != ".gitignore")


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[World]:
    (folder := tmp_path / "backups").mkdir()
    made = World(folder)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "home"))
    for name in ("BACKUP_ENCRYPT_TO", "BACKUP_DIR_ON_HOST", "KUBERNETES_SERVICE_HOST"):
        monkeypatch.delenv(name, raising=False)
    made.key_file.parent.mkdir()
    made.key_file.write_text("the key")
    source = create.Source(tmp_path, {"order_queue": ["127.0.0.1:1"]}, "", "on")
    with (
        mock.patch.multiple(backup, signal=mock.Mock(), _source=lambda *_: source),
        mock.patch.multiple(create, _connecting=lambda *_: nullcontext(), _write=made.write, datetime=made, ATTEMPTS=1),
        mock.patch.multiple(contents, verify=made.verify),
        mock.patch.multiple(schedule, time=made),
        mock.patch.multiple(series, datetime=made),
        mock.patch.multiple(dates, time=made),
        mock.patch.object(connection.archive_pb2_grpc, "ArchiveServiceStub", made.connect),
        mock.patch.object(connection.ClusterConnection, "require_intact"),
    ):
        yield made


def test_a_schedule_keeps_the_newest_files_over_one_connection_and_a_restart_adds_none(world: World) -> None:
    world.run("--every 1m --keep 2", 190)
    assert (world.attempts_s, world.connections) == ([0, 60, 120, 180], 1)
    assert world.files() == ["shop-19700101T000200Z.backup", "shop-19700101T000300Z.backup"]
    assert world.status.backup_location == str(world.folder / "shop-19700101T000300Z.backup")
    world.run("--every 1m --keep 2", 50)
    assert world.attempts_s[4:] == [240]


def test_a_schedule_retries_soon_for_as_long_as_an_outage_lasts_and_says_so(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    world.error = UnavailableError("no leader")
    with mock.patch.object(schedule, "CHECK_INTERVAL_S", 600):
        world.run("--every 6h --keep 2", 60_000, {59_000: lambda: setattr(world, "error", None)})
    waits_s = [later - earlier for earlier, later in zip(world.attempts_s, world.attempts_s[1:], strict=False)]
    assert waits_s == [15, 30, 60, 120, 240, *[300] * 196]
    said = capsys.readouterr().err
    assert "The last backup failed: no leader." in said
    assert "(failure 200 in a row)" in said
    assert (len(world.files()), world.status.backup_problem) == (1, "")


def test_a_backup_that_cannot_be_read_back_is_reported_and_removes_no_older_one(world: World) -> None:
    world.run("--every 1m --keep 1 --when live", 0)
    files, recorded_at_ms = world.files(), world.status.last_backup_ms
    world.verify.side_effect = InvalidInputError("it has data of db_node that cannot be decoded")
    world.run("--every 1m --keep 1 --when live", 120)
    assert "could not be read back, because it has data of db_node" in world.status.backup_problem
    assert (world.files(), world.status.last_backup_ms) == (files, recorded_at_ms)


def test_a_backup_that_is_due_while_the_shop_is_down_is_made_when_it_recovers(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    world.is_down = True
    world.run("--every 6h --keep 2", 600, {500: lambda: setattr(world, "is_down", False)})
    assert world.attempts_s == [500]
    assert capsys.readouterr().err == "The backups cannot reach the shop, and keep trying: no leader\n"


def test_an_old_backup_that_cannot_be_removed_causes_no_extra_backups(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    with mock.patch.object(series.Series, "remove_old", side_effect=PermissionError("it is read-only")):
        world.run("--every 5m --keep 2", 600)
    assert world.attempts_s == [0, 300, 600]
    assert "An old backup was not removed: it is read-only" in capsys.readouterr().err


@pytest.mark.parametrize(("when", "attempts_s"), [("live", [100]), ("demonstration", [0])])
def test_a_schedule_backs_up_only_a_shop_in_its_mode(world: World, when: str, attempts_s: list[int]) -> None:
    world.status.is_live = False
    world.run(f"--every 2m --keep 2 --when {when}", 200, {100: lambda: setattr(world.status, "is_live", True)})
    assert world.attempts_s == attempts_s


@pytest.mark.parametrize(("has_its_files", "attempts_s"), [(True, [0]), (False, [0, 200])])
def test_a_folder_that_vanishes_is_reported_within_seconds_until_it_returns(
    world: World, has_its_files: bool, attempts_s: list[int]
) -> None:
    moved, shown = world.folder.with_name("moved"), []

    def look() -> None:
        shown.append(world.status.backup_problem)

    events: dict[float, Callable[[], object]] = {
        100: lambda: world.folder.rename(moved),
        110: look,
        # A backup by hand clears the alert, but the schedule still fails.
        150: lambda: setattr(world.status, "backup_problem", ""),
        160: look,
        200: lambda: moved.rename(world.folder) if has_its_files else world.folder.mkdir(),
        210: look,
    }
    world.run("--every 6h --keep 2", 300, events)
    missing = (
        f"The backup folder {world.folder} is missing, so no backup can be written. "
        "Connect its disk or create it, or restart the shop with another BACKUP_DIR."
    )
    assert (shown, world.attempts_s) == ([missing, missing, ""], attempts_s)


def test_a_missing_folder_is_not_created_and_its_alert_ends_after_a_restart(world: World) -> None:
    world.run("--every 6h --keep 2 --when live", 10)
    shutil.move(world.folder, moved := world.folder.with_name("moved"))
    world.run("--every 6h --keep 2 --when live", 10)
    assert "is missing" in world.status.backup_problem
    assert not world.folder.exists()
    moved.rename(world.folder)
    world.run("--every 6h --keep 2 --when live", 10)
    assert world.status.backup_problem == ""


def test_a_shop_that_has_forgotten_its_backups_gets_one_that_removes_no_other(world: World) -> None:
    world.run("--every 6h --keep 1", 10)
    world.status.last_backup_ms = 0
    world.run("--every 6h --keep 1", 10)
    assert len(world.files()) == 2


@pytest.mark.parametrize(
    ("error", "options", "words"),
    [
        (OSError(errno.ENOSPC, "No space"), "", "is full, so no backup can be written. Free some space"),
        (OSError(errno.EROFS, "Read-only"), "", "is not writable, so no backup can be written. Give the shop"),
        (OSError(errno.EIO, "Input/output error"), "", "cannot be used: Input/output error. Check its disk"),
        (OSError(errno.ENOENT, "No such file", "/shop/key"), "", "A backup cannot read /shop/key: No such file."),
        (None, "--encrypt-to AGE-SECRET-KEY-1", "62 characters. Correct BACKUP_ENCRYPT_TO"),
    ],
)
def test_the_shop_is_told_the_cause_and_the_remedy(world: World, error: Any, options: str, words: str) -> None:
    world.error = error
    world.run(f"--every 6h --keep 2 --when live {options}", 0)
    assert words in world.status.backup_problem
    assert (world.files(), world.status.last_backup_ms) == ([], 0)


@pytest.mark.parametrize(("options", "is_reported"), [("", False), ("--keep 2", True)])
def test_a_failure_of_cron_is_reported_but_a_typing_error_is_not(world: World, options: str, is_reported: bool) -> None:
    world.folder.rmdir()
    with pytest.raises(SystemExit, match="No backup was written"):
        world.run(options, 0)
    assert ("is missing" in world.status.backup_problem) == is_reported


def test_in_compose_the_owner_reads_the_folder_of_the_host(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BACKUP_DIR_ON_HOST", "./copies/")
    path = Path("/backups/shop.backup")
    assert report.location(path) == "./copies/shop.backup"
    problem = report.problem_of(FileNotFoundError(errno.ENOENT, "No such file", "/backups/tmp1"), path)
    assert problem.startswith("The backup folder ./copies is missing")
    assert "`docker compose restart backups`" in problem


def test_the_default_schedule_of_compose_removes_no_file_of_the_profile_or_of_cron(world: World) -> None:
    services = yaml.safe_load((ROOT / "docker-compose.yaml").read_text())["services"]
    default, profile = (services[name]["command"].split() for name in ("backups", "demonstration_backups"))
    world.run("--keep 365", 0)
    assert len(series.Series(world.folder / profile[1], world.folder.parent).own()) == 1
    assert series.Series(world.folder / default[1], world.folder.parent).own() == []
    assert profile[-2:] == ["--when", "always"]


@pytest.mark.parametrize("keep", ["--keep 1", ""])
def test_a_schedule_that_has_lost_its_key_writes_nothing_until_the_encrypted_files_are_moved(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, keep: str
) -> None:
    monkeypatch.setenv("BACKUP_DIR_ON_HOST", "./backups")
    world.run(f"--every 1m {keep} --encrypt-to {keys.create_key(tmp_path / 'key')}", 0)
    (encrypted,) = world.files()
    world.run(f"--every 1m {keep}", 200)
    assert (world.attempts_s, world.files()) == ([0], [encrypted])
    assert "Set BACKUP_ENCRYPT_TO in .env and run `docker compose up --detach`." in world.status.backup_problem
    (world.folder / encrypted).rename(tmp_path / encrypted)
    world.run(f"--every 1m {keep}", 0)
    assert (len(world.files()), world.status.backup_problem) == (1, "")


def test_a_schedule_with_a_lower_number_removes_only_the_two_oldest_files_at_a_time(world: World) -> None:
    world.run("--every 1m --keep 365", 300)
    before = world.files()
    world.run("--every 1m --keep 1", 50)
    assert (len(before), world.files()[:-1]) == (6, before[2:])


@pytest.mark.parametrize(("variables", "words"), [({}, "MB, encrypted"), ({"BACKUP_ENCRYPT_TO": ""}, "not encrypted")])
def test_a_backup_by_hand_uses_the_key_that_the_shop_remembers_unless_the_variable_is_set(
    world: World, tmp_path: Path, capsys: pytest.CaptureFixture[str], variables: dict[str, str], words: str
) -> None:
    remembered = {"BACKUP_ENCRYPT_TO": keys.create_key(tmp_path / "key")}
    (tmp_path / "backup_settings.json").write_text(json.dumps(remembered))
    with mock.patch.dict("os.environ", variables):
        world.run("", 0)
    assert words in capsys.readouterr().out


@pytest.mark.parametrize(("wrong_day", "wrong_name"), [(800, "shop-1972"), (0, "shop-1970")])
def test_backups_from_a_wrong_clock_take_no_place_of_later_ones(world: World, wrong_day: int, wrong_name: str) -> None:
    for day in (400, wrong_day, 401):
        world.now_s = day * 86_400
        world.run("--every 1h --keep 3", 2 * 3_600)
    assert [name for name in world.files() if name.startswith("shop-19710206")] == [
        f"shop-19710206T0{hour}0000Z.backup" for hour in range(3)
    ]
    # Only the files of a clock that was ahead are still there.
    assert sum(name.startswith(wrong_name) for name in world.files()) == (3 if wrong_day else 0)


def test_a_clock_that_is_behind_removes_no_backup_and_says_so(world: World, capsys: pytest.CaptureFixture[str]) -> None:
    world.now_s = 400 * 86_400
    world.run("--every 1h --keep 2", 3_600)
    good, world.now_s = world.files(), 0
    world.run("--every 1h --keep 2", 3 * 3_600)
    assert world.files()[2:] == good
    assert f"neither counted nor removed: 2, from {good[0]} on." in capsys.readouterr().err


def test_a_last_backup_from_the_future_is_replaced_immediately(world: World) -> None:
    world.run("--every 6h --keep 9", 10)
    world.now_s = 400 * 86_400
    world.run("--every 6h --keep 9", 10)
    world.now_s = 600
    world.run("--every 6h --keep 9", 10)
    world.run("--every 6h --keep 9", 10)
    assert world.attempts_s == [0, 400 * 86_400, 600]


def test_an_encrypted_backup_from_the_future_still_stops_a_schedule_without_a_key(world: World) -> None:
    (world.folder / "shop-19720101T000000Z.backup").write_bytes(b"age-encryption.org/v1")
    world.run("--every 6h --keep 2", 10)
    assert "the last one is encrypted" in world.status.backup_problem


@with_and_without_a_key
def test_a_backup_replaces_the_shops_own_but_not_that_of_the_shop_before_it(world: World, key: str) -> None:
    world.run(key, 0)
    world.run(key, 0)
    only_backup = (world.folder / "shop.backup").read_bytes()
    world.start_new_shop()
    with pytest.raises(SystemExit, match=r"shop\.backup is a backup of another shop"):
        world.run(key, 0)
    assert [(world.folder / name).read_bytes() for name in world.files()] == [only_backup]


@pytest.mark.parametrize("content", [b"title,stock\nEmma,2\n", gzip.compress(b"Emma,2")], ids=["text", "gzip"])
def test_a_backup_replaces_no_other_file_unless_that_is_empty(world: World, content: bytes) -> None:
    world.name = "stock.csv"
    (file := world.folder / world.name).write_bytes(content)
    with pytest.raises(SystemExit, match=r"stock\.csv exists, and is not a backup"):
        world.run("", 0)
    assert file.read_bytes() == content
    file.write_bytes(b"")
    world.run("", 0)
    assert file.read_bytes()


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_nightly_backup_goes_on_after_an_upgrade_and_keeps_a_file_whose_shop_is_unknown(
    world: World, capsys: pytest.CaptureFixture[str], is_encrypted: bool
) -> None:
    earlier = world.add_unlabelled("shop.backup", is_encrypted=is_encrypted)
    for day in (1, 2):
        world.now_s = day * DAY_S
        world.run(f"--encrypt-to {PUBLIC_KEY}", 0)
    *kept, newest = (world.folder / name for name in world.files())
    assert (newest.name, newest.stat().st_mtime) == ("shop.backup", 2 * DAY_S)
    assert [file.read_bytes() for file in kept] == ([earlier] if is_encrypted else [])
    assert ("shop-19700101T000000Z.backup" in capsys.readouterr().err) == is_encrypted


@with_and_without_a_key
def test_a_schedule_neither_counts_nor_removes_the_files_of_the_shop_before_it(world: World, key: str) -> None:
    world.run(f"--every 1m --keep 2 {key}", 60)
    of_old_shop = world.files()
    world.start_new_shop()
    world.run(f"--every 1m --keep 2 {key}", 300)
    assert (world.files()[:-2], world.status.backup_problem) == (of_old_shop, "")


def test_the_plain_backup_of_another_shop_does_not_hide_a_forgotten_key(world: World) -> None:
    world.run(f"--keep 2 --encrypt-to {PUBLIC_KEY}", 0)
    with (world.folder / "shop-19700101T000001Z.backup").open("wb") as file:
        write_archive(file, "the key of another shop", [])
    world.run("--every 1m --keep 2", 70)
    assert "the last one is encrypted" in world.status.backup_problem


def test_expired_files_whose_shop_is_unknown_stay_and_are_reported_until_they_are_gone(world: World) -> None:
    options, unknown = f"--every 1h --keep 2 --encrypt-to {PUBLIC_KEY}", "shop-19691231T000000Z.backup"
    world.add_unlabelled(unknown, is_encrypted=True)
    world.add_unlabelled("shop-19691230T000000Z.backup", is_encrypted=False)
    world.run(options, 10)
    assert world.status.backup_problem == ""
    world.run(options, 3_600)
    assert world.files() == [unknown, "shop-19700101T000000Z.backup", "shop-19700101T010000Z.backup"]
    assert unknown in world.status.backup_problem
    # The report does not make a restart write a backup, which would remove an older one.
    world.run(options, 10)
    assert (world.attempts_s, unknown in world.status.backup_problem) == ([0, 3_600], True)
    world.run(options, 30, {world.now_s + 10: (world.folder / unknown).unlink})
    assert world.status.backup_problem == ""


def test_a_local_shop_recognises_its_unlabelled_files_by_their_name_and_reports_those_from_before_a_move(
    world: World, tmp_path: Path
) -> None:
    with mock.patch.dict("os.environ", BACKUP_DIR=str(world.folder), BACKUP_EVERY="off"):
        command = LocalBackups(tmp_path).prepare().command
    own, before_move = Path(command[command.index("backup") + 1]), "shop-0123abcd-19700101T000000Z.backup"
    world.name = own.name
    world.add_unlabelled(f"{own.stem}-19700101T000000Z.backup", is_encrypted=True)
    world.add_unlabelled(before_move, is_encrypted=False)
    world.now_s = 31 * DAY_S
    world.run(f"--every 1h --keep 1 --encrypt-to {PUBLIC_KEY}", 3_600)
    assert set(world.files()) == {before_move, f"{own.stem}-19700201T010000Z.backup"}
    assert before_move in world.status.backup_problem


def use_default_folder(world: World, data_directory: Path) -> None:
    command = LocalBackups(data_directory).prepare().command
    file = Path(command[command.index("backup") + 1])
    world.folder, world.name = file.parent, file.name


def test_the_backups_in_the_default_folder_of_release_2_0_expire_like_the_new_ones(
    world: World, tmp_path: Path
) -> None:
    use_default_folder(world, tmp_path)
    world.folder = earlier = earlier_default_folder(tmp_path)
    earlier.mkdir()
    world.run("--every 1h --keep 3", 3_600)
    use_default_folder(world, tmp_path)
    world.run("--every 1h --keep 3", 0)
    assert (len(list(earlier.glob("*.backup"))), len(world.files())) == (2, 1)
    world.run("--every 1h --keep 3", 2 * 3_600)
    assert (len(list(earlier.glob("*.backup"))), len(world.files())) == (0, 3)


def test_the_default_backups_of_a_copy_or_from_before_a_move_are_reported_but_never_removed(
    world: World, tmp_path: Path
) -> None:
    (other := tmp_path / "other").mkdir()
    use_default_folder(world, other)
    of_other = [world.folder / world.before_upgrade(), world.folder / f"{world.name[:-7]}-19700101T000000Z.backup"]
    world.add_unlabelled(of_other[1].name, is_encrypted=False)
    use_default_folder(world, tmp_path)
    world.now_s = 31 * DAY_S
    world.run("--every 1h --keep 1", 3_600)
    assert sorted(of_other[0].parent.iterdir()) == of_other
    assert f"{of_other[0].parent} are its own, so it does not remove them: 2 files" in world.status.backup_problem


@pytest.mark.parametrize("name", ["shop.backup", "my [shop].tar"])
@pytest.mark.parametrize("options", ["", "--every 1h --keep 2"])
def test_git_ignores_the_backups_but_not_the_owners_files_beside_them(
    world: World, tmp_path: Path, name: str, options: str
) -> None:
    git(world.folder, "init")
    (world.folder / "books.csv").touch()
    world.name = name
    world.run(options, 0)
    assert len(world.files()) == 3
    assert added_by_git(world.folder) == ["books.csv"]


@pytest.mark.parametrize("public_key", ["", PUBLIC_KEY], ids=["plain", "encrypted"])
@pytest.mark.parametrize(("keep", "last_day"), [(2, 30), (40, 39)])
def test_the_backup_before_an_upgrade_expires_like_the_others_but_not_within_30_days(
    world: World, public_key: str, keep: int, last_day: int
) -> None:
    of_old_shop = world.before_upgrade(public_key)
    world.start_new_shop()
    world.now_s = 1
    name = world.before_upgrade(public_key)
    for day in range(1, last_day + 2):
        assert name in world.files()
        world.now_s = day * DAY_S
        world.run(f"--keep {keep}", 0)
    assert (name in world.files(), of_old_shop in world.files()) == (False, True)
