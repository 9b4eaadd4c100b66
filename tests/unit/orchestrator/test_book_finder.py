"""Tests how an order's item is resolved to a book and priced."""

import threading
from collections.abc import Iterator, Sequence

import pytest

from orchestrator.catalogue.book_finder import CANDIDATES_MAX, BookFinder
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.clients.database import Stock
from orchestrator.model.problems import BookAmbiguous, BookNotFound, ComponentUnavailable, RequestInvalid
from orchestrator.model.stages import RequestedItem
from orchestrator.pricing import PricedItems, price_items
from tests.support.orchestrator.fakes import UNAVAILABLE, FakeDatabase
from tests.support.waiting import TIMEOUT_S, eventually
from utils.catalogue import CatalogueBook, load_catalogue
from utils.catalogue.details import own_book_id
from utils.db_client.watch import Changes
from utils.domain.order import QUANTITY_MAX, OrderItem, PricedItem


class FinderOnFakes:
    def __init__(self, samples: Sequence[CatalogueBook] = ()) -> None:
        self.database = FakeDatabase({}, {})
        self.follower = CatalogueFollower(self.database, samples)
        self.finder = BookFinder(self.database, self.follower)

    def add(self, key: str, **details: object) -> None:
        self.database.add(key, 500, 1, **details)
        self.follower.refresh()

    def order(self, *items: str | RequestedItem) -> PricedItems:
        return price_items([RequestedItem(item, 1) if isinstance(item, str) else item for item in items], self.finder)

    def sells(self, item: str | RequestedItem) -> str | None:
        """Orders the item, and returns the key of the book that it resolves to, or None if there is no such book."""
        priced = self.order(item)
        return None if priced.unknown_titles else priced.items[0].book_key


def by_id(key: str, quantity: int = 1) -> RequestedItem:
    return RequestedItem("", quantity, own_book_id(key))


@pytest.fixture
def shop() -> FinderOnFakes:
    shop = FinderOnFakes()
    shop.follower.refresh()
    return shop


@pytest.fixture
def running(shop: FinderOnFakes, monkeypatch: pytest.MonkeyPatch) -> Iterator[FinderOnFakes]:
    """Yields a shop whose cache refreshes only on demand, never periodically."""
    monkeypatch.setattr("orchestrator.catalogue.catalogue_follower.REFRESH_INTERVAL_S", 3_600)
    monkeypatch.setattr("orchestrator.catalogue.book_finder.WAIT_S", TIMEOUT_S)
    first = shop.follower.loaded
    shop.follower.start()
    eventually(lambda: shop.follower.loaded is not first, "the thread has refreshed the cache", TIMEOUT_S)
    yield shop
    shop.follower.close()


@pytest.fixture(scope="module")
def sample_shop() -> FinderOnFakes:
    shop = FinderOnFakes(samples := load_catalogue())
    shop.database.prices_cents = {sample.key: sample.price_cents for sample in samples}
    shop.follower.refresh()
    return shop


@pytest.mark.parametrize(
    ("name", "key"),
    [
        ("book a", "Book A"),
        ("les miserables", "Les Misérables"),
        ("The Pragmatic Programmer", "Pragmatic Programmer"),
        ("Lord of the Rings", "The Lord of the Rings"),
        ("Don’t make me think", "Don't Make Me Think"),
        ("Guns, Germs & Steel", "Guns, Germs, and Steel"),
        ("Domain-Driven Design: Tackling Complexity in the Heart of Software", "Domain-Driven Design"),
        ("Design Patterns: Elements of Reusable Object-Oriented Software", "Design Patterns"),
        ("Dune Messiah", None),
        ("!", None),
    ],
)
def test_a_book_is_found_by_another_spelling(sample_shop: FinderOnFakes, name: str, key: str | None) -> None:
    assert sample_shop.sells(name) == key


def test_a_shop_without_samples_does_not_resolve_their_titles(shop: FinderOnFakes) -> None:
    shop.database.prices_cents["Book A"] = 1000
    shop.follower.refresh()
    assert shop.order("book a").unknown_titles == ("book a",)


def test_a_name_of_a_removed_book_never_reaches_another_book(shop: FinderOnFakes) -> None:
    shop.add("The Quiet Mill", removed=True)
    shop.add("Quiet Mill")
    assert shop.order("The Quiet Mill").unknown_titles == ("The Quiet Mill",)
    assert shop.sells("Quiet Mill") == "Quiet Mill"
    with pytest.raises(BookAmbiguous) as ambiguous:
        shop.order("the quiet mill")
    assert [book.title for book in ambiguous.value.candidates] == ["Quiet Mill"]


