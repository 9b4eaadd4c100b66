"""A restore refuses a backup that its shop could not open, and makes a shop whose upgrade is finished."""

import contextlib
import sqlite3
from datetime import UTC, datetime
from pathlib import Path

import pytest

from bookstore.backup import archive, contents, restore
from bookstore.backup.contents import BACK_OFFICE, KEYS
from bookstore.backup.restored import Restored
from bookstore.backup.target import Target
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from utils.cluster.topology import NODE_PREFIXES, PAYMENT
from utils.storage.format_levels import NEWEST_LEVEL

RELEASE_1_1 = {
    "order_queue": 16,
    "db_node": 6,
    "order_executor": 3,
    PAYMENT: 6,
    BACK_OFFICE: 1,
    "order_records": 11,
    "covers": 1,
}


def write(path: Path, versions: dict[str, int]) -> archive.Manifest:
    manifest = archive.Manifest(
        created_at=datetime(2030, 3, 17, tzinfo=UTC),
        sample_books="on",
        clusters=dict.fromkeys(NODE_PREFIXES, archive.Position(1, 1)),
        journals={PAYMENT: "payment.sqlite"},
        tables={name: archive.ArchivedTable(versions[name], ()) for name in ("order_records", "covers")},
    )
    with path.open("wb") as file, archive.writing(file, manifest, ()) as writer:
        for name in (*KEYS, *manifest.tables):
            writer.add(name, b"text")
        for name in NODE_PREFIXES:
            writer.add(name, bytes([versions[name]]))
        for name in (PAYMENT, BACK_OFFICE):
            with contextlib.closing(sqlite3.connect(":memory:")) as database:
                database.execute(f"PRAGMA user_version = {versions[name]}")
                writer.add(name, database.serialize())
    return manifest


@pytest.mark.parametrize("part", RELEASE_1_1)
def test_a_backup_with_a_newer_part_is_refused_before_anything_is_written(part: str, tmp_path: Path) -> None:
    path = tmp_path / "shop.backup"
    assert write(path, RELEASE_1_1) == contents.check_parts(path, ())
    write(path, RELEASE_1_1 | {part: 99})
    with pytest.raises(InvalidInputError, match=f"has {part} of format 99: use a later version"):
        contents.verify(path)
    with pytest.raises(InvalidInputError, match="use a later version"):
        restore.restore(path, Target(tmp_path / "shop", 3))
    assert list(tmp_path.iterdir()) == [path]


def test_a_restored_shop_starts_finished(tmp_path: Path) -> None:
    machine = ShopMachine()
    manifest = write(tmp_path / "shop.backup", RELEASE_1_1)
    state, _ = restore.restored_queue(machine.snapshot(), 1, Restored(manifest))
    machine.restore(state)
    assert machine.active_level == NEWEST_LEVEL
