"""An export needs only a writable file, and a failed one leaves the earlier file."""

import errno
import os
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from bookstore.backup import archive, keys
from bookstore.shop.commands.export_file import export_file


@pytest.fixture
def earlier(tmp_path: Path) -> Path:
    path = tmp_path / "orders.csv"
    path.write_bytes(b"earlier")
    return path


def refuse_new_files(monkeypatch: pytest.MonkeyPatch, code: int) -> None:
    """A folder's mode would not stop root."""
    real_open = Path.open

    def open_existing(path: Path, *arguments: Any, **options: Any) -> Any:
        if not path.exists():
            raise OSError(code, os.strerror(code))
        return real_open(path, *arguments, **options)

    monkeypatch.setattr(Path, "open", open_existing)


def export(path: Path) -> None:
    with export_file(path) as file:
        file.write(b"new")


def test_a_file_in_a_read_only_folder_is_written_once_complete(earlier: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    refuse_new_files(monkeypatch, errno.EACCES)
    with pytest.raises(LookupError), export_file(earlier):
        raise LookupError
    assert earlier.read_bytes() == b"earlier"
    export(earlier)
    assert earlier.read_bytes() == b"new"


def test_a_full_disk_leaves_the_earlier_file(earlier: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    refuse_new_files(monkeypatch, errno.ENOSPC)
    with pytest.raises(SystemExit, match="cannot be written: No space"):
        export(earlier)
    assert earlier.read_bytes() == b"earlier"


def test_a_file_that_is_mounted_into_a_container_is_written(earlier: Path) -> None:
    with mock.patch.object(Path, "replace", side_effect=OSError(errno.EBUSY, "busy")):
        export(earlier)
    assert [path.read_bytes() for path in earlier.parent.iterdir()] == [b"new"]


def test_a_hard_link_shows_the_new_export(earlier: Path) -> None:
    link = earlier.with_name("link.csv")
    link.hardlink_to(earlier)
    export(earlier)
    assert link.read_bytes() == b"new"


@pytest.mark.parametrize("name", ["backup.key", "plain.backup", "encrypted.backup"])
def test_an_export_replaces_no_backup_and_no_key(tmp_path: Path, name: str) -> None:
    recipients = keys.parse_recipients(keys.create_key(tmp_path / "backup.key"))
    manifest = archive.Manifest(created_at=datetime.now(UTC), sample_books="on", clusters={}, journals={}, tables={})
    for backup, encrypted_for in {"plain.backup": [], "encrypted.backup": recipients}.items():
        with (tmp_path / backup).open("wb") as file, archive.writing(file, manifest, encrypted_for):
            pass
    content = (tmp_path / name).read_bytes()
    with pytest.raises(SystemExit, match="nothing was exported"):
        export(tmp_path / name)
    assert (tmp_path / name).read_bytes() == content
