import threading
from collections.abc import Iterator

import pytest

from orchestrator.catalogue_cache import CatalogueCache
from orchestrator.clients.database import Snapshot, Stock
from orchestrator.model.problems import BookNotFound, ComponentUnavailable, QueryInvalid
from orchestrator.model.titles import Titles
from orchestrator.part import part_of
from tests.support.waiting import TIMEOUT_S
from tests.unit.orchestrator.fakes import FakeDatabase
from utils.catalogue import CatalogueBook
from utils.catalogue.details import BookDetails
from utils.rpc.errors import Unavailable

CATALOGUE = tuple(
    CatalogueBook(f"book-{letter.lower()}", f"Book {letter}", "An Author", 1999, 1, 1, ("fiction",), "words " * 10)
    for letter in "ABC"
)
UNAVAILABLE = Unavailable("gone")


@pytest.fixture
def database() -> FakeDatabase:
    return FakeDatabase(
        {"Book A": 1000, "Book B": 250, "Not in the catalogue": 1},
        {"Book A": Stock(9, 3, 2), "Book B": Stock(0, 1, 0), "Not in the catalogue": Stock(1, 1, 0)},
    )


@pytest.fixture
def cache(database: FakeDatabase) -> CatalogueCache:
    return CatalogueCache(database, CATALOGUE, Titles(CATALOGUE))


def test_a_cached_price_needs_no_database_read(cache: CatalogueCache, database: FakeDatabase) -> None:
    cache.refresh()
    assert [cache.price_cents("Book A"), cache.price_cents("Book B")] == [1000, 250]
    assert database.reads == ["snapshot"]


def test_a_cache_miss_is_read_from_the_primary(cache: CatalogueCache, database: FakeDatabase) -> None:
    cache.refresh()
    database.prices_cents["Book C"] = 700
    assert cache.price_cents("Book C") == 700
    assert cache.price_cents("Nobody wrote this") is None
    assert database.reads == ["snapshot", "price Book C", "price Nobody wrote this"]


def test_a_sample_book_without_a_price_is_unavailable_and_not_unknown(cache: CatalogueCache) -> None:
    with pytest.raises(ComponentUnavailable):
        cache.price_cents("Book C")


def test_the_cache_is_ready_once_it_has_every_book(cache: CatalogueCache, database: FakeDatabase) -> None:
    assert not cache.component().ready
    cache.refresh()
    assert cache.component().detail.startswith("2 of 3")
    assert not cache.component().ready
    database.prices_cents["Book C"], database.stocks["Book C"] = 1, Stock(0, 1, 0)
    cache.refresh()
    assert cache.component().ready


def test_a_price_that_cannot_be_read_is_unavailable_and_not_unknown(
    cache: CatalogueCache, database: FakeDatabase
) -> None:
    cache.refresh()
    database.failure = UNAVAILABLE
    assert cache.price_cents("Book A") == 1000
    with pytest.raises(ComponentUnavailable):
        cache.price_cents("Book C")


def test_books_are_the_catalogue_with_prices_and_stock(cache: CatalogueCache) -> None:
    cache.refresh()
    response = cache.books()
    assert [book["title"] for book in response["books"]] == ["Book A", "Book B"]
    first = response["books"][0]
    assert (first["bookId"], first["priceCents"], first["stock"], first["version"]) == ("book-a", 1000, 9, 3)
    assert response["staleMs"] >= 5


def test_an_unknown_age_stays_unknown(cache: CatalogueCache, database: FakeDatabase) -> None:
    database.stale_ms = None
    cache.refresh()
    assert cache.books()["staleMs"] is None


def test_books_are_unavailable_before_the_first_refresh(cache: CatalogueCache) -> None:
    with pytest.raises(ComponentUnavailable):
        cache.books()


