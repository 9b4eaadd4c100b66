"""Tests the queries that the catalogue cache serves, and stock changes with a request id."""

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from bookstore.shop import storage
from bookstore.shop.books import browsing, catalogue, catalogue_cache, publishers, stock
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError, UnavailableError
from bookstore.shop.shop_book import ShopBook
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_database import Fault, LocalDatabase, import_text, lose_request, lose_response, run
from utils.catalogue import load_catalogue
from utils.db_client.client import Page
from utils.db_client.keys import DETAILS_PREFIX, stock_key
from utils.rpc.errors import Unavailable
from utils.settings.schema import ShopSettings


def titles(page: browsing.BookPage) -> list[str]:
    return [book.title for book in page.books]


def test_books_are_found_by_words_in_pages_sorted_by_title(shop: Shop) -> None:
    import_text(shop, "Title,Author,Price,Copies\nDune Messiah,Herbert,5,1\nÉden,Lem,5,1\ndune,Herbert,5,1\nFire,,5,1")
    assert titles(browsing.find_books(shop)) == ["dune", "Dune Messiah", "Éden", "Fire"]
    page = browsing.find_books(shop, "HERBERT dune", start=1, count=5)
    assert (titles(page), page.total) == (["Dune Messiah"], 2)


def test_low_stock_has_the_fewest_copies_first(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    import_text(shop, "Title,Price,Copies\nTwo,5,2\nPlenty,5,3\nZero,5,0\nOne,5,1\nGone,5,0")
    catalogue.remove_book(shop, "Gone")
    page = catalogue.low_stock(shop, count=2)
    assert (titles(page), page.total) == (["Zero", "One"], 3)
    run("books", "list", "--low-stock")
    assert "3 of 4 books" in capsys.readouterr().out


def test_low_stock_has_only_books_that_can_be_ordered_again(shop: Shop) -> None:
    for title, condition, copies in (("Used", "Good", "1"), ("Sold", "Wie neu", "0"), ("New", "Neu", "1")):
        catalogue.add_book(shop, title, price="5", copies=copies, condition=condition)
    assert titles(catalogue.low_stock(shop)) == titles(browsing.find_books(shop, selection="low")) == ["New"]


def test_the_cache_follows_every_change_without_reading_all_books_again(shop: Shop, database: LocalDatabase) -> None:
    add(shop, "Dulse")
    browsing.find_books(shop)
    database.prefixes_read.clear()
    for book in load_catalogue():
        database.seed(book.key)
    database.seed("Lab Edition 1")
    catalogue.edit_book(shop, add(shop), title="Sea kelp", price="3")
    catalogue.remove_book(shop, "Dulse")
    database.sell("Kelp")
    cached = catalogue_cache.read_inventory(shop)
    assert DETAILS_PREFIX not in database.prefixes_read
    stored = storage.read_inventory(shop)
    assert (set(cached.books), cached.other_keys) == (set(stored.books), stored.other_keys)


def test_a_dead_or_lagging_replica_never_causes_a_stale_page(
    shop: Shop, database: LocalDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    book_id = add(shop)
    browsing.find_books(shop)
    database.sell("Kelp")
    read_changes, nodes = shop.database.read_changes, ["dead", "lagging"]

    async def ask(prefixes: Any, revision: int, *, timeout_s: float) -> Page:
        if not nodes:
            return await read_changes(prefixes, revision, timeout_s=timeout_s)
        if nodes.pop(0) == "dead":
            raise Unavailable("no node responds")
        return Page((), 100, revision, more=False)

    monkeypatch.setattr(shop.database, "read_changes", ask)
    with pytest.raises(UnavailableError):
        browsing.book_with_id(shop, book_id)
    assert browsing.book_with_id(shop, book_id).copies == 4


@pytest.mark.parametrize("code", [HOBBIT, "0-261-10221-4", f"{HOBBIT}51299", " h1 "])
def test_a_scan_accepts_any_form_of_the_isbn_and_the_sku(shop: Shop, code: str) -> None:
    add(shop, "Kelp")
    book_id = add(shop, "The Hobbit", isbn=HOBBIT, sku="H1")
    book = browsing.identify(shop, code, is_sale=True).book
    assert book
    assert book.book_id == book_id


@pytest.mark.parametrize("fault", [lose_request, lose_response])
def test_a_change_with_a_request_id_is_applied_once(shop: Shop, database: LocalDatabase, fault: Fault) -> None:
    book = catalogue.get_book(shop, add(shop))
    database.faults = [fault]
    with pytest.raises(UnavailableError):
        stock.adjust_stock(shop, book, -1, request_id="a")
    assert stock.adjust_stock(shop, book, -1, request_id="a").book.copies == 4
    with pytest.raises(RefusedError, match="already changed the stock"):
        stock.adjust_stock(shop, book, -2, request_id="a")
    assert database.value(stock_key("Kelp")) == 4


@pytest.mark.parametrize(
    "query",
    [
        partial(browsing.find_books, count=2),
        partial(browsing.find_books, selection="low", count=2),
        partial(browsing.find_books, selection="missing"),
        partial(browsing.low_stock, count=2),
        publishers.books_by_publisher,
    ],
)
def test_a_page_does_not_visit_the_books_that_it_leaves_out(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, query: Callable[[Shop], object]
) -> None:
    import_text(shop, "Title,Price,Copies\n" + "".join(f"Book {number:02},5,0\n" for number in range(30)))
    browsing.find_books(shop)
    visited, details = set(), ShopBook.details

    def details_of(book: ShopBook) -> object:
        visited.add(book.key)
        return details.__get__(book)

    monkeypatch.setattr(ShopBook, "details", property(details_of))
    query(shop)
    assert visited <= {"Book 00", "Book 01"}


def test_the_lists_and_the_publishers_follow_a_changed_book(shop: Shop, database: LocalDatabase) -> None:
    def shown() -> tuple[list[str], list[str], list[str], list[str]]:
        on_sale, removed = (titles(browsing.find_books(shop, selection=each)) for each in ("on_sale", "removed"))
        unlisted = publishers.books_by_publisher(shop).without_address(ShopSettings())
        return on_sale, titles(browsing.low_stock(shop)), removed, unlisted

    book_id = add(shop, "Kelp", copies="3", publisher="Tide Press")
    assert shown() == (["Kelp"], [], [], ["Tide Press"])
    database.sell("Kelp")
    catalogue.edit_book(shop, book_id, publisher="Quay Press")
    assert shown() == (["Kelp"], ["Kelp"], [], ["Quay Press"])
    catalogue.remove_book(shop, book_id)
    assert shown() == ([], [], ["Kelp"], [])
