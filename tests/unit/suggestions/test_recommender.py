"""The recommender makes few queries per order, and a PostgreSQL outage never fails or delays an order."""

import asyncio
from collections.abc import Collection, Sequence
from unittest.mock import AsyncMock, Mock

import pytest
from hypothesis import given, strategies as st

from suggestions import recommender as module
from suggestions.book_store import BookStore
from suggestions.chooser import Chooser
from suggestions.listings import Candidate, Listing, Listings
from suggestions.postgres import StoreUnavailableError
from suggestions.recommender import Recommender, Source, Suggestions
from utils.catalogue import CatalogueBook, load_catalogue
from utils.catalogue.audience import is_for_children
from utils.catalogue.details import own_book_id
from utils.domain.order import Book

CATALOGUE = load_catalogue()
LISTINGS = Listings(CATALOGUE)
BOOK_A, BOOK_B, BOOK_C, DUNE = (book for book in CATALOGUE if book.title in {"Book A", "Book B", "Book C", "Dune"})
NEAREST = (Book("x", "X", "Somebody"),)
CUSTOMER = "0123456789abcdef" * 2
without_fillers = pytest.mark.usefixtures("without_fillers")


class FakeStore(BookStore):
    """A fake store. Queries block while `may_respond` is cleared, and fail while `unavailable` is True."""

    def __init__(self, books: tuple[Book, ...] = NEAREST, bought: Collection[str] = ()) -> None:
        self.books = books
        self.titles_bought = frozenset(bought)
        self.unavailable = False
        self.queries: list[tuple[set[str], set[str]]] = []
        self.limits: list[int] = []
        self.customers: list[str] = []
        self.may_respond = asyncio.Event()
        self.may_respond.set()

    async def nearest_to_taste(
        self, basket: Collection[str], bought: Collection[str], limit: int, **_: object
    ) -> list[Candidate]:
        self.queries.append((set(basket), set(bought)))
        self.limits.append(limit)
        await self._respond()
        found = (
            Listing(book.title, book.book_id, book.title, book.author, has_description=True) for book in self.books
        )
        return [Candidate(book, 0.5) for book in found][:limit]

    async def bought(self, customer_hash: str, *, timeout_s: float) -> frozenset[str]:
        self.customers.append(customer_hash)
        await self._respond()
        return self.titles_bought

    async def _respond(self) -> None:
        await self.may_respond.wait()
        if self.unavailable:
            raise StoreUnavailableError("simulated outage")


class FakeChooser(Chooser):
    """Blocks until the test releases it, then chooses the last candidate."""

    def __init__(self) -> None:
        self.called = asyncio.Semaphore(0)
        self.may_respond = asyncio.Event()
        self.may_respond.set()

    async def choose(
        self, titles: Sequence[str], candidates: Sequence[Book], limit: int, *, timeout_s: float
    ) -> tuple[Book, ...]:
        self.called.release()
        await self.may_respond.wait()
        return (candidates[-1],)


def of(store: FakeStore, sold_out: Collection[str] = (), chooser: Chooser | None = None) -> Recommender:
    return Recommender(store, LISTINGS, lambda: sold_out, chooser)


@without_fillers
async def test_nearest_books_come_from_vectors_and_are_cached() -> None:
    store = FakeStore()
    recommender = of(store)
    results = [await recommender.suggest(titles, 3) for titles in (["Dune", "1984"], ["1984", "Dune", "Dune"])]
    assert [(result.books, result.source) for result in results] == [(NEAREST, "vectors")] * 2
    assert store.queries == [({"1984", "Dune"}, set())]
    await recommender.suggest(["Dune"], 3)
    await recommender.suggest(["1984", "Dune"], 4)
    assert len(store.queries) == 2
    assert store.customers == []


