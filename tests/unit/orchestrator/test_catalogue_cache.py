"""Tests how the catalogue cache tracks the database, including book listings, lookups by id and readiness."""

import contextlib
import json
from typing import Any
from unittest import mock

import pytest
from structlog.testing import capture_logs

from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.catalogue.index.catalogue import EDITIONS_MAX
from orchestrator.catalogue.part import LIMIT_MAX, Part, part_of
from orchestrator.clients.database import Stock
from orchestrator.model.problems import BookNotFound, ComponentUnavailable, QueryInvalid
from tests.support.orchestrator.fakes import FakeDatabase
from tests.support.startup import WAITING, Startup, messages
from tests.support.waiting import eventually
from utils.catalogue import CatalogueBook
from utils.catalogue.details import BookDetails, own_book_id
from utils.rpc.errors import Unavailable

SAMPLES = tuple(
    CatalogueBook(f"book-{letter.lower()}", f"Book {letter}", "An Author", 1999, 1, 1, ("fiction",), "words " * 10)
    for letter in "ABC"
)


class CacheOnFakes:
    """A catalogue cache over a fake database in which the third sample book has no price yet."""

    def __init__(self) -> None:
        self.database = FakeDatabase(
            {"Book A": 1000, "Book B": 250, "Not in the catalogue": 1},
            {"Book A": Stock(9, 3, 2), "Book B": Stock(0, 1, 0), "Not in the catalogue": Stock(1, 1, 0)},
        )
        self.follower = CatalogueFollower(self.database, SAMPLES)
        self.cache = CatalogueCache(self.follower)

    def listing(self, part: Part | None = None) -> Any:
        """Refreshes the cache, and returns the body of GET /books."""
        self.follower.refresh()
        return self.cache.books(part) if part else json.loads(b"".join(self.cache.all_books()))

    def titles(self, part: Part | None = None) -> list[str]:
        return [book["title"] for book in self.listing(part)["books"]]

    def editions(self, key: str) -> list[str]:
        self.follower.refresh()
        return [book["bookId"] for book in self.cache.book(own_book_id(key))["editions"]]


@pytest.fixture
def shop() -> CacheOnFakes:
    return CacheOnFakes()


def test_the_cache_is_ready_once_it_has_every_book(shop: CacheOnFakes) -> None:
    assert not shop.cache.component().ready
    shop.follower.refresh()
    assert shop.cache.component().detail.startswith("2 of 3")
    assert not shop.cache.component().ready
    shop.database.prices_cents["Book C"], shop.database.stocks["Book C"] = 1, Stock(0, 1, 0)
    shop.follower.refresh()
    assert shop.cache.component().ready


def test_a_database_without_any_sample_book_names_the_missing_variable(shop: CacheOnFakes) -> None:
    shop.database.prices_cents.clear()
    shop.database.stocks.clear()
    shop.follower.refresh()
    component = shop.cache.component()
    assert (component.ready, "SAMPLE_BOOKS=off" in component.detail) == (False, True)


def test_books_are_the_catalogue_with_prices_and_stock(shop: CacheOnFakes) -> None:
    response = shop.listing()
    assert [book["title"] for book in response["books"]] == ["Book A", "Book B"]
    first = response["books"][0]
    assert (first["bookId"], first["priceCents"], first["stock"], first["version"]) == ("book-a", 1000, 9, 3)
    assert response["staleMs"] >= 5
    assert "total" not in response


def test_a_listed_book_shows_its_attributes_but_not_its_key_sku_or_location(shop: CacheOnFakes) -> None:
    shown = {"isbn": "9780340960196", "format": "Paperback", "condition": "Good", "publisher": "Ace", "language": "en"}
    shop.database.add("Dnue", 750, 2, title="Dune", sku="S-1", location="Attic", cover="c0ffee", **shown)
    assert shop.listing()["books"][0] == {
        "bookId": own_book_id("Dnue"), "title": "Dune", "author": "", "year": 0, "subjects": [], "description": "",
        "cover": "/covers/c0ffee.webp", "priceCents": 750, "stock": 2, "version": 1, **shown,
    }  # fmt: skip