def test_a_shared_title_is_ambiguous_until_all_its_books_are_removed(shop: FinderOnFakes) -> None:
    shop.add("Dune", removed=True)
    shop.add("Dune [2]", title="Dune")
    with pytest.raises(BookAmbiguous):
        shop.order("Dune")
    shop.add("Dune [2]", title="Dune", removed=True)
    assert shop.sells("Dune") is None


def test_the_candidates_are_limited_and_the_message_says_so(shop: FinderOnFakes) -> None:
    for number in range(CANDIDATES_MAX + 1):
        shop.add(f"Poems [{number}]", title="Poems")
    with pytest.raises(BookAmbiguous, match="; and others") as ambiguous:
        shop.order("Poems")
    assert len(ambiguous.value.candidates) == CANDIDATES_MAX


def test_a_former_title_comes_after_a_current_title_and_before_another_spelling(shop: FinderOnFakes) -> None:
    shop.add("Kelp", title="Kelp Harvest")
    shop.add("The Kelp")
    assert (shop.sells("Kelp"), shop.sells("kelp harvest")) == ("Kelp", "Kelp")
    shop.add("Kelp [2]", title="Kelp")
    assert shop.sells("Kelp") == "Kelp [2]"


def test_titles_of_punctuation_are_not_spellings_of_each_other(shop: FinderOnFakes) -> None:
    shop.add("?")
    assert (shop.sells("?"), shop.sells("!")) == ("?", None)


def test_the_names_of_programming_languages_are_not_spellings_of_each_other(shop: FinderOnFakes) -> None:
    shop.add("Effective C++")
    assert shop.sells("effective c++") == "Effective C++"
    assert (shop.sells("Effective C#"), shop.sells("Effective C")) == (None, None)


def test_an_exact_match_needs_no_database_read(shop: FinderOnFakes) -> None:
    shop.database.prices_cents["Lab Edition 1"] = 100
    shop.add("Emma")
    shop.database.reads.clear()
    assert len(shop.order("Emma", by_id("Emma"), "Lab Edition 1").items) == 2
    assert shop.database.reads == []


def test_a_key_that_got_its_price_a_moment_ago_is_read_from_the_primary(shop: FinderOnFakes) -> None:
    shop.database.prices_cents["Lab Edition 1"] = 700
    assert shop.order("Lab Edition 1").items == (PricedItem("Lab Edition 1", 1, 700),)


def test_a_book_that_was_added_a_moment_ago_can_be_ordered(running: FinderOnFakes) -> None:
    running.database.add("The Quiet Mill")
    assert running.sells(by_id("The Quiet Mill")) == "The Quiet Mill"
    running.database.add("Quiet Mill [2]", title="Quiet Mill")
    assert running.sells("Quiet Mill") == "Quiet Mill [2]"
    running.database.add("Kelp", title="Kelp Harvest")
    assert running.sells("Kelp Harvest") == "Kelp"
    running.database.add("Kelp [2]", title="Kelp")
    assert running.sells("Kelp") == "Kelp [2]"
    running.database.add("Emma [2]", stock=4, title="Emma")
    assert running.finder.stock("Emma").stock == 4


def test_an_unknown_name_causes_no_refresh_while_the_cache_is_current(running: FinderOnFakes) -> None:
    running.database.reads.clear()
    assert running.sells("Nobody wrote this") is None
    assert running.database.reads == ["details version", "price Nobody wrote this"]


def test_cached_books_are_sold_during_a_database_outage_and_others_are_not_called_unknown(shop: FinderOnFakes) -> None:
    shop.add("Emma")
    shop.database.failure = UNAVAILABLE
    assert (shop.sells("Emma"), shop.sells("emma")) == ("Emma", "Emma")
    for item in ("Solaris", by_id("Solaris")):
        with pytest.raises(ComponentUnavailable):
            shop.order(item)


