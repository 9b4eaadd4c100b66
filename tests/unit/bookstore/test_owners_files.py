"""No ordinary command deletes the owner's files, loses the backups, or hands the shop's secrets to git."""

import os
import shutil
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from unittest import mock

import pytest

from bookstore.backup import archive, listing
from bookstore.backup.series import Series
from bookstore.launcher import lifecycle, postgres, rollback_copy, system
from bookstore.launcher.backups import LocalBackups, default_folder, file_name
from bookstore.launcher.postgres_programs import PostgresError
from tests.support.bookstore.repositories import added_by_git, git
from tests.support.command import bookstore, output_of

# A sample of what release 2.0 leaves in a data directory.
SHOP_FILES = (
    "system.lock",
    "sample_books",
    "cluster_nodes.partial",
    "secrets/order_id_key",
    "secrets/smtp_url",
    "db-node1/engine",
    "db-node1/raft/log-0000000000000001.raft",
    "order_queue_4/raft/damaged-1/cause.txt",
    "payment-service/payment.sqlite-wal",
    "postgres/PG_VERSION",
    "postgres/base/5/16384_fsm",
    "postgres/pg_wal/000000010000000000000001",
    "identity/operator/key.pem",
    "logs/order_executor_2.log.1",
    "packing/2026-05-01-0a1b2c.html",
    "before-upgrade/secrets/order_id_key",
)
OWNERS_FILES = (
    "accounts-2026.xlsx",
    "before-reset.backup",
    "photos/window.jpg",
    "logs/visitors.log",
    "secrets/safe.txt",
    "packing/instructions.html",
    "identity/operator/passport.jpg",
    "db-node1/raft/notes.txt",
    "postgres/base/5/2026.csv",
    "before-upgrade/notes.txt",
)


@pytest.fixture(autouse=True)
def _own_environment(tmp_path: Path) -> Iterator[None]:
    with mock.patch.dict(os.environ, XDG_DATA_HOME=str(tmp_path / "home")):
        yield


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    (folder := tmp_path / "clone").mkdir()
    git(folder, "init")
    return folder


def create(folder: Path, *names: str) -> Path:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text("on")
    return folder


def files_in(folder: Path) -> set[str]:
    return {str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file() or path.is_symlink()}


def start(shop: Path, *, is_empty: bool = False) -> None:
    """Does what `up` does before it starts any process."""
    with mock.patch.dict(os.environ), lifecycle.claim(shop, is_empty=is_empty, on_free_ports=True, settings_file=None):
        system.secret(shop, "order_id_key")


def write_backup(shop: Path, folder: Path | None = None) -> Path:
    """Writes a file where the shop's schedule would."""
    command = LocalBackups(shop).prepare().command
    series = Path(command[command.index("backup") + 1])
    path = (folder or series.parent) / f"{series.stem}-20260501T093000Z.backup"
    manifest = archive.Manifest(created_at=datetime.now(UTC), sample_books="on", clusters={}, journals={}, tables={})
    with path.open("wb") as file, archive.writing(file, manifest, []) as writer:
        writer.add("secrets/order_id_key", (shop / "secrets/order_id_key").read_bytes())
    return path


def test_reset_deletes_only_the_shops_files_and_names_the_others(tmp_path: Path) -> None:
    shop = create(tmp_path / "shop", *SHOP_FILES, *OWNERS_FILES)
    start(shop)
    output = output_of(shop, "reset")
    assert files_in(shop) == set(OWNERS_FILES)
    assert "  photos\n" in output
    assert "  logs/visitors.log\n" in output


def test_reset_leaves_nothing_of_a_shop_that_was_opened_in_the_finder(tmp_path: Path) -> None:
    start(shop := tmp_path / "shop")
    create(shop, ".DS_Store", "postgres/.DS_Store")
    output_of(shop, "reset")
    assert not shop.exists()


