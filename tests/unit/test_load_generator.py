"""The load generator keeps a demonstration's sample books in stock, and leaves all other stock alone."""

from collections.abc import Awaitable, Callable, Iterator
from typing import Any

import pytest

from benchmarks.drive import LoadPhase
from benchmarks.load import DELIVERY_COPIES, figures_of, restock
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError
from bookstore.shop.storage import ConflictError
from db_node.database_machine import Transact
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from tests.support.bookstore.local_database import LocalDatabase, local_shop
from utils.catalogue.details import BookDetails, encode
from utils.settings import stored
from utils.settings.schema import ShopSettings, Stripe

LIVE = stored.encode(ShopSettings(stripe=Stripe()))


@pytest.fixture
def database() -> LocalDatabase:
    database = LocalDatabase()
    database.seed("1984", copies=0)
    return database


@pytest.fixture
def shop(database: LocalDatabase) -> Iterator[Shop]:
    with local_shop(database) as shop:
        yield shop


def write(database: LocalDatabase, values: dict[str, str]) -> None:
    operations = tuple(LoggedOperation(key, put=value) for key, value in values.items())
    database.apply(Transact(operations, RequestId("owner", 1)))


def test_a_sample_book_is_restocked_only_when_it_runs_low(shop: Shop, database: LocalDatabase) -> None:
    restock(shop)
    restock(shop)
    assert database.value("stock:1984") == DELIVERY_COPIES
    database.sell("1984")
    restock(shop)
    assert database.value("stock:1984") == 2 * DELIVERY_COPIES - 1


def test_a_live_shop_is_not_restocked(shop: Shop, database: LocalDatabase) -> None:
    write(database, LIVE)
    with pytest.raises(RefusedError, match="the shop is live"):
        restock(shop)
    assert database.value("stock:1984") == 0


def test_a_shop_that_goes_live_during_a_delivery_is_not_restocked(shop: Shop, database: LocalDatabase) -> None:
    async def go_live_first(apply: Callable[[], Awaitable[Any]]) -> Any:
        write(database, LIVE)
        return await apply()

    database.faults.append(go_live_first)
    with pytest.raises(ConflictError):
        restock(shop)
    assert database.value("stock:1984") == 0


def test_an_owners_book_with_the_title_of_a_sample_is_not_restocked(shop: Shop, database: LocalDatabase) -> None:
    write(database, {"book:1984": encode(BookDetails(title="1984"))})
    with pytest.raises(RefusedError, match="none of the sample books"):
        restock(shop)
    assert database.value("stock:1984") == 0


def test_approvals_are_counted_apart_from_rejections_and_errors() -> None:
    figures = figures_of(LoadPhase(seconds=1, latencies_ms=[5, 6, 7], approved_ids=["a"], errors=[""] * 4))
    assert (figures["approved"], figures["rejected"], figures["errors"]) == (1, 2, 4)