async def test_concurrent_orders_share_one_query_even_if_one_is_cancelled() -> None:
    store = FakeStore()
    store.may_respond.clear()
    recommender = of(store)
    first, second = (asyncio.create_task(recommender.suggest(["Dune"], 3)) for _ in range(2))
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    first.cancel()
    store.may_respond.set()
    assert (await second).source == "vectors"
    assert first.cancelled()
    assert len(store.queries) == 1


def soon() -> float:
    return asyncio.get_running_loop().time() + module.RESERVE_S + 0.01


@without_fillers
async def test_a_query_that_misses_the_deadline_is_no_outage_and_serves_the_next_order() -> None:
    store = FakeStore()
    store.may_respond.clear()
    recommender = of(store)
    late = await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER, deadline=soon())
    assert (late.source, len(late.books)) == ("static", 3)
    assert await recommender.recommend(["Dune"], 3, deadline=soon()) == late
    store.may_respond.set()
    assert await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER) == Suggestions(NEAREST, "vectors")
    assert (len(store.customers), len(store.queries)) == (1, 1)


@without_fillers
async def test_an_expired_result_is_served_at_the_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "NEAR_AGE_S_MAX", 0.0)
    store = FakeStore()
    recommender = of(store)
    await recommender.suggest(["Dune"], 3)
    store.may_respond.clear()
    assert await recommender.suggest(["Dune"], 3, deadline=soon()) == Suggestions(NEAREST, "vectors")
    assert len(store.queries) == 2
    await recommender.close()


async def test_an_outage_gives_static_suggestions_and_pauses_queries(monkeypatch: pytest.MonkeyPatch) -> None:
    store = FakeStore()
    store.unavailable = True
    recommender = of(store)
    for title in ("Dune", "1984", "Emma"):
        result = await recommender.suggest([title], 3)
        assert (result.source, len(result.books)) == ("static", 3)
        assert title not in [book.title for book in result.books]
    assert len(store.queries) == 1
    store.unavailable = False
    monkeypatch.setattr(recommender, "_paused_until", 0.0)
    assert (await recommender.suggest(["Dune"], 3)).source == "vectors"


async def test_no_order_queries_a_postgresql_that_is_known_to_be_down() -> None:
    store = FakeStore()
    recommender = of(store)
    recommender.is_store_available = False
    assert (await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER)).source == "static"
    assert not store.queries
    assert not store.customers
    recommender.is_store_available = True
    assert (await recommender.suggest(["Dune"], 3)).source == "vectors"


async def test_a_cached_basket_is_served_during_an_outage() -> None:
    store = FakeStore()
    recommender = of(store)
    await recommender.suggest(["Dune"], 3)
    store.unavailable = True
    assert (await recommender.suggest(["Dune"], 3)).source == "vectors"
    assert len(store.queries) == 1


@without_fillers
async def test_expired_results_are_served_throughout_an_outage(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    store = FakeStore((Book("y", "Dracula", "Bram Stoker"), *NEAREST), bought=["Dracula"])
    recommender = of(store)
    before = await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER)
    assert before == Suggestions(NEAREST, "vectors")
    store.unavailable = True
    now = asyncio.get_running_loop().time()
    monkeypatch.setattr(asyncio.get_running_loop(), "time", lambda: now + 10 * module.NEAR_AGE_S_MAX)
    for _ in range(2):
        assert await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER) == before
    assert (len(store.customers), len(store.queries)) == (2, 1)


@pytest.mark.parametrize("books", [NEAREST, ()])
@without_fillers
async def test_new_vectors_invalidate_the_caches(books: tuple[Book, ...]) -> None:
    store = FakeStore(books)
    recommender = of(store)
    await recommender.suggest(["Dune"], 3)
    store.books = (Book("y", "Y", "Somebody"),)
    recommender.invalidate_caches()
    assert (await recommender.suggest(["Dune"], 3)).books == store.books