def test_reset_deletes_the_journal_of_an_added_participant(tmp_path: Path) -> None:
    shop = create(tmp_path / "shop", "system.lock", "loyalty/points.sqlite", "loyalty/loyalty.py", "other/my.sqlite")
    (shop / "participants.json").write_text('{"loyalty": "127.0.0.1:1"}')
    output_of(shop, "reset")
    assert files_in(shop) == {"loyalty/loyalty.py", "other/my.sqlite"}


def test_reset_follows_no_link_and_removes_only_one_that_the_next_shop_would_use(tmp_path: Path) -> None:
    disk = create(tmp_path / "disk", "PG_VERSION", "key.pem")
    shop = create(tmp_path / "shop", "system.lock", "identity/operator/key.pem")
    for name in ("postgres", "photos", "identity/mine"):
        (shop / name).symlink_to(disk)
    assert f"Removed only the link to {disk}" in output_of(shop, "reset")
    assert (files_in(shop), files_in(disk)) == ({"photos", "identity/mine"}, {"PG_VERSION", "key.pem"})


def test_a_folder_that_reset_has_kept_does_not_make_the_next_shop_an_old_one(tmp_path: Path) -> None:
    shop = create(tmp_path / "shop", *SHOP_FILES, *OWNERS_FILES)
    output_of(shop, "reset")
    start(shop, is_empty=True)
    assert (shop / "sample_books").read_text() == "off"
    with pytest.raises(PostgresError, match="move them to another folder"):
        postgres.prepare(shop, port=1, folder=tmp_path)


async def test_the_owners_files_do_not_expire_with_the_copy_from_before_an_upgrade(tmp_path: Path) -> None:
    copy = create(tmp_path / "before-upgrade", "secrets/order_id_key", "notes.txt")
    os.utime(copy, (0, 0))
    await rollback_copy.keep(tmp_path)
    assert files_in(copy) == {"notes.txt"}


def test_a_backup_is_refused_where_reset_would_delete_it(tmp_path: Path) -> None:
    shop = create(tmp_path / "shop", *SHOP_FILES)
    assert "one of the shop's own files" in bookstore(shop, "backup", shop / "postgres/base/2026").stderr


@pytest.mark.parametrize("files", [(), SHOP_FILES], ids=["new", "of release 2.0"])
def test_git_ignores_a_data_directory(clone: Path, files: tuple[str, ...]) -> None:
    start(shop := create(clone / "new-shop", *files))
    create(shop, "db-node2.damaged/raft/log-1.raft")
    assert added_by_git(clone) == []


def test_git_ignores_a_secret_that_is_stored_before_the_first_start(clone: Path) -> None:
    output_of(clone / "new-shop", "secrets", "set", "SMTP_URL", typed="smtp://me:password@127.0.0.1:25")
    assert added_by_git(clone) == []


@pytest.mark.parametrize("own_rules", ["", "*.tmp"])
def test_git_still_sees_the_owners_files_in_a_data_directory(clone: Path, own_rules: str) -> None:
    owners = {"accounts-2026.xlsx", "photos/window.jpg", "logs/visitors.log", "secrets/safe.txt"}
    create(clone, *SHOP_FILES, *owners)
    if own_rules:
        (clone / ".gitignore").write_text(own_rules)
        create(clone, "draft.tmp")
        owners.add(".gitignore")
    for _ in range(2):
        start(clone)
        assert set(added_by_git(clone)) == owners
    output_of(clone, "reset")
    assert set(added_by_git(clone)) == owners


def test_a_gitignore_that_cannot_be_written_stops_a_shop_only_in_a_repository(clone: Path, tmp_path: Path) -> None:
    inside, outside = clone / "new-shop", tmp_path / "new-shop"
    for shop in (inside, outside):
        # Permissions would not stop root.
        (shop / ".gitignore").mkdir(parents=True)
    start(outside)
    with pytest.raises(OSError, match="cannot hide its secrets"):
        start(inside)
    refused = bookstore(inside, "secrets", "set", "SMTP_URL", typed="smtp://user:password@localhost")
    assert "cannot hide its secrets" in refused.stderr
    assert not (inside / "secrets").exists()


