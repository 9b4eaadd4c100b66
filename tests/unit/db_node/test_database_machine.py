"""The database's state machine: keys, versions, reservations, request deduplication and snapshots."""

import pytest

from db_node import keyspace, remembered_requests
from db_node.database_machine import DecrementStock, Prepare, RaiseEpoch, Restock, Seed, WriteAll
from db_node.remembered_requests import RequestId
from db_node.values import Refusal, RefusalReason, StockLeft, Written
from tests.support.db_node.words import Database
from tests.support.two_phase_commit.builders import abort, attempt, commit
from utils.two_phase_commit.messages import VoteKind


@pytest.fixture
def db() -> Database:
    return Database()


def reason(result: object) -> RefusalReason:
    assert isinstance(result, Refusal), result
    return result.reason


def test_each_write_increments_the_version_and_a_version_conflict_changes_nothing(db: Database) -> None:
    assert reason(db.write("motd", "a", expected_version=1)) is RefusalReason.VERSION_CONFLICT
    assert db.write("motd", "a", expected_version=0) == Written(1)
    assert reason(db.write("motd", "b", expected_version=0)) is RefusalReason.VERSION_CONFLICT
    assert [db.write("motd", "b", expected_version=1), db.write("motd", "b")] == [Written(2), Written(3)]
    # The first value written to a key determines the type of all its later values.
    assert reason(db.write("motd", 3)) is RefusalReason.WRONG_VALUE
    entry = db.keyspace.get("motd")
    assert entry is not None
    assert (entry.value, entry.version) == ("b", 3)


@pytest.mark.parametrize(
    ("key", "value"),
    [("stock:Book A", -1), ("stock:Book A", "ten"), ("price:New", "cheap"), ("price:Book A", -5), ("stock:New", "1")],
)
def test_a_key_holds_only_values_of_its_type(db: Database, key: str, value: int | str) -> None:
    before = db.keyspace.get(key)
    assert reason(db.write(key, value)) is RefusalReason.WRONG_VALUE
    assert db.keyspace.get(key) == before


def test_keys_are_bounded(db: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyspace, "RELEASED_KEYS_MAX", len(db.keyspace.stored))
    assert reason(db.write("one more", 1)) is RefusalReason.FULL
    assert db.write("price:Book A", 5) == Written(2)


def test_many_values_are_written_together_and_once(db: Database) -> None:
    command = WriteAll({"stock:Book A": 7, "book:New": "{}", "stock:New": 1}, db.next_request())
    assert db.run(command) == Written(2)
    db.run(DecrementStock("New", 1, RequestId("another client", 1)))
    # The retry gets the stored result, and does not undo the sale that happened in between.
    assert db.run(command) == Written(2)
    assert db.stock("New") == (0, 0, 2)


@pytest.mark.parametrize(
    ("values", "why"),
    [
        ({"price:New": 5, "stock:Book A": 4}, RefusalReason.TOO_FEW_COPIES),
        ({"price:New": 5, "stock:New": "many"}, RefusalReason.WRONG_VALUE),
        ({"price:New": 5, "stock:New": 1}, RefusalReason.FULL),
    ],
)
def test_if_one_value_is_refused_none_is_written(
    db: Database, monkeypatch: pytest.MonkeyPatch, values: dict[str, int | str], why: RefusalReason
) -> None:
    monkeypatch.setattr(keyspace, "RELEASED_KEYS_MAX", len(db.keyspace.stored) + 1)
    db.prepare(attempt(), Book_A=5)
    before = dict(db.keyspace.stored)
    assert reason(db.run(WriteAll(values, db.next_request()))) is why
    assert db.keyspace.stored == before


def test_seed_does_not_overwrite_existing_keys(db: Database) -> None:
    db.decrement("Book A", 10)
    db.run(Seed({"stock:Book A": 10, "stock:Book C": 5}))
    assert db.stock("Book A") == (0, 0, 2)
    assert db.stock("Book C") == (5, 0, 1)


def test_decrement_takes_free_copies_only(db: Database) -> None:
    assert db.decrement("Book A", 4) == StockLeft(stock=6, version=2)
    db.prepare(attempt(), Book_A=5)
    assert reason(db.decrement("Book A", 2)) is RefusalReason.TOO_FEW_COPIES
    assert db.stock("Book A") == (6, 5, 2)
    assert db.decrement("Book A", 1) == StockLeft(stock=5, version=3)
    assert reason(db.decrement("Unheard of", 1)) is RefusalReason.KEY_UNKNOWN