@without_fillers
async def test_a_choice_in_flight_during_invalidation_is_not_cached() -> None:
    store, chooser = FakeStore(), FakeChooser()
    recommender = of(store, chooser=chooser)
    chooser.may_respond.clear()
    early = asyncio.create_task(recommender.suggest(["Dune"], 3))
    await chooser.called.acquire()
    store.books = (Book("y", "Y", "Somebody"),)
    recommender.invalidate_caches()
    chooser.may_respond.set()
    assert await early == Suggestions(NEAREST, "ai")
    assert await recommender.suggest(["Dune"], 3) == Suggestions(store.books, "ai")


@without_fillers
async def test_a_choice_by_subject_is_replaced_soon_after_recovery(monkeypatch: pytest.MonkeyPatch) -> None:
    store = FakeStore()
    store.unavailable = True
    recommender = of(store, chooser=FakeChooser())
    static = await recommender.suggest(["Dune"], 3)
    store.unavailable = False
    assert await recommender.suggest(["Dune"], 3) == static
    now = asyncio.get_running_loop().time()
    monkeypatch.setattr(asyncio.get_running_loop(), "time", lambda: now + module.NEAR_AGE_S_MAX)
    assert (await recommender.suggest(["Dune"], 3)).books == NEAREST


async def test_memory_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "NEAR_CACHED_MAX", 2 * module.NEAR_COUNTS[0])
    store = FakeStore()
    recommender = of(store)
    for title in ("a", "b", "a", "c", "a", "b"):
        await recommender.suggest([title], 1)
    assert [basket for basket, _ in store.queries] == [{"a"}, {"b"}, {"c"}, {"b"}]


async def test_a_limit_of_zero_makes_no_query() -> None:
    store = FakeStore()
    assert (await of(store).suggest(["Dune"], 0)).books == ()
    assert store.queries == []


@without_fillers
async def test_past_purchases_influence_suggestions_and_are_excluded() -> None:
    store = FakeStore((Book("y", "Dracula", "Bram Stoker"), *NEAREST), bought=["Dracula", "Dune"])
    recommender = of(store)
    result = await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER)
    assert result.books == NEAREST
    assert store.queries == [({"Dune"}, {"Dracula", "Dune"})]
    await recommender.suggest(["1984"], 3, customer_hash=CUSTOMER)
    assert store.customers == [CUSTOMER]


@without_fillers
async def test_the_purchase_history_is_reloaded_after_it_expires(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "BOUGHT_AGE_S_MAX", 0.0)
    store = FakeStore((Book("y", "Dracula", "Bram Stoker"), *NEAREST))
    recommender = of(store)
    assert len((await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER)).books) == 2
    store.titles_bought = frozenset({"Dracula"})
    assert (await recommender.suggest(["Dune"], 3, customer_hash=CUSTOMER)).books == NEAREST


async def test_a_failed_history_query_falls_back_to_the_basket() -> None:
    store = FakeStore()
    store.unavailable = True
    result = await of(store).suggest(["Dune"], 3, customer_hash=CUSTOMER)
    assert (result.source, len(result.books)) == ("static", 3)
    # The first query failed, so the second was skipped.
    assert (len(store.customers), len(store.queries)) == (1, 0)


@pytest.mark.parametrize(("gone", "limits"), [(37, [40]), (38, [40, 160]), (600, [40, 160, 640])])
async def test_more_candidates_are_read_only_if_too_few_are_in_stock(gone: int, limits: list[int]) -> None:
    books = tuple(Book(str(number), f"Title {number}", "") for number in range(1_000))
    store = FakeStore(books)
    result = await of(store, sold_out={book.title for book in books[:gone]}).suggest(["Dune"], 3)
    assert (result.books, store.limits) == (books[gone : gone + 3], limits)


async def test_books_on_the_same_subjects_are_suggested_if_all_near_books_are_sold_out() -> None:
    result = await of(FakeStore(), sold_out={"X"}).suggest(["Dune"], 3)
    assert (result.source, len(result.books)) == ("static", 3)