def test_git_ignores_the_default_backups_of_release_2_0(clone: Path) -> None:
    start(shop := clone / "new-shop")
    LocalBackups(create(shop.with_name("new-shop-backups"), "shop-1.backup").with_name("new-shop")).prepare()
    assert added_by_git(clone) == []


def test_the_backups_survive_git_clean_and_any_clone_lists_them(clone: Path, tmp_path: Path) -> None:
    start(shop := clone / ".data")
    backup = write_backup(shop)
    line = f"2026-05-01 09:30 UTC  {backup} (0.1 MB, not encrypted"
    assert f"{line}, this shop's)" in output_of(shop, "backups")
    moved = shutil.copytree(clone, tmp_path / "moved")
    assert f"{line}, this shop's)" in output_of(moved / ".data", "backups")
    git(clone, "clean", "-xfd")
    assert not shop.exists()
    for data_directory in (shop, tmp_path / "new clone/.data"):
        assert f"{line})" in output_of(data_directory, "backups")


def test_an_account_without_a_home_has_its_backups_beside_the_data_directory(tmp_path: Path) -> None:
    os.environ["XDG_DATA_HOME"] = f"{os.devnull}/.local/share"
    start(shop := tmp_path / "shop")
    backup = write_backup(shop)
    assert backup.parent == tmp_path / "shop-backups"
    series = Series(backup.with_name(file_name(shop)), shop)
    assert series.own() == [backup]


def test_the_backups_of_an_account_without_a_home_survive_git_clean(clone: Path) -> None:
    os.environ["XDG_DATA_HOME"] = f"{os.devnull}/.local/share"
    start(shop := clone / ".data")
    backup = write_backup(shop)
    git(clone, "clean", "-xfd")
    assert not shop.exists()
    assert str(backup) in output_of(shop, "backups")


def test_backups_stay_on_the_disk_to_which_the_owner_has_linked_them(tmp_path: Path) -> None:
    start(shop := tmp_path / ".data")
    (disk := tmp_path / "disk").mkdir()
    (tmp_path / ".data-backups").symlink_to(disk)
    assert write_backup(shop).resolve().parent == disk


def test_a_link_to_a_missing_disk_sends_no_backups_elsewhere(tmp_path: Path) -> None:
    (link := tmp_path / ".data-backups").symlink_to(disk := tmp_path / "disk")
    start(shop := tmp_path / ".data")
    assert (default_folder(shop), disk.exists()) == (link, False)


def test_clones_of_the_same_name_have_separate_default_folders(tmp_path: Path) -> None:
    shops = [tmp_path / place / "bookstore/.data" for place in ("first", "second")]
    for shop in shops:
        start(shop)
    assert len({write_backup(shop).parent for shop in shops}) == 2


def test_the_list_has_the_backups_of_release_2_0_and_those_in_a_named_folder(tmp_path: Path) -> None:
    start(shop := tmp_path / ".data")
    folders = [tmp_path / ".data-backups", tmp_path / "disk"]
    os.environ["BACKUP_DIR"] = str(folders[1])
    for folder in folders:
        folder.mkdir()
        assert str(write_backup(shop, folder)) in output_of(shop, "backups")


def test_a_backup_of_another_account_is_listed_without_being_opened(tmp_path: Path) -> None:
    start(shop := tmp_path / ".data")
    backup = write_backup(shop)
    # Permissions would not stop root.
    with mock.patch("os.access", return_value=False), mock.patch.object(Path, "open", side_effect=PermissionError):
        (found,) = listing.backups_in(backup.parent, tmp_path / "new clone/.data")
    assert (found.path, found.is_readable) == (backup, False)


def test_a_key_is_not_put_where_git_would_publish_or_delete_it(clone: Path, tmp_path: Path) -> None:
    refused = bookstore(clone / ".data", "backup-key", clone / "backup.key")
    assert (refused.returncode, added_by_git(clone)) == (1, [])
    assert f"git repository {clone}" in refused.stderr
    assert "age1" in output_of(clone / ".data", "backup-key", tmp_path / "backup.key")