def test_stock_cannot_be_written_below_what_is_reserved(db: Database) -> None:
    db.prepare(attempt(), Book_A=5)
    assert reason(db.write("stock:Book A", 4)) is RefusalReason.TOO_FEW_COPIES
    assert db.write("stock:Book A", 5) == Written(2)
    assert db.decide(commit(attempt())).done
    assert db.stock("Book A") == (0, 0, 3)


def test_abort_gives_the_copies_back(db: Database) -> None:
    db.prepare(attempt(), Book_A=3)
    assert db.decide(abort(attempt())).done
    assert db.stock("Book A") == (10, 0, 1)


def test_the_vote_is_abort_only_if_no_undecided_order_could_free_the_copies(db: Database) -> None:
    db.prepare(attempt(order=1), Book_B=1)
    assert db.prepare(attempt(order=2), Book_B=2).kind is VoteKind.BUSY
    vote = db.prepare(attempt(order=3), Book_B=3)
    assert (vote.kind, [reason.code for reason in vote.reasons]) == (VoteKind.ABORT, ["out_of_stock"])
    db.decide(commit(attempt(order=1)))
    assert db.prepare(attempt(order=2), Book_B=2).kind is VoteKind.ABORT


@pytest.mark.parametrize(("books", "kind"), [({"Book_B": 3}, VoteKind.ABORT), ({"Book_B": 2}, VoteKind.BUSY)])
def test_an_order_reserves_all_its_copies_or_none(db: Database, books: dict[str, int], kind: VoteKind) -> None:
    db.prepare(attempt(order=1), Book_B=1)
    assert db.prepare(attempt(order=2), Book_A=1, **books).kind is kind
    assert db.stock("Book A") == (10, 0, 1)


def test_an_abort_vote_lists_every_reason(db: Database) -> None:
    vote = db.prepare(attempt(), Book_A=11, Book_B=1, Unheard_of=1)
    assert [reason.code for reason in vote.reasons] == ["out_of_stock", "book_unknown"]
    assert db.records.in_doubt == ()


def test_a_retry_gets_the_stored_result_and_is_not_executed_again(db: Database) -> None:
    command = DecrementStock("Book A", 4, RequestId("c", 1))
    assert db.run(command) == db.run(command) == StockLeft(stock=6, version=2)
    assert db.stock("Book A") == (6, 0, 2)
    # A retry of a refused request is refused again, even if there is enough stock by then.
    refused = DecrementStock("Book B", 3, RequestId("c", 2))
    first = db.run(refused)
    db.write("stock:Book B", 50)
    assert db.run(refused) == first


def test_a_late_request_is_refused_once_its_client_has_sent_another(db: Database) -> None:
    for sequence in (1, 3):
        db.run(DecrementStock("Book A", 1, RequestId("c", sequence)))
    for late in (1, 2):
        assert reason(db.run(DecrementStock("Book A", 1, RequestId("c", late)))) is RefusalReason.REQUEST_FORGOTTEN
    assert db.stock("Book A") == (8, 0, 3)


def test_clients_are_bounded_and_the_least_recent_writer_is_evicted(monkeypatch: pytest.MonkeyPatch) -> None:
    db = Database()
    monkeypatch.setattr(remembered_requests, "CLIENTS_MAX", 2)
    for client, sequence in (("a", 1), ("b", 1), ("a", 2), ("c", 1)):
        db.run(DecrementStock("Book A", 1, RequestId(client, sequence)))
    assert set(db._requests.clients) == {"a", "c"}
    assert db.stock("Book A") == (6, 0, 5)


def test_the_copies_of_a_committed_order_return_once(db: Database) -> None:
    db.prepare(attempt(), Book_A=3, Book_B=1)
    db.decide(commit(attempt()))
    first = db.restock(attempt(), Book_A=3, Book_B=1)
    assert isinstance(first, tuple)
    assert (db.stock("Book A"), db.stock("Book B")) == ((10, 0, 3), (2, 0, 3))
    again = Database()
    again.restore(db.snapshot())
    for machine in (db, again):
        assert machine.restock(attempt(), Book_A=3, Book_B=1) == first
        assert (machine.stock("Book A"), machine.stock("Book B")) == ((10, 0, 3), (2, 0, 3)), "restocked twice"
        # After the restock, a repeated commit is still acknowledged and does not change the stock.
        assert machine.decide(commit(attempt())).done
        assert machine.stock("Book A") == (10, 0, 3)


