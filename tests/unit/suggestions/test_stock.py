"""StockWatcher reports sold-out books, unless its inventory data is too old."""

import asyncio

import pytest

from suggestions import stock as module
from suggestions.stock import StockWatcher
from tests.support.suggestions.fake_database import FakeDatabase
from tests.support.waiting import eventually_async
from utils.rpc.errors import ServiceError


@pytest.fixture
def database() -> FakeDatabase:
    database = FakeDatabase()
    database.put_stock("plenty", 9, reserved=3)
    database.put_stock("none", 0)
    database.put_stock("reserved", 2, reserved=2)
    return database


def sold_out(stock: StockWatcher) -> list[str]:
    return [key for key in ("plenty", "none", "reserved") if key in stock.sold_out()]


async def test_books_without_a_free_copy_are_sold_out(database: FakeDatabase) -> None:
    stock = StockWatcher(database)
    assert sold_out(stock) == []
    await stock.refresh()
    assert sold_out(stock) == ["none", "reserved"]


async def test_only_changes_are_read_and_a_restock_is_reported(database: FakeDatabase) -> None:
    restocked: list[str] = []
    stock = StockWatcher(database, restocked.append)
    await stock.refresh()
    database.put_stock("none", 5)
    await stock.refresh()
    assert (sold_out(stock), restocked, database.entries_read) == (["reserved"], ["none"], 4)


async def test_cached_inventory_is_used_during_an_outage_until_it_expires(
    database: FakeDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    stock = StockWatcher(database)
    await stock.refresh()
    database.unavailable = True
    with pytest.raises(ServiceError):
        await stock.refresh()
    assert sold_out(stock) == ["none", "reserved"]
    monkeypatch.setattr(module, "AGE_S_MAX", 0.0)
    assert sold_out(stock) == []


@pytest.mark.parametrize("stale_ms", [None, int(module.AGE_S_MAX * 1_000)])
async def test_a_read_with_large_or_unknown_staleness_is_ignored(database: FakeDatabase, stale_ms: int | None) -> None:
    database.stale_ms = stale_ms
    stock = StockWatcher(database)
    await stock.refresh()
    assert sold_out(stock) == []


async def test_nothing_is_sold_out_in_an_emptied_database(database: FakeDatabase) -> None:
    stock = StockWatcher(database)
    await stock.refresh()
    database.empty()
    await stock.refresh()
    assert sold_out(stock) == []


async def test_polling_continues_after_a_failure(database: FakeDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "REFRESH_INTERVAL_S", 0.001)
    database.unavailable = True
    stock = StockWatcher(database)
    running = asyncio.create_task(stock.run())

    async def has_recovered() -> bool:
        database.unavailable = database.reads < 3
        return bool(sold_out(stock))

    await eventually_async(has_recovered, "the inventory is read after three failures")
    running.cancel()
