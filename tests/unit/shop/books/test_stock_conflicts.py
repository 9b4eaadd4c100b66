"""A change of stock is retried after a conflict with another writer, but only a few times."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from bookstore.shop.books import catalogue, stock
from bookstore.shop.connection import Shop
from bookstore.shop.shop_book import ShopBook
from bookstore.shop.storage import ConflictError
from tests.support.back_office.stocking import add
from tests.support.bookstore.local_database import LocalDatabase
from utils.db_client.keys import stock_key
from utils.rpc.errors import FailedPrecondition


async def conflict(_: Callable[[], Awaitable[Any]]) -> Any:
    raise FailedPrecondition("the version has changed", reason="version_conflict")


def deliver_three(shop: Shop, book: ShopBook) -> None:
    stock.adjust_stock(shop, book, 3, request_id="delivery")


def correct_to_eight(shop: Shop, book: ShopBook) -> None:
    stock.set_stock(shop, book.book_id, 8, stock.Baseline.of(book), request_id="correction")


@pytest.mark.parametrize("change", [deliver_three, correct_to_eight])
def test_the_fifth_conflict_is_reported_and_the_change_can_be_repeated(
    shop: Shop, database: LocalDatabase, change: Callable[[Shop, ShopBook], None]
) -> None:
    book = catalogue.get_book(shop, add(shop))
    database.faults = [conflict] * 9
    with pytest.raises(ConflictError, match=r"at the same time, in each of 5 attempts\. Try again"):
        change(shop, book)
    assert database.value(stock_key("Kelp")) == 5
    change(shop, book)
    assert (database.faults, database.value(stock_key("Kelp"))) == ([], 8)
