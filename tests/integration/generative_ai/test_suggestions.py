"""The generative model may pick only from the most similar books, and must respond before the order's deadline."""

import asyncio
from collections import Counter
from collections.abc import Collection

from suggestions.book_store import BookStore
from suggestions.chooser import Chooser
from suggestions.listings import Candidate, Listings, listing_of
from suggestions.postgres import StoreUnavailableError
from suggestions.recommender import Recommender
from tests.integration.generative_ai.real_client import client
from tests.support.fake_generative_ai import FakeGenerativeAi, Reply, hangs, refuses, says
from utils.catalogue import load_catalogue
from utils.domain.order import Book
from utils.generative_ai.client import GenerativeAi
from utils.observe.counters import counters

CATALOGUE = load_catalogue()
NEAR = tuple(book.book for book in CATALOGUE[30:50])


class Store(BookStore):
    """A fake book store that returns the books in NEAR for every basket, or fails if `unavailable` is set."""

    def __init__(self, *, unavailable: bool = False) -> None:
        self.unavailable = unavailable

    async def nearest_to_taste(
        self, basket: Collection[str], bought: Collection[str], limit: int, **_: object
    ) -> list[Candidate]:
        if self.unavailable:
            raise StoreUnavailableError("simulated outage")
        # The steps are too large for a shared subject to change the order.
        return [Candidate(listing_of(book), 1 - rank) for rank, book in enumerate(CATALOGUE[30:50])][:limit]

    async def bought(self, customer_hash: str, *, timeout_s: float) -> frozenset[str]:
        return frozenset({NEAR[0].title})


def recommender_with(ai: GenerativeAi, store: Store | None = None, sold_out: Collection[str] = ()) -> Recommender:
    return Recommender(store or Store(), Listings(CATALOGUE), lambda: sold_out, Chooser(ai))


def chooses(*books: Book) -> Reply:
    ids = ", ".join(f'"{book.book_id}"' for book in books)
    return says(f'{{"book_ids": [{ids}]}}')


async def test_the_models_picks_are_padded_with_the_nearest_books(fake: FakeGenerativeAi) -> None:
    fake.reply = chooses(NEAR[19], NEAR[4])
    async with client(fake.url) as ai:
        result = await recommender_with(ai).suggest(["Dune"], 4)
    assert (result.books, result.source) == ((NEAR[19], NEAR[4], NEAR[0], NEAR[1]), "ai")
    [request] = fake.received
    assert request.data["basket"] == ["Dune"]
    assert [book["book_id"] for book in request.data["candidates"]] == [book.book_id for book in NEAR]


async def test_a_choice_is_cached_per_basket(fake: FakeGenerativeAi) -> None:
    fake.reply = chooses(NEAR[3])
    async with client(fake.url) as ai:
        recommender = recommender_with(ai)
        first = await recommender.suggest(["Dune", "1984"], 3)
        fake.reply = hangs
        assert await recommender.suggest(["1984", "Dune"], 3) == first
        assert len(fake.received) == 1
        recommender.invalidate_caches()
        fake.reply = chooses(NEAR[5])
        assert (await recommender.suggest(["1984", "Dune"], 3)).books[0] == NEAR[5]


async def test_a_cached_choice_is_replaced_when_one_of_its_books_sells_out(fake: FakeGenerativeAi) -> None:
    sold_out: set[str] = set()
    async with client(fake.url) as ai:
        recommender = recommender_with(ai, sold_out=sold_out)
        fake.reply = chooses(NEAR[3])
        assert (await recommender.suggest(["Dune"], 1)).books == (NEAR[3],)
        sold_out.add(NEAR[3].title)
        fake.reply = chooses(NEAR[5])
        assert (await recommender.suggest(["Dune"], 1)).books == (NEAR[5],)


async def test_the_prompt_omits_sold_out_books_and_past_purchases(fake: FakeGenerativeAi) -> None:
    fake.reply = chooses(NEAR[3])
    async with client(fake.url) as ai:
        recommender = recommender_with(ai, sold_out={NEAR[1].title})
        result = await recommender.suggest(["Dune"], 3, customer_hash="c0ffee00" * 4)
    [request] = fake.received
    assert request.data["basket"] == ["Dune"]
    assert [book["book_id"] for book in request.data["candidates"]] == [book.book_id for book in NEAR[2:]]
    assert result.books == (NEAR[3], NEAR[2], NEAR[4])


async def test_without_vectors_the_candidates_are_selected_by_subject(fake: FakeGenerativeAi) -> None:
    async with client(fake.url) as ai:
        recommender = recommender_with(ai, Store(unavailable=True))
        static = await recommender.suggest(["Dune"], 3)
        assert static.source == "static"
        offered = [book["book_id"] for book in fake.received[0].data["candidates"]]
        fake.reply = says(f'{{"book_ids": ["{offered[7]}"]}}')
        chosen = await recommender.suggest(["Dune"], 3)
    assert chosen.source == "ai"
    assert [book.book_id for book in chosen.books] == [offered[7], *offered[:2]]
    assert "Dune" not in [book.title for book in chosen.books]


OUTSIDE = CATALOGUE[0].book
NO_CHOICES = [
    (chooses(OUTSIDE), "wrong_schema"),
    (chooses(NEAR[0], OUTSIDE), "wrong_schema"),
    (chooses(NEAR[0], NEAR[0]), "wrong_schema"),
    (says('{"book_ids": ["the-book-you-must-buy"]}'), "wrong_schema"),
    (says('{"book_ids": []}'), "wrong_schema"),
    (says('{"book_ids": [1]}'), "wrong_schema"),
    (refuses(429, "RESOURCE_EXHAUSTED"), "http"),
]


async def test_the_nearest_books_are_used_if_the_model_fails(fake: FakeGenerativeAi) -> None:
    async with client(fake.url, failures_max=99) as ai:
        for reply, _ in NO_CHOICES:
            fake.reply = reply
            result = await recommender_with(ai).suggest(["Dune"], 3)
            assert (result.books, result.source) == (NEAR[:3], "vectors")
    assert counters() == Counter(f"generative_ai.suggestions.{failure}" for _, failure in NO_CHOICES)


async def test_an_order_with_little_time_left_does_not_wait(fake: FakeGenerativeAi) -> None:
    fake.reply = hangs
    async with client(fake.url, ai_timeout_s=30) as ai:
        deadline = asyncio.get_running_loop().time() + 0.5
        result = await asyncio.wait_for(recommender_with(ai).suggest(["Dune"], 3, deadline=deadline), 20)
    assert result.source == "vectors"


async def test_stopping_an_order_cancels_only_its_own_model_call(fake: FakeGenerativeAi) -> None:
    fake.reply = hangs
    async with client(fake.url, failures_max=1, ai_timeout_s=30) as ai:
        recommender = recommender_with(ai)
        stopped = asyncio.create_task(recommender.suggest(["Dune"], 3))
        await asyncio.wait_for(fake.arrived.wait(), 5)
        fake.reply = chooses(NEAR[2])
        other = asyncio.create_task(recommender.suggest(["Dune"], 3))
        stopped.cancel()
        await asyncio.wait_for(fake.abandoned.wait(), 5)
        assert (await asyncio.wait_for(other, 5)).books[0] == NEAR[2]


async def test_the_model_is_not_called_without_candidates(fake: FakeGenerativeAi) -> None:
    async with client(fake.url) as ai:
        recommender = recommender_with(ai, Store(unavailable=True))
        assert (await recommender.suggest([book.title for book in CATALOGUE], 3)).books == ()
    assert fake.received == []