def test_a_garbage_collected_order_is_restocked_once(db: Database) -> None:
    db.prepare(attempt())
    db.decide(commit(attempt()))
    db.run(Prepare((), 11))
    assert db.records.by_order_id == {}
    db.restock(attempt())
    assert db.stock("Book A") == (10, 0, 3)
    db.run(Prepare((), 1_000))
    db.restock(attempt())
    assert db.stock("Book A") == (10, 0, 3), "restocked twice"


def test_each_refund_of_an_order_restocks_once(db: Database) -> None:
    db.prepare(attempt(), Book_A=3)
    db.decide(commit(attempt()))
    for refund_id in ("a" * 32, "b" * 32, "a" * 32):
        db.run(Restock(attempt().order_id, 10, {"Book A": 1}, refund_id=refund_id))
    assert db.stock("Book A")[0] == 9


def test_an_uncommitted_order_is_not_restocked(db: Database) -> None:
    db.prepare(attempt(order=1))
    db.prepare(attempt(order=2))
    db.decide(abort(attempt(order=2)))
    before = db.snapshot()
    for order in (1, 2, 3):
        assert reason(db.restock(attempt(order=order))) is RefusalReason.NOT_COMMITTED
    assert db.snapshot() == before


def test_a_restock_is_atomic(db: Database) -> None:
    db.prepare(attempt(), Book_A=3, Book_B=1)
    db.decide(commit(attempt()))
    db.write("stock:Book B", 2**63 - 1)
    before = db.snapshot()
    assert reason(db.restock(attempt(), Book_A=3, Book_B=1)) is RefusalReason.TOO_MANY_COPIES
    assert reason(db.restock(attempt(), Book_A=3, Unheard_of=1)) is RefusalReason.KEY_UNKNOWN
    assert db.snapshot() == before
    db.write("stock:Book B", 2**63 - 2)
    assert isinstance(db.restock(attempt(), Book_A=3, Book_B=1), tuple)
    assert db.stock("Book B")[0] == 2**63 - 1


def test_a_scan_goes_through_all_keys_of_a_prefix_in_pages(db: Database) -> None:
    db.write("stock", 1)
    db.write("stock:", 0)
    db.write("stocks", 1)
    first, more = db.keyspace.scan("stock:", "", 2)
    assert ([entry.key for entry in first], more) == (["stock:", "stock:Book A"], True)
    rest, more = db.keyspace.scan("stock:", "stock:Book A", 2)
    assert ([entry.key for entry in rest], more) == (["stock:Book B"], False)
    assert [entry.key for entry in db.keyspace.scan("", "", 10)[0]] == sorted(db.keyspace.stored)
    assert db.keyspace.scan("zzz", "", 10) == ([], False)


def test_a_restored_database_behaves_like_the_original(db: Database) -> None:
    db.prepare(attempt(order=1), Book_B=2)
    db.prepare(attempt(order=2), Book_A=1)
    db.decide(commit(attempt(order=2)))
    db.run(DecrementStock("Book A", 1, RequestId("c", 1)))
    db.run(Prepare((), 5))
    again = Database()
    again.restore(db.snapshot())
    assert again.snapshot() == db.snapshot()
    for machine in (db, again):
        assert machine.records.in_doubt == (attempt(order=1),)
        assert machine.stock("Book B") == (2, 2, 1)
        assert machine.prepare(attempt(order=3), Book_B=1).kind is VoteKind.BUSY
        assert machine.prepare(attempt(order=2)).kind is VoteKind.ALREADY_COMMITTED
        assert machine.run(DecrementStock("Book A", 1, RequestId("c", 1))) == StockLeft(stock=8, version=3)
        assert machine.decide(commit(attempt(order=1))).done
        assert machine.stock("Book B") == (0, 0, 2)
        assert [entry.key for entry in machine.keyspace.scan("stock:", "", 9)[0]] == ["stock:Book A", "stock:Book B"]
    assert again.snapshot() == db.snapshot()


def test_a_restored_database_has_the_same_highest_epoch_as_the_original(db: Database) -> None:
    """The database records an abort and its epoch even for an attempt that it never prepared."""
    db.prepare(attempt(order=1, epoch=2))
    db.decide(abort(attempt(order=2, epoch=3)))
    again = Database()
    again.restore(db.snapshot())
    assert again.snapshot() == db.snapshot()
    raised = RaiseEpoch(0, "executor_1", "a")
    assert again.run(raised) == db.run(raised)