def test_books_of_an_unknown_age_are_listed_but_the_cache_is_not_ready(shop: CacheOnFakes) -> None:
    shop.database.stale_ms = None
    shop.database.add("Book C")
    assert shop.listing()["staleMs"] is None
    assert not shop.cache.component().ready


def test_books_are_unavailable_before_the_first_refresh(shop: CacheOnFakes) -> None:
    with pytest.raises(ComponentUnavailable):
        shop.cache.all_books()
    with pytest.raises(ComponentUnavailable):
        shop.cache.book("book-a")


def test_an_emptied_database_empties_the_cache(shop: CacheOnFakes) -> None:
    shop.database.add("Solaris")
    shop.follower.refresh()
    shop.database.start_over()
    shop.database.failure = Unavailable("gone")
    with pytest.raises(Unavailable):
        shop.follower.refresh()
    with pytest.raises(ComponentUnavailable):
        shop.cache.all_books()
    shop.database.failure = None
    assert shop.titles() == []


def test_the_cache_picks_up_added_renamed_and_removed_books(shop: CacheOnFakes) -> None:
    shop.follower.refresh()
    shop.database.add("Solaris")
    shop.database.add("Emma")
    shop.database.details |= dict.fromkeys(("Book A", "Book C"), BookDetails(removed=True))
    assert shop.titles() == ["Emma", "Solaris", "Book B"]
    assert shop.cache.component().ready
    shop.database.add("Emma", title="Ulysses")
    assert shop.titles() == ["Solaris", "Ulysses", "Book B"]
    assert shop.titles(Part(titles=("Emma", "Ulysses"))) == ["Ulysses"]
    assert shop.cache.book(own_book_id("Emma"))["title"] == "Ulysses"


def test_an_original_title_means_the_first_book_even_after_a_correction_or_a_removal(shop: CacheOnFakes) -> None:
    shop.database.add("Dnue", title="Dune")
    shop.database.add("Kelp", removed=True)
    shop.database.add("Kelp [1]", title="Kelp")
    assert shop.titles(part_of((), (), (), (), ("Dnue", "Kelp", "Book A"))) == ["Dune", "Book A"]


def test_a_book_with_unreadable_details_is_not_listed(shop: CacheOnFakes) -> None:
    shop.database.add("Solaris")
    shop.follower.refresh()
    shop.database.add("Solaris", year="unknown")
    assert shop.titles() == ["Book A", "Book B"]


@pytest.mark.parametrize(
    ("parameters", "titles"),
    [
        ((["2"], [], [], []), ["Book B"]),
        (([], ["2"], [], []), ["Solaris", "Book A"]),
        ((["1"], ["1"], [], []), ["Book A"]),
        ((["7"], ["1"], [], []), []),
        (([], [], ["Book B", "Nobody wrote this", "Book C", "Not in the catalogue"], []), ["Book B"]),
        (([], [], [], ["book-b", "nothing", "book-c", own_book_id("Solaris"), "book-b"]), ["Book B", "Solaris"]),
    ],
)
def test_a_partial_listing_includes_the_total_number_of_books(
    shop: CacheOnFakes, parameters: tuple[list[str], ...], titles: list[str]
) -> None:
    shop.database.add("Solaris")
    assert shop.titles(part_of(*parameters)) == titles
    assert shop.listing(part_of(*parameters))["total"] == 3


def test_ids_are_listed_by_range(shop: CacheOnFakes) -> None:
    shop.database.add("Solaris")
    shop.follower.refresh()
    assert shop.cache.book_ids(1, 2) == (["book-b", own_book_id("Solaris")], 3)