def test_the_cache_catches_up_after_a_database_outage(shop: FinderOnFakes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orchestrator.catalogue.catalogue_follower.REFRESH_INTERVAL_S", 0.001)
    shop.add("Emma")
    shop.database.failure = UNAVAILABLE
    shop.database.reads.clear()
    shop.follower.start()
    try:
        eventually(lambda: len(shop.database.reads) >= 2, "a refresh has failed", TIMEOUT_S)
        assert shop.order("Emma").items[0].unit_price_cents == 500
        shop.database.prices_cents["Emma"], shop.database.failure = 1100, None
        eventually(lambda: shop.order("Emma").items[0].unit_price_cents == 1100, "the price is cached", TIMEOUT_S)
    finally:
        shop.follower.close()


def test_nothing_is_ordered_or_rejected_while_the_cache_is_loading(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orchestrator.catalogue.book_finder.WAIT_S", 0.01)
    shop = FinderOnFakes()
    shop.database.add("Emma")
    changes, has_page, may_finish = shop.database.changes, threading.Event(), threading.Event()

    def slow_changes() -> Iterator[Changes]:
        yield from changes()
        has_page.set()
        may_finish.wait(TIMEOUT_S)

    monkeypatch.setattr(shop.database, "changes", slow_changes)
    shop.follower.start()
    try:
        assert has_page.wait(TIMEOUT_S)
        for name in ("Emma", "Solaris"):
            with pytest.raises(ComponentUnavailable, match="still loading"):
                shop.order(name)
    finally:
        may_finish.set()
        shop.follower.close()


def test_a_sample_book_without_a_price_is_unavailable_and_not_unknown() -> None:
    shop = FinderOnFakes(load_catalogue()[:1])
    shop.follower.refresh()
    name = load_catalogue()[0].title
    with pytest.raises(ComponentUnavailable, match="not open yet"):
        shop.order(name)
    shop.database.prices_cents[name] = 700
    assert shop.order(name).items[0].unit_price_cents == 700


def test_items_for_one_book_are_merged_up_to_the_limit(shop: FinderOnFakes) -> None:
    shop.add("Emma")
    shop.add("Solaris")
    assert shop.order(by_id("Emma", 2), "Solaris", "emma").requested == (OrderItem("Emma", 3), OrderItem("Solaris", 1))
    with pytest.raises(RequestInvalid) as refused:
        shop.order(by_id("Emma", QUANTITY_MAX), "Emma")
    assert refused.value.reasons[0].field == "/items/1/quantity"


def test_an_item_records_the_book_as_it_was_sold(shop: FinderOnFakes) -> None:
    shop.add("Dnue", title="Dune", author="Frank Herbert", format="Paperback", condition="Good", sku="7", location="B2")
    priced = shop.order("Dune")
    assert priced.items == (PricedItem("Dnue", 1, 500, "Dune (Paperback, Good)", "7", "B2"),)
    assert priced.requested == (OrderItem("Dnue", 1, "Dune (Paperback, Good)"),)


def test_the_label_tells_namesakes_without_a_sku_apart(shop: FinderOnFakes) -> None:
    shop.add("Dune", author="Frank Herbert", isbn="9780340960196")
    assert shop.order(by_id("Dune")).items[0].label == ""
    shop.add("Dune [2]", title="Dune")
    assert shop.order(by_id("Dune")).items[0].label == "Dune (Frank Herbert, 9780340960196)"


def test_a_rejection_names_a_title_or_an_id_and_blames_no_other_item(shop: FinderOnFakes) -> None:
    shop.add("Dune")
    shop.add("Dune [2]", title="Dune", removed=True)
    assert shop.order(by_id("Dune [2]"), by_id("Nothing")).unknown_titles == ("Dune", own_book_id("Nothing"))
    assert shop.order(by_id("Dune"), by_id("Dune [2]")).unknown_titles == (own_book_id("Dune [2]"),)


def test_stock_is_read_from_the_primary_by_key_id_or_title(shop: FinderOnFakes) -> None:
    shop.add("Dnue", title="Dune")
    shop.database.stocks["Dnue"] = Stock(8, 4, 2)
    assert [shop.finder.stock(name) for name in ("Dnue", own_book_id("Dnue"), "Dune")] == [Stock(8, 4, 2)] * 3
    with pytest.raises(BookNotFound):
        shop.finder.stock("Nobody wrote this")
    shop.add("Dune [2]", title="Dune")
    shop.add("Dune", title="Dune Messiah")
    with pytest.raises(BookAmbiguous):
        shop.finder.stock("Dune")
    shop.database.failure = UNAVAILABLE
    with pytest.raises(ComponentUnavailable):
        shop.finder.stock("Dnue")


@pytest.mark.parametrize("title", ["", "a" * 201, "a\nb", "a\0b"])
def test_an_invalid_title_never_reaches_the_database(shop: FinderOnFakes, title: str) -> None:
    shop.database.reads.clear()
    with pytest.raises(BookNotFound):
        shop.finder.stock(title)
    assert shop.database.reads == []
