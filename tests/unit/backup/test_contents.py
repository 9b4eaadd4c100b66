"""`verify` decodes every store of a backup, and names the one that a restored shop could not read."""

import contextlib
import sqlite3
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from bookstore.backup import contents, restore
from bookstore.errors import InvalidInputError
from bookstore.shop.extensions.order_queue.shop_state import SNAPSHOT as QUEUE_SNAPSHOT
from db_node.database_machine import DatabaseMachine
from tests.support.backups import MANIFEST, sample_parts, write_parts
from tests.support.formats import samples
from tests.support.formats.written import GOLDEN, read
from utils.cluster.topology import PAYMENT
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.two_phase_commit.decision_log import DecisionLog

PRIVATE = "Ada Lovelace"


def backup_with(changed: dict[str, bytes], directory: Path) -> Path:
    with (path := directory / "shop.backup").open("wb") as file:
        write_parts(file, sample_parts() | changed)
    return path


def with_a_bad_completed_order(snapshot: bytes) -> bytes:
    state = QUEUE_SNAPSHOT.decode(snapshot)
    record = msgspec.msgpack.decode(state.ended[-1]) | {"state": PRIVATE}
    return QUEUE_SNAPSHOT.encode(replace(state, ended=[*state.ended[:-1], msgspec.msgpack.encode(record)]))


def with_a_code_of_none(snapshot: bytes) -> bytes:
    machine = DatabaseMachine()
    machine.restore(snapshot)
    records = machine.records.by_order_id
    records |= {order_id: replace(record, confirmation_code=None) for order_id, record in records.items()}
    return machine.snapshot()


def with_a_bad_decision(_snapshot: bytes) -> bytes:
    command = samples.DECISION_COMMANDS["RecordDecision to commit"]
    decisions = DecisionLog()
    decisions.record(replace(command, decision=replace(command.decision, commit=PRIVATE)))
    return decisions.snapshot()


def with_a_fraction_of_a_cent(journal: bytes) -> bytes:
    _, payment = samples.PAYMENTS[0]
    row = msgspec.msgpack.encode(replace(payment, charge=replace(payment.charge, amount_cents=0.9)))
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as database:
        database.deserialize(journal)
        database.execute("INSERT INTO payments (order_id, payment, captured) VALUES ('z', ?, 1)", (row,))
        return database.serialize()


@pytest.mark.parametrize(
    ("store", "spoil", "cause"),
    [
        (ORDER_QUEUE, with_a_bad_completed_order, "the field state"),
        (DB_NODE, with_a_code_of_none, "confirmation_code must be `str`"),
        (ORDER_EXECUTOR, with_a_bad_decision, "commit must be `bool`"),
        (PAYMENT, with_a_fraction_of_a_cent, "charge.amount_cents must be `int`"),
        (PAYMENT, lambda journal: journal[:-4_096], "DatabaseError"),
        ("covers", lambda rows: rows + b"ef\n", "2 columns"),
    ],
)
def test_a_store_that_cannot_be_decoded_is_named_with_the_field_but_not_the_value(
    store: str, spoil, cause: str, tmp_path: Path
) -> None:
    path = backup_with({store: spoil(sample_parts()[store])}, tmp_path)
    with pytest.raises(InvalidInputError, match=f"has data of {store} that cannot be decoded: .*{cause}") as refused:
        contents.verify(path)
    assert PRIVATE not in str(refused.value)
    with pytest.raises(InvalidInputError, match=f"has data of {store} that cannot be decoded"):
        restore.check(path)


@pytest.mark.parametrize(
    ("store", "name"), [(ORDER_QUEUE, "order_queue"), (DB_NODE, "database"), (ORDER_EXECUTOR, "decision_log")]
)
def test_the_snapshots_of_every_version_pass(store: str, name: str, tmp_path: Path) -> None:
    snapshots = [snapshot for path in GOLDEN.glob(f"{name}_snapshot-*.json") for snapshot in read(path).values()]
    assert snapshots
    for snapshot in snapshots:
        # The first releases wrote no version byte, and made no backups.
        if snapshot[0] < 0x80:
            assert contents.verify(backup_with({store: snapshot}, tmp_path)) == MANIFEST


def test_a_journal_that_does_not_fit_into_memory_passes_with_a_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(contents, "SQLITE_BYTES_MAX", 4_096)
    path = backup_with({PAYMENT: with_a_fraction_of_a_cent(sample_parts()[PAYMENT])}, tmp_path)
    assert contents.verify(path) == MANIFEST
    assert f"{PAYMENT} is too large to decode" in capsys.readouterr().err