def test_a_title_with_many_copies_leaves_room_for_the_other_titles(shop: CacheOnFakes) -> None:
    for number in range(LIMIT_MAX):
        shop.database.add(f"Poems [{number}]", title="Poems")
    assert shop.titles(Part(titles=("Poems", "Book A"))) == ["Poems"] * (LIMIT_MAX // 2) + ["Book A"]


def test_a_book_added_during_a_download_neither_repeats_nor_hides_another(shop: CacheOnFakes) -> None:
    titles = [f"Volume {number:03}" for number in range(2 * LIMIT_MAX + 1)]
    for title in titles:
        shop.database.add(title)
    shop.follower.refresh()
    pieces = shop.cache.all_books()
    beginning = next(pieces) + next(pieces)
    shop.database.add("Atlas")
    shop.follower.refresh()
    books = json.loads(beginning + b"".join(pieces))["books"]
    assert [book["title"] for book in books] == [*titles, "Book A", "Book B"]


@pytest.mark.parametrize("key", ["Removed", "Not in the catalogue", "Nobody wrote this"])
def test_a_book_that_is_not_listed_is_not_found_by_its_id(shop: CacheOnFakes, key: str) -> None:
    shop.database.add("Removed", removed=True)
    shop.follower.refresh()
    with pytest.raises(BookNotFound):
        shop.cache.book(own_book_id(key))


def test_editions_share_an_isbn_or_a_title_and_author_and_the_cheapest_in_stock_leads(shop: CacheOnFakes) -> None:
    add = shop.database.add
    add("Dune", author="Frank Herbert", isbn="9780340960196")
    add("sold out", 100, 0, title="Dune", author="Frank Herbert", isbn="9780340960196")
    add("same ISBN", 900, title="Dune: 50th Anniversary", isbn="9780340960196")
    add("same work", 300, title="DUNE", author="Herbert, Frank")
    add("removed", title="Dune", author="Frank Herbert", removed=True)
    add("namesake", title="Dune", author="A Geologist")
    assert shop.editions("Dune") == [own_book_id(key) for key in ("same work", "same ISBN", "sold out")]
    add("same ISBN", title="Dune: 50th Anniversary")
    assert shop.editions("same ISBN") == []
    assert own_book_id("same ISBN") not in shop.editions("Dune")


def test_the_number_of_editions_is_limited(shop: CacheOnFakes) -> None:
    for number in range(EDITIONS_MAX + 5):
        shop.database.add(f"Copy {number}", isbn="9780340960196")
    assert len(shop.editions("Copy 0")) == EDITIONS_MAX


@pytest.mark.parametrize(
    "parameters",
    [
        (["-1"], [], [], []),
        (["1", "2"], [], [], []),
        ([], ["0"], [], []),
        ([], ["201"], [], []),
        ([], ["1"], ["Book A"], []),
        ([], [], [""], []),
        (["1"], [], [], ["book-a"]),
        ([], [], ["Book A"], ["book-a"]),
        ([], [], [], ["book-a"] * 101),
    ],
)
def test_a_part_beyond_the_limits_is_refused(parameters: tuple[list[str], ...]) -> None:
    with pytest.raises(QueryInvalid):
        part_of(*parameters)


def test_the_follower_keeps_refreshing_after_an_unexpected_error(
    shop: CacheOnFakes, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_once() -> None:
        monkeypatch.undo()
        raise KeyError("a defect")

    monkeypatch.setattr(shop.database, "changes", fail_once)
    shop.follower.start()
    with contextlib.closing(shop.follower):
        assert shop.follower.wait_until_loaded(0, timeout_s=20) is not None


def test_the_follower_warns_only_if_the_database_is_too_slow_to_start(
    shop: CacheOnFakes, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = Startup(monkeypatch)
    monkeypatch.setattr(shop.database, "changes", mock.Mock(side_effect=Unavailable("no leader")))
    with capture_logs() as logs, contextlib.closing(shop.follower):
        shop.follower.start()
        eventually(lambda: bool(logs), "the follower waits")
        start.end_grace()
        eventually(lambda: len(logs) > 1, "the follower warns")
    assert messages(logs) == [WAITING, ("warning", "prices and stock cannot be refreshed")]
