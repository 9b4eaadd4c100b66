"""A book's movements, and the copies that a count finds missing."""

from typing import Any

import pytest

from db_node import stock_history
from db_node.database_machine import DatabaseMachine, Restock, Transact
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation, RefusalReason
from tests.support.bookstore.local_database import LocalDatabase
from utils.db_client import client as client_module
from utils.domain.movements import Movement, MovementCause, MovementKind, StockHistory

KEY = "stock:Kelp"


class Stock(LocalDatabase):
    """A database with 2 copies of a book."""

    def __init__(self) -> None:
        super().__init__()
        self.seed("Kelp", copies=2)
        self._requests = 0

    def change(self, kind: MovementKind | None, **action: int) -> Any:
        self._requests += 1
        cause = MovementCause(kind, 7, "Ada") if kind else None
        return self.apply(Transact((LoggedOperation(KEY, **action),), RequestId("owner", self._requests), cause))

    def level(self) -> tuple[object, int, int]:
        entry = self.machine.keyspace.get(KEY)
        assert entry is not None
        return entry.value, entry.reserved, entry.missing

    def history(self) -> StockHistory | None:
        return stock_history.unpack(self.machine.keyspace.stored[KEY].history)


def test_only_a_count_takes_more_copies_than_are_free() -> None:
    stock = Stock()
    assert stock.change(MovementKind.LOSS, add=-3).reason is RefusalReason.TOO_FEW_COPIES
    stock.change(MovementKind.COUNT, add=-5)
    assert stock.level() == (0, 0, 3)
    assert stock.reserve("Kelp") is None
    assert stock.change(MovementKind.SALE, add=-1).reason is RefusalReason.TOO_FEW_COPIES


def test_a_restock_and_a_delivery_replace_missing_copies_first() -> None:
    stock = Stock()
    order = stock.reserve("Kelp", 2)
    assert order is not None
    stock.decide(order, commit=True)
    stock.change(MovementKind.COUNT, add=-3)
    stock.apply(Restock(order.order_id, 1, {"Kelp": 2}))
    assert stock.level() == (0, 0, 1)
    stock.change(None, add=3)
    assert stock.level() == (2, 0, 0)


@pytest.mark.parametrize(("commit", "missing"), [(True, 1), (False, 0)])
def test_a_reserved_copy_that_is_not_found_is_never_offered_again(*, commit: bool, missing: int) -> None:
    stock = Stock()
    order = stock.reserve("Kelp")
    assert order is not None
    stock.change(MovementKind.COUNT, add=-2)
    assert stock.level() == (1, 1, 1)
    stock.decide(order, commit=commit)
    assert stock.level() == (0, 0, missing)


def test_a_history_starts_with_the_first_cause_and_then_has_every_change() -> None:
    stock = Stock()
    stock.change(None, add=1)
    assert stock.history() is None
    stock.change(MovementKind.DELIVERY, add=4)
    stock.change(None, put=5)
    movements = (Movement(MovementKind.DELIVERY, 4, 7, "Ada"), Movement(MovementKind.CORRECTION, -2, 0, ""))
    assert stock.history() == StockHistory(3, 0, movements)


def test_only_orders_that_are_older_than_the_history_change_its_opening_stock() -> None:
    stock = Stock()
    older = stock.reserve("Kelp", 2)
    assert older is not None
    stock.change(MovementKind.DELIVERY, add=4)
    stock.decide(older, commit=True)
    stock.sell("Kelp", 3)
    history = stock.history()
    assert history is not None
    assert (history.opening, history.since_position, history.total - 3) == (0, 2, stock.value(KEY))


def test_the_oldest_movements_are_added_to_the_opening_stock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stock_history, "MOVEMENTS_MAX", 2)
    stock = Stock()
    for copies in (10, 20, 30):
        stock.change(MovementKind.DELIVERY, add=copies)
    history = stock.history()
    assert history is not None
    assert (history.opening, [each.difference for each in history.movements]) == (12, [20, 30])


def test_a_snapshot_with_a_history_has_version_6() -> None:
    stock = Stock()
    assert stock.machine.snapshot()[0] == 4
    stock.change(MovementKind.COUNT, add=-3)
    restored = DatabaseMachine()
    restored.restore(snapshot := stock.machine.snapshot())
    assert (snapshot[0], restored.keyspace.stored) == (6, stock.machine.keyspace.stored)


async def test_the_histories_of_all_books_are_read_in_pages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("db_node.servicer._HISTORY_BYTES_MAX", 1)
    database = LocalDatabase()
    database.seed("Sample")
    client = database.client(["127.0.0.1:1"], None)
    cause = MovementCause(MovementKind.DELIVERY, 7, "Ada")
    await client.transact([client_module.Operation(f"stock:{key}", put=3) for key in "AB"], cause=cause, timeout_s=5)
    found = await client.read_stock_histories(timeout_s=5)
    history = StockHistory(0, 0, (Movement(MovementKind.DELIVERY, 3, 7, "Ada"),))
    assert [(each.entry.key, each.history) for each in found] == [
        ("stock:A", history), ("stock:B", history), ("stock:Sample", None),
    ]  # fmt: skip
    await client.close()