def test_stock_is_read_from_the_primary_each_time(cache: CatalogueCache, database: FakeDatabase) -> None:
    assert cache.stock("Book A") == Stock(9, 3, 2)
    database.stocks["Book A"] = Stock(8, 4, 0)
    assert cache.stock("Book A").version == 4
    with pytest.raises(BookNotFound):
        cache.stock("Nobody wrote this")
    database.failure = UNAVAILABLE
    with pytest.raises(ComponentUnavailable):
        cache.stock("Book A")


@pytest.mark.parametrize("title", ["", "a" * 201, "a\nb", "a\0b"])
def test_an_invalid_title_never_reaches_the_database(cache: CatalogueCache, database: FakeDatabase, title: str) -> None:
    with pytest.raises(BookNotFound):
        cache.stock(title)
    assert database.reads == []


@pytest.fixture
def monitored(
    database: FakeDatabase, monkeypatch: pytest.MonkeyPatch
) -> Iterator[tuple[CatalogueCache, threading.Semaphore]]:
    """Yields a cache that refreshes continuously, and a semaphore that counts its refresh attempts."""
    monkeypatch.setattr("orchestrator.catalogue_cache.REFRESH_INTERVAL_S", 0.001)
    tried = threading.Semaphore(0)
    read = database.snapshot

    def snapshot() -> Snapshot:
        try:
            return read()
        finally:
            tried.release()

    monkeypatch.setattr(database, "snapshot", snapshot)
    cache = CatalogueCache(database, CATALOGUE, Titles(CATALOGUE))
    cache.start()
    yield cache, tried
    cache.close()


def test_the_cache_serves_during_a_database_outage_and_catches_up_afterwards(
    database: FakeDatabase, monitored: tuple[CatalogueCache, threading.Semaphore]
) -> None:
    cache, tried = monitored
    assert tried.acquire(timeout=TIMEOUT_S)
    database.failure = UNAVAILABLE
    _tries(tried, 3)
    assert cache.price_cents("Book A") == 1000
    database.prices_cents["Book A"] = 1100
    database.failure = None
    # Wait for three more refresh attempts. By then the cache holds data that was read after the price changed.
    _tries(tried, 3)
    assert cache.price_cents("Book A") == 1100


def _tries(tried: threading.Semaphore, count: int) -> None:
    while tried.acquire(blocking=False):
        pass
    for _ in range(count):
        assert tried.acquire(timeout=TIMEOUT_S)


def test_the_cache_picks_up_added_and_removed_books(database: FakeDatabase) -> None:
    titles = Titles(CATALOGUE)
    cache = CatalogueCache(database, CATALOGUE, titles)
    database.prices_cents["Solaris"], database.stocks["Solaris"] = 1_250, Stock(5, 1, 0)
    removed = BookDetails(removed=True)
    database.details = {"Solaris": BookDetails("Stanisław Lem"), "Book A": removed, "Book C": removed}
    cache.refresh()
    assert [book["title"] for book in cache.books()["books"]] == ["Solaris", "Book B"]
    assert cache.component().ready
    assert cache.price_cents("Solaris") == 1_250
    assert cache.price_cents("Book A") is None
    assert titles.resolve("the solaris") == "Solaris"


def test_a_partial_listing_includes_the_total_number_of_books(cache: CatalogueCache) -> None:
    cache.refresh()
    for parameters, titles in (
        ((["1"], [], []), ["Book B"]),
        (([], ["1"], []), ["Book A"]),
        ((["7"], ["1"], []), []),
        (([], [], ["Book B", "Nobody wrote this"]), ["Book B"]),
    ):
        response = cache.books(part_of(*parameters))
        assert [book["title"] for book in response["books"]] == titles
        assert response["total"] == 2
    assert "total" not in cache.books(part_of([], [], []))


@pytest.mark.parametrize(
    "parameters",
    [
        (["-1"], [], []),
        (["1", "2"], [], []),
        ([], ["0"], []),
        ([], ["201"], []),
        ([], ["1"], ["Book A"]),
        ([], [], [""]),
    ],
)
def test_a_part_beyond_the_limits_is_refused(parameters: tuple[list[str], list[str], list[str]]) -> None:
    with pytest.raises(QueryInvalid):
        part_of(*parameters)
