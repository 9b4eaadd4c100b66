"""StockWatcher reports sold-out books, unless its inventory data is too old."""

import asyncio

import pytest

from suggestions import stock as module
from suggestions.stock import StockWatcher
from tests.support.waiting import TIMEOUT_S
from utils.db_client.client import DatabaseClient, DatabaseEntry, StaleEntries
from utils.db_client.keys import stock_key
from utils.rpc.errors import Unavailable


class FakeDatabase(DatabaseClient):
    """Holds the inventory by title, as (total copies, reserved copies)."""

    def __init__(self, **copies: tuple[int, int]) -> None:
        self.copies = copies
        self.stale_ms: int | None = 5
        self.unavailable = False
        self.reads = asyncio.Semaphore(0)

    async def read_all_stale(self, prefix: str, *, timeout_s: float) -> StaleEntries:
        assert prefix == "stock:"
        self.reads.release()
        if self.unavailable:
            raise Unavailable("no node responds")
        entries = (
            DatabaseEntry(stock_key(title), stock, 1, reserved) for title, (stock, reserved) in self.copies.items()
        )
        return StaleEntries(tuple(entries), self.stale_ms)


async def test_books_without_a_free_copy_are_sold_out() -> None:
    stock = StockWatcher(FakeDatabase(plenty=(9, 3), none=(0, 0), reserved=(2, 2)))
    assert stock.sold_out() == frozenset()
    await stock.refresh()
    assert stock.sold_out() == {"none", "reserved"}


async def test_cached_inventory_is_used_during_an_outage_until_it_expires(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    database = FakeDatabase(none=(0, 0))
    stock = StockWatcher(database)
    await stock.refresh()
    database.unavailable = True
    await stock.refresh()
    assert stock.sold_out() == {"none"}
    now = asyncio.get_running_loop().time()
    monkeypatch.setattr(asyncio.get_running_loop(), "time", lambda: now + module.AGE_S_MAX)
    assert stock.sold_out() == frozenset()


@pytest.mark.parametrize("stale_ms", [None, int(module.AGE_S_MAX * 1_000)])
async def test_a_read_with_large_or_unknown_staleness_is_ignored(stale_ms: int | None) -> None:
    database = FakeDatabase(none=(0, 0))
    database.stale_ms = stale_ms
    stock = StockWatcher(database)
    await stock.refresh()
    assert stock.sold_out() == frozenset()


async def test_a_staler_read_does_not_replace_a_fresher_one() -> None:
    database = FakeDatabase(none=(0, 0))
    stock = StockWatcher(database)
    await stock.refresh()
    database.copies, database.stale_ms = {}, 20_000
    await stock.refresh()
    assert stock.sold_out() == {"none"}


async def test_polling_continues_after_a_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "REFRESH_INTERVAL_S", 0)
    database = FakeDatabase(none=(0, 0))
    database.unavailable = True
    stock = StockWatcher(database)
    running = asyncio.create_task(stock.run())
    async with asyncio.timeout(TIMEOUT_S):
        for _ in range(3):
            await database.reads.acquire()
        database.unavailable = False
        while not stock.sold_out():
            await database.reads.acquire()
    running.cancel()
