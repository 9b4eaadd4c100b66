"""Tests database transactions, and snapshots of a large database."""

from typing import Any

import pytest

from db_node import database_machine, keyspace, servicer
from db_node.database_machine import DatabaseMachine, Transact
from db_node.keyspace import COPIES_MAX
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation, RefusalReason, StoredValue
from tests.support.db_node.primary import Context, Primary
from tests.support.db_node.words import Database
from tests.support.two_phase_commit.builders import attempt
from utils.pb import database_pb2 as pb
from utils.rpc.errors import InvalidArgument, ResourceExhausted


def transact(db: Database, *operations: LoggedOperation) -> Any:
    return db.run(Transact(operations, db.next_request()))


def test_a_retried_delivery_is_added_once_and_keeps_a_sale() -> None:
    db = Database()
    delivery = Transact(
        (LoggedOperation("stock:Book A", add=5), LoggedOperation("note", 1, expected_version=0)), RequestId("a", 1)
    )
    first = db.run(delivery)
    db.decrement("Book A", 1)
    assert db.run(delivery) == first
    assert db.stock("Book A")[0] == 14


@pytest.mark.parametrize(
    ("operation", "reason"),
    [
        (LoggedOperation("price:Book A", expected_version=7), RefusalReason.VERSION_CONFLICT),
        (LoggedOperation("price:Book A", 5, expected_version=0), RefusalReason.VERSION_CONFLICT),
        (LoggedOperation("price:Book A", "free"), RefusalReason.WRONG_VALUE),
        (LoggedOperation("motto", add=1), RefusalReason.WRONG_VALUE),
        (LoggedOperation("stock:Unknown", add=1), RefusalReason.KEY_UNKNOWN),
        (LoggedOperation("stock:Book A", add=-7), RefusalReason.TOO_FEW_COPIES),
        (LoggedOperation("stock:Book A", add=COPIES_MAX), RefusalReason.TOO_MANY_COPIES),
    ],
)
def test_a_refused_transaction_names_the_key_and_changes_nothing(
    operation: LoggedOperation, reason: RefusalReason
) -> None:
    db = Database()
    db.write("motto", "sapere aude")
    db.prepare(attempt(), Book_A=4)
    before = dict(db.keyspace.stored)
    refusal = transact(db, LoggedOperation("stock:Book B", add=1), operation)
    assert (refusal.reason, refusal.key) == (reason, operation.key)
    assert db.keyspace.stored == before


def test_a_transaction_beyond_the_limit_of_keys_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    db = Database()
    before = dict(db.keyspace.stored)
    monkeypatch.setattr(keyspace, "KEYS_MAX", len(before))
    assert transact(db, LoggedOperation("stock:Book B", add=1), LoggedOperation("note", 1)).reason is RefusalReason.FULL
    assert db.keyspace.stored == before


def test_a_difference_may_take_every_unreserved_copy_and_a_check_writes_nothing() -> None:
    db = Database()
    db.prepare(attempt(), Book_A=4)
    transact(db, LoggedOperation("stock:Book A", add=-6), LoggedOperation("stock:Book B", expected_version=1))
    assert (db.stock("Book A"), db.stock("Book B")) == ((4, 4, 2), (2, 0, 1))


@pytest.mark.parametrize("keys", [[], ["a", "a"], [""], [str(n) for n in range(servicer.OPERATIONS_MAX + 1)]])
async def test_a_malformed_transaction_is_not_proposed(keys: list[str]) -> None:
    primary = Primary()
    operations = [pb.Operation(key=key, put=pb.Value(integer=1)) for key in keys]
    with pytest.raises(InvalidArgument):
        await primary.Transact(pb.TransactRequest(operations=operations, request_id=primary.request_id()), Context())
    assert primary.consensus.commands == []


async def test_released_writes_work_up_to_the_current_limit_of_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (keyspace, servicer):
        monkeypatch.setattr(module, "RELEASED_KEYS_MAX", 3)
    monkeypatch.setattr(keyspace, "KEYS_MAX", 5)
    primary = Primary()
    assert await primary.write("fourth", 1) == 1
    await primary.write_all({"fifth": 1})
    with pytest.raises(ResourceExhausted, match="5 are the limit"):
        await primary.write("sixth", 1)


def test_a_captured_state_ignores_later_commands(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database_machine, "_PART_KEYS", 1)
    db = Database()
    db.prepare(attempt(), Book_A=4)
    expected, encode_state = db.snapshot(), db.capture()
    db.write("later", 1)
    db.prepare(attempt(number=2), Book_B=1)
    assert encode_state() == expected
    restored = DatabaseMachine()
    restored.restore(expected)
    assert list(restored.keyspace.stored) == ["stock:Book A", "stock:Book B", "price:Book A"]
    assert (expected[0], sum(restored.keyspace.reservations().values())) == (5, 4)


def test_a_stored_snapshot_with_compressed_parts_is_read() -> None:
    """The test uses no golden file, because different builds of zlib compress the same data differently."""
    machine = DatabaseMachine()
    machine.restore(bytes.fromhex(_COMPRESSED))
    assert machine.keyspace.stored == {
        "stock:Book A": StoredValue(10, 1),
        "stock:Book B": StoredValue(2, 1),
        "price:Book A": StoredValue(1_250, 1),
    }


_COMPRESSED = (
    "05000000a778015dce4d0e82301005e01a5d790a0fe1ca9d5e84403bd0093863da825bfc59b8e4086ca0c1bf537030ab89317135ef6dbe37"
    "b34b6f1d1b50877bb8325f6d98f3c5fad8557151c2dc57602c324dbc2c10c8d9da1b906c94ad9f29125a0d2a4aa0e0bde860c7529f7a2ab7"
    "0918e1891544a8da1b928c0dc52e30eda040e21bb4e3727afeb5e65ad2d76bfee5216593b17340e2a131d3605df419138309397c0d6a142f"
    "104c55ac0000002778016b5c535c929f9c6de5949f9fade0d4b4b42c31a734956979596a5171667e1e2300cece0c6d0000002978016b5c53"
    "5094999c6ae5949f9fade0d8b4b42c31a734f52ccba3e565a945c599f9798c00f0d30e0c"
)
