"""A restore refuses a backup that was made with a shop that this program lacks, or the reverse, and writes nothing."""

from datetime import UTC, datetime
from pathlib import Path
from unittest import mock

import pytest

from bookstore.backup import archive, restore, tables
from bookstore.backup.contents import KEYS
from bookstore.backup.restored import Restored
from bookstore.backup.target import Target
from bookstore.errors import RefusedError
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from order_queue import log_format
from order_queue.machine import QueueMachine
from tests.support.order_queue import words
from utils.cluster.topology import NODE_PREFIXES, PAYMENT
from utils.extensions import SHOP_IS_MISSING, WRITTEN_WITHOUT_SHOP
from utils.identity.permissions import ORDER_QUEUE
from utils.storage.format_levels import NEWEST_LEVEL


def write_backup(path: Path, queue: QueueMachine) -> None:
    manifest = archive.Manifest(
        created_at=datetime(2030, 3, 17, tzinfo=UTC),
        sample_books="on",
        clusters=dict.fromkeys(NODE_PREFIXES, archive.Position(1, 1)),
        journals={PAYMENT: "payment.sqlite"},
        tables={},
    )
    with path.open("wb") as file, archive.writing(file, manifest, ()) as writer:
        for name in (*KEYS, PAYMENT, *NODE_PREFIXES):
            writer.add(name, queue.snapshot() if name == ORDER_QUEUE else b"\x01")


@pytest.mark.parametrize(
    ("has_shop", "made_by", "cause"),
    [(False, ShopMachine, SHOP_IS_MISSING), (True, QueueMachine, WRITTEN_WITHOUT_SHOP)],
    ids=["the shop's backup", "the checkout's backup"],
)
def test_the_other_programs_backup_is_refused_before_anything_is_written(
    has_shop: bool, made_by: type[QueueMachine], cause: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.extensions.has_shop", lambda: has_shop)
    monkeypatch.setattr(tables, "connect", postgres := mock.Mock())
    write_backup(path := tmp_path / "shop.backup", made_by())
    with pytest.raises(RefusedError, match=f"shop.backup cannot be restored, because .*{cause}"):
        restore.restore(path, Target(tmp_path / "new"))
    with pytest.raises(RefusedError, match=cause):
        restore.restore_records(path, tmp_path / "new", "")
    with pytest.raises(RefusedError, match=cause):
        restore.check(path)
    assert list(tmp_path.iterdir()) == [path]
    postgres.assert_not_called()


def test_the_checkout_alone_restores_its_own_orders_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.extensions.has_shop", lambda: False)
    old, new = QueueMachine(), QueueMachine()
    commands = (words.enqueue(1), words.enqueue(2), words.complete(words.approved(1)))
    for index, command in enumerate(commands, 1):
        old.apply(index, log_format.encode(command))
    state, index = restore.restored_queue(old.snapshot(), len(commands), Restored(mock.Mock()))
    new.restore(state)
    assert (index, new.active_level) == (len(commands) + restore.SKIPPED_INDEXES, NEWEST_LEVEL)
    assert len(new.unarchived()) == 2
    assert new.unarchived() == old.unarchived()