@without_fillers
async def test_another_copy_of_a_book_in_the_basket_is_not_suggested() -> None:
    copy = Book("own-1", "DUNE", "Herbert, Frank")
    assert (await of(FakeStore((copy, *NEAREST))).recommend(["Dune"], 3)).books == NEAREST


async def test_static_suggestions_respect_inventory_and_past_purchases() -> None:
    store = FakeStore(())
    usual = (await of(store).suggest(["Dune"], 2)).books
    store.titles_bought = frozenset({usual[1].title})
    result = await of(store, sold_out={usual[0].title}).suggest(["Dune"], 3, customer_hash=CUSTOMER)
    assert result.source == "static"
    assert not {book.title for book in result.books} & {book.title for book in usual}


@pytest.mark.parametrize("source", ["vectors", "static", "ai"])
async def test_placeholders_are_suggested_only_for_a_basket_that_has_one(source: Source) -> None:
    store = FakeStore((DUNE.book, BOOK_C.book), bought=["Book B"])
    store.unavailable = source == "static"
    chooser = FakeChooser() if source == "ai" else None
    recommender = Recommender(store, Listings([BOOK_A, BOOK_B, DUNE, BOOK_C]), frozenset, chooser)
    assert await recommender.suggest(["Emma"], 3, customer_hash=CUSTOMER) == Suggestions((DUNE.book,), source)
    assert BOOK_C.book in (await recommender.suggest(["Emma", "Book A"], 3)).books


@without_fillers
async def test_a_shop_s_own_book_with_the_title_of_a_placeholder_is_suggested() -> None:
    own = Book(own_book_id(BOOK_A.key), BOOK_A.title, BOOK_A.author)
    assert (await of(FakeStore((own,))).recommend(["Dune"], 3)).books == (own,)


@without_fillers
async def test_recommendations_use_no_customer_data() -> None:
    store = FakeStore()
    assert await of(store).recommend(["Dune"], 3) == Suggestions(NEAREST, "vectors")
    assert store.customers == []


TITLES = st.sampled_from([book.title for book in CATALOGUE[:12]] + ["no such book"])


@given(
    basket=st.lists(TITLES, max_size=6),
    bought=st.sets(TITLES),
    near=st.permutations(CATALOGUE[:12]),
    sold_out=st.sets(TITLES),
    unavailable=st.booleans(),
)
def test_no_book_in_the_basket_or_bought_before_is_ever_suggested(
    basket: list[str], bought: set[str], near: list[CatalogueBook], sold_out: set[str], unavailable: bool
) -> None:
    async def suggest() -> tuple[Suggestions, Suggestions]:
        # Unlike the real store, this fake store also returns books that are already in the basket.
        store = FakeStore(tuple(book.book for book in near), bought)
        recommender = of(store, sold_out)
        await recommender.suggest(basket, 8, customer_hash=CUSTOMER)
        store.unavailable = unavailable
        return await recommender.suggest(basket, 8, customer_hash=CUSTOMER), await recommender.recommend(basket, 8)

    suggested, recommended = asyncio.run(suggest())
    assert not {book.title for book in suggested.books} & ({*basket} | bought)
    assert not {book.title for book in recommended.books} & {*basket}
    assert len(suggested.books) <= 8
    titles = [book.title for book in suggested.books]
    assert len(set(titles)) == len(titles)
    assert sold_out.isdisjoint(titles)


@pytest.mark.parametrize("unavailable", [False, True])
async def test_each_sample_book_has_suggestions_however_little_they_resemble_it(unavailable: bool) -> None:
    near = [Candidate(listing, 0.1) for listing in LISTINGS.of(book.key for book in CATALOGUE[-10:])]
    recommender = Recommender(Mock(nearest_to_taste=AsyncMock(return_value=near)), LISTINGS, frozenset)
    recommender.is_store_available = not unavailable
    for book in CATALOGUE:
        if unavailable or not is_for_children(book.subjects):
            assert len((await recommender.suggest([book.key], 3)).books) == 3, book.title
