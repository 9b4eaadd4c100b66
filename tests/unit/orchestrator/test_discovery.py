"""Tests the search and recommendation routes: input limits, error format and the concurrency limit."""

from urllib.parse import quote

import pytest

from orchestrator.catalogue import discovery as module
from orchestrator.catalogue.discovery import Discovery
from orchestrator.clients.database import Stock
from orchestrator.model.problems import ComponentUnavailable
from tests.support.orchestrator.fakes import UNAVAILABLE, FakeGuide
from tests.support.orchestrator.shop import AppOnFakes
from utils.domain.order import Book
from utils.rpc.errors import DeadlineExceeded, InvalidArgument, ResourceExhausted, ServiceError

SEARCH, RECOMMENDATIONS = "/books/search", "/books/recommendations"
BOOKS = [{"bookId": "book-c", "title": "Book C", "author": "C. Author"}]
BOOK_A = Book("book-a", "Book A", "An Author")


@pytest.fixture
def shop() -> AppOnFakes:
    return AppOnFakes()


def test_a_search_returns_books_and_the_ranking(shop: AppOnFakes) -> None:
    response = shop.get(f"{SEARCH}?q=%20white%20whale%20&limit=7", SEARCH)
    assert response.get_json() == {"books": BOOKS, "ranking": "semantic"}
    shop.get(f"{SEARCH}?q={quote('Gödel')}", SEARCH)
    shop.get(f"{SEARCH}?q=a%E2%80%8Db", SEARCH)
    assert shop.guide.queries == [("white whale", 7), ("Gödel", 20), ("a\u200db", 20)]


def titles_found(shop: AppOnFakes, query: str) -> tuple[list[str], str]:
    shop.follower.refresh()
    found = shop.get(f"{SEARCH}?{query}", SEARCH).get_json()
    return [book["title"] for book in found["books"]], found["ranking"]


def test_books_with_the_words_come_before_similar_books_and_are_not_repeated(shop: AppOnFakes) -> None:
    shop.database.add("The White Whale")
    assert titles_found(shop, "q=whale") == (["The White Whale", "Book C"], "semantic")
    shop.guide.found = BOOK_A
    assert titles_found(shop, "q=fiction") == (["Book A"], "semantic")


def test_words_that_fill_the_list_need_no_call_to_suggestions(shop: AppOnFakes) -> None:
    shop.database.add("The White Whale")
    assert titles_found(shop, "q=whale&limit=1") == (["The White Whale"], "full-text")
    assert shop.guide.queries == []


def test_words_are_found_while_suggestions_is_unavailable(shop: AppOnFakes) -> None:
    shop.database.add("The White Whale")
    shop.guide.failure = UNAVAILABLE
    assert titles_found(shop, "q=wite%20whale") == (["The White Whale"], "full-text")


def test_a_sold_one_off_is_not_offered_as_a_similar_book(shop: AppOnFakes) -> None:
    shop.guide.found = BOOK_A
    assert titles_found(shop, "q=whale") == (["Book A"], "semantic")
    shop.database.add("Book A", condition="Used")
    shop.database.stocks["Book A"] = Stock(0, 4, 0)
    assert titles_found(shop, "q=whale") == ([], "semantic")


def test_books_are_recommended_for_every_title_of_the_basket(shop: AppOnFakes) -> None:
    response = shop.get(f"{RECOMMENDATIONS}?title=Dune&title=Release%20It%21&limit=20", RECOMMENDATIONS)
    assert response.get_json() == {"books": BOOKS, "source": "vectors"}
    shop.get(f"{RECOMMENDATIONS}?title=Dune", RECOMMENDATIONS)
    assert shop.guide.queries == [(["Dune", "Release It!"], 20), (["Dune"], 5)]


def test_the_suggestions_service_gets_keys_for_ids_and_titles(shop: AppOnFakes) -> None:
    shop.database.add("Dnue", title="Dune")
    shop.follower.refresh()
    shop.get(f"{RECOMMENDATIONS}?id=book-a&title=Dune", RECOMMENDATIONS)
    assert shop.guide.queries == [(["Book A", "Dnue"], 5)]


@pytest.mark.parametrize(
    "query",
    [
        f"{SEARCH}",
        f"{SEARCH}?q=",
        f"{SEARCH}?q=%20%20",
        f"{SEARCH}?q=a&q=b",
        f"{SEARCH}?q={'x' * 201}",
        f"{SEARCH}?q=a%00b",
        f"{SEARCH}?q=a%0Ab",
        f"{SEARCH}?q=a&limit=0",
        f"{SEARCH}?q=a&limit=51",
        f"{SEARCH}?q=a&limit=-1",
        f"{SEARCH}?q=a&limit=1.5",
        f"{SEARCH}?q=a&limit=%D9%A1",
        f"{SEARCH}?q=a&limit=",
        f"{SEARCH}?q=a&limit=1&limit=2",
        f"{RECOMMENDATIONS}",
        f"{RECOMMENDATIONS}?title=",
        f"{RECOMMENDATIONS}?id=",
        f"{RECOMMENDATIONS}?title=Dune&title={'x' * 201}",
        f"{RECOMMENDATIONS}?{'&'.join(['title=Dune'] * 101)}",
        f"{RECOMMENDATIONS}?title=a%07b",
        f"{RECOMMENDATIONS}?title=Dune&limit=21",
    ],
)
def test_invalid_queries_are_refused_without_a_call_to_suggestions(shop: AppOnFakes, query: str) -> None:
    response = shop.get(query, query.partition("?")[0])
    assert response.status_code == 400
    assert response.get_json()["error"]["code"] == "query_invalid"
    assert shop.guide.queries == []


@pytest.mark.parametrize("failure", [UNAVAILABLE, DeadlineExceeded("late"), ResourceExhausted("full")])
@pytest.mark.parametrize("query", [f"{SEARCH}?q=whale", f"{RECOMMENDATIONS}?title=Dune"])
def test_unavailable_suggestions_are_503_and_can_be_retried(
    shop: AppOnFakes, query: str, failure: ServiceError
) -> None:
    shop.guide.failure = failure
    response = shop.get(query, query.partition("?")[0])
    assert (response.status_code, response.get_json()["error"]["code"]) == (503, "unavailable")
    assert response.headers["Retry-After"] == "2"
    shop.guide.failure = None
    assert shop.get(query, query.partition("?")[0]).status_code == 200


def test_a_query_that_suggestions_finds_invalid_is_an_internal_error(shop: AppOnFakes) -> None:
    shop.guide.failure = InvalidArgument("no")
    assert shop.get(f"{SEARCH}?q=whale", SEARCH).status_code == 500


def test_queries_beyond_the_concurrency_limit_are_refused_immediately(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "CONCURRENT_QUERIES_MAX", 2)
    guide = FakeGuide()
    discovery = Discovery(guide, AppOnFakes().finder)
    refusals: list[str] = []

    def query_again() -> None:
        if len(guide.queries) < 2:
            discovery.search(["second"], [])
            return
        with pytest.raises(ComponentUnavailable) as refused:
            discovery.search(["third"], [])
        refusals.append(refused.value.message)

    guide.meanwhile = query_again
    discovery.search(["first"], [])
    assert [query for query, _ in guide.queries] == ["first", "second"]
    assert len(refusals) == 1
    guide.meanwhile = lambda: None
    assert discovery.search(["fourth"], []).ranking == "semantic"
