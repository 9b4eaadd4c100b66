"""Books and vectors in a real PostgreSQL with pgvector."""

import asyncio
import contextlib
import random
from itertools import pairwise

import msgspec
import pytest

from suggestions.book_rows import digest_of, text_of
from suggestions.book_store import BookStore
from suggestions.book_writer import BookWriter
from suggestions.listings import listing_of
from suggestions.postgres import StoreUnavailableError
from tests.support.postgres import PostgresServer
from tests.support.suggestions.examples import BOOKS, VECTORS, A, B, C, D, direction, save, seed, titles_near
from tests.support.waiting import eventually_async
from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, book_of


async def has_book_a(store: BookStore, timeout_s: float = 5) -> bool:
    return [book.book for book in await store.exactly(A.title, timeout_s=timeout_s)] == [A.book]


async def test_nearest_to_the_mean_of_the_basket_come_first(store: BookStore, writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    await save(writer, *BOOKS)
    assert await titles_near(store, A.title) == [B.title, C.title, D.title]
    assert await titles_near(store, C.title, D.title) == [B.title, A.title]
    assert await titles_near(store, A.title, limit=1) == [B.title]


async def test_nothing_is_near_a_basket_without_vectors(store: BookStore, writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    await save(writer, A, B)
    assert await titles_near(store, C.title) == []
    assert await titles_near(store, "no such book") == []
    assert await titles_near(store, A.title, C.title) == [B.title]


async def test_past_purchases_have_half_the_weight_of_the_basket(store: BookStore, writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    await save(writer, *BOOKS)
    assert await titles_near(store, bought=A.title) == [B.title, C.title, D.title]
    # With C in the basket and D bought earlier, the query vector is 2C + D, which is closer to B than to A.
    assert await titles_near(store, C.title, bought=D.title) == [B.title, A.title]
    assert await titles_near(store, A.title, bought=C.title) == [B.title, D.title]
    assert await titles_near(store, D.title, bought="no such book", limit=1) == [C.title]


async def test_books_are_found_by_a_vector_and_not_beyond_a_distance(store: BookStore, writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    await save(writer, *BOOKS)

    async def near(distance_max: float, limit: int = 9) -> list[str]:
        vector = direction(2, 0)
        found = await store.nearest_to_vector(vector, limit, distance_max=distance_max, timeout_s=5)
        return [book.title for book in found]

    assert await near(2) == [A.title, B.title, C.title, D.title]
    assert await near(2, limit=2) == [A.title, B.title]
    assert await near(0.5) == [A.title, B.title]


async def test_books_are_found_by_their_words_in_any_form_and_without_accents(
    store: BookStore, writer: BookWriter
) -> None:
    await seed(writer, *load_catalogue())

    async def found(text: str) -> list[str]:
        return [book.title for book in await store.by_words(text, 3, timeout_s=5)]

    assert await found("bronte") == ["Jane Eyre", "Wuthering Heights"]
    assert await found("stanislaw") == await found("Stanisław") == ["Solaris"]
    for name in ("stanislaw", "Stanisław Lem", "LEM solaris"):
        assert [book.title for book in await store.by_name(name, 3, timeout_s=5)] == ["Solaris"]
    # by_name does not search descriptions.
    assert await store.by_name("ocean", 3, timeout_s=5) == ()
    # "tolstoi" begins like a known name, so it is corrected as a misspelling. "whale" is not corrected, because it
    # occurs in a description.
    assert "Leo Tolstoy" in await store.names_near("tolstoi", timeout_s=5)
    assert "Frankenstein" in await store.names_near("frankenstien", timeout_s=5)
    assert await store.names_near("whale", timeout_s=5) == await store.names_near("tolstoy", timeout_s=5) == ()
    assert (await found("whales"))[0] == "Moby-Dick"
    (whales,) = (book for book in load_catalogue() if book.title == "Moby-Dick")
    await writer.save_vectors({whales.book_id: text_of(whales)}, [VECTORS[A]])
    assert whales.book not in await store.by_words("whales", 3, only_without_vector=True, timeout_s=5)
    # Books that match more words rank first, and a match in the title outranks one in the description.
    assert (await found("dragons on the moon"))[0] == "The Girl with the Dragon Tattoo"
    assert await found("the and of") == []
    assert await found("'); DROP TABLE prices; -- & | ! <-> :*") == []
    assert await has_book_a(store)


async def test_books_are_found_by_their_other_titles_and_isbns(store: BookStore, writer: BookWriter) -> None:
    (orwell,) = (book for book in load_catalogue() if book.title == "1984")
    await seed(writer, A, msgspec.structs.replace(orwell, isbn="9780451524935"))
    for name in ("1984", "nineteen eighty-four", "9780451524935"):
        assert await store.by_name(name, 3, timeout_s=5) == (orwell.book,)


async def test_exact_matches_are_by_sku_isbn_or_whole_title(store: BookStore, writer: BookWriter) -> None:
    copies = [
        book_of(f"It [{sku}]", BookDetails(title="It", isbn="9780451524935", sku=sku)) for sku in ("Bk 1-12", "Bk 11-2")
    ]
    await seed(writer, A, *copies)

    async def keys(text: str, isbn: str = "") -> list[str]:
        return sorted(book.key for book in await store.exactly(text, isbn, timeout_s=5))

    assert await keys("bk  1-12") == [copies[0].key]
    # Full-text search would drop this title as a stop word.
    assert await keys("it") == await keys("", "9780451524935") == [copy.key for copy in copies]
    assert await keys("?") == await keys("bk") == []


async def test_a_basket_names_books_by_key_and_results_have_the_title(store: BookStore, writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    await save(writer, *BOOKS)
    await writer.write_books([msgspec.structs.replace(book, title="Same") for book in (A, B)])
    [(near, _)] = await store.nearest_to_taste([A.key], (), 1, timeout_s=5)
    assert (near.key, near.book_id, near.title) == (B.key, B.book_id, "Same")
    assert await titles_near(store, "Same") == []


async def test_best_sellers_join_the_nearest_books_only_if_they_are_related(
    store: BookStore, writer: BookWriter
) -> None:
    await seed(writer, *BOOKS)
    vectors = [direction(1, 0), direction(0.8, 0.6), direction(0.6, 0.8), direction(0.28, 0.96)]
    await writer.save_vectors({book.book_id: text_of(book) for book in BOOKS}, vectors)
    found = await store.nearest_to_taste([A.key], (), 1, also=[book.book_id for book in BOOKS], timeout_s=5)
    assert found == [(listing_of(B), pytest.approx(0.8)), (listing_of(C), pytest.approx(0.6))]
    assert await store.nearest_to_taste(["no such book"], (), 1, also=[B.book_id], timeout_s=5) == []


async def test_store_times_out_on_a_stopped_or_hung_server_and_reconnects(
    store: BookStore, writer: BookWriter, postgres: PostgresServer
) -> None:
    await seed(writer, *BOOKS)
    loop = asyncio.get_running_loop()

    async def unavailable() -> None:
        started_at = loop.time()
        with pytest.raises(StoreUnavailableError):
            await has_book_a(store, 0.3)
        assert loop.time() - started_at < 1

    async def is_available() -> bool:
        try:
            assert await has_book_a(store, 0.3)
        except StoreUnavailableError:
            return False
        return True

    postgres.stop()
    await unavailable()
    postgres.start()
    await eventually_async(is_available, "the store reconnects", 10)
    postgres.pause()
    for _ in range(3):
        await unavailable()
    postgres.resume()
    await eventually_async(is_available, "the store reconnects", 10)


async def test_query_may_be_cancelled(store: BookStore, writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    query = asyncio.create_task(has_book_a(store))
    await asyncio.sleep(0)
    query.cancel()
    with pytest.raises(asyncio.CancelledError):
        await query
    assert await has_book_a(store)


def test_texts_of_all_books_differ() -> None:
    digests = sorted(digest_of(text_of(book)) for book in load_catalogue())
    assert all(one != other for one, other in pairwise(digests))


async def test_cancelled_queries_leak_no_connections(store: BookStore, writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    await save(writer, *BOOKS)
    random_source = random.Random(1)

    async def give_up() -> None:
        with contextlib.suppress(StoreUnavailableError):
            await store.nearest_to_taste([A.title], (), 3, timeout_s=random_source.uniform(0.0, 0.02))

    async def give_up_often() -> None:
        for _ in range(100):
            await give_up()

    await asyncio.gather(*(give_up_often() for _ in range(12)))
    assert await has_book_a(store)
