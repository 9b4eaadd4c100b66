"""The sales are counted as soon as that is possible, and a query that keeps failing is reported."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import suppress

import psycopg
import pytest
from structlog.testing import capture_logs

from suggestions.book_store import BookStore
from suggestions.listings import Listings
from suggestions.postgres import StoreUnavailableError
from suggestions.sales import SalesWatcher
from tests.support.startup import Startup
from tests.support.virtual_time import VirtualTimeLoop
from utils.catalogue import CatalogueBook
from utils.storage.postgres import ServerDownError

KELP = CatalogueBook("kelp", "Kelp", "Ida Quill", 2000, 100, 1, ("Fiction",), "")


class Store(BookStore):
    """Has sold Kelp, and fails with `cause` if there is one."""

    def __init__(self, cause: Exception | None = None) -> None:
        self.cause = cause
        self.queries = 0

    async def orders_by_book(self, **_: object) -> dict[str, int]:
        self.queries += 1
        if self.cause is not None:
            raise StoreUnavailableError(str(self.cause)) from self.cause
        return {KELP.key: 3}


@pytest.fixture
def runner(monkeypatch: pytest.MonkeyPatch) -> Iterator[asyncio.Runner]:
    Startup(monkeypatch).end_grace()
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        yield runner


async def watch(watcher: SalesWatcher, duration_s: float, is_catalogue_known: Callable[[], bool]) -> None:
    with suppress(TimeoutError):
        await asyncio.wait_for(watcher.run(is_catalogue_known), duration_s)


def test_the_first_count_follows_the_catalogue_within_seconds(runner: asyncio.Runner) -> None:
    listings = Listings()
    watcher = SalesWatcher(Store(), listings)
    runner.get_loop().call_later(10, listings.put, KELP)
    runner.run(watch(watcher, 15, lambda: len(listings) > 0))
    assert [book.title for book in watcher.sales().best_sellers] == ["Kelp"]


@pytest.mark.parametrize("cause", [TimeoutError("no rows in time"), psycopg.errors.InsufficientPrivilege("denied")])
def test_a_query_that_keeps_failing_is_reported_and_backs_off(runner: asyncio.Runner, cause: Exception) -> None:
    store = Store(cause)
    with capture_logs() as logs:
        runner.run(watch(SalesWatcher(store, Listings([KELP])), 130, lambda: True))
    assert {(line["log_level"], line["work"], line["error"]) for line in logs} == {
        ("warning", "count the sales", str(cause))
    }
    assert store.queries == len([0, 4, 12, 28, 60, 120])


def test_an_outage_is_left_to_the_indexers_log_and_the_count_resumes_within_seconds(runner: asyncio.Runner) -> None:
    store = Store(ServerDownError("connection refused"))
    watcher = SalesWatcher(store, Listings([KELP]))
    runner.get_loop().call_later(100.5, setattr, store, "cause", None)
    with capture_logs() as logs:
        runner.run(watch(watcher, 105, lambda: True))
    assert logs == []
    assert [book.title for book in watcher.sales().best_sellers] == ["Kelp"]


@pytest.mark.parametrize("is_catalogue_known", [True, False])
def test_the_sales_are_counted_again_only_after_they_were_used(
    runner: asyncio.Runner, is_catalogue_known: bool
) -> None:
    store = Store()
    watcher = SalesWatcher(store, Listings([KELP]))
    runner.get_loop().call_later(301, watcher.sales)
    runner.run(watch(watcher, 600, lambda: is_catalogue_known))
    assert store.queries == 2
