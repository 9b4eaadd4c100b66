"""The indexer writes the catalogue whenever PostgreSQL is available, and computes each vector once."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager

import msgspec
import pytest

from suggestions.book_store import BookStore, digest_of, text_of
from suggestions.catalogue import LiveCatalogue
from suggestions.encoder import DIMENSIONS, EncoderError
from suggestions.indexer import Indexer
from tests.support.postgres import PostgresServer
from utils.catalogue import CatalogueBook, load_catalogue

BOOKS = load_catalogue()[:5]
Encode = Callable[[Sequence[str]], Awaitable[list[list[float]]]]


class CountingEncoder:
    """Records the texts that it has encoded."""

    def __init__(self) -> None:
        self.texts: list[str] = []

    async def encode(self, texts: Sequence[str]) -> list[list[float]]:
        self.texts += texts
        return [[float(len(text)), 1.0, *[0.0] * (DIMENSIONS - 2)] for text in texts]


class Reports:
    """Records the indexer's callbacks, and lets a test wait for them."""

    def __init__(self) -> None:
        self.has_books: bool | None = None
        self.indexed = asyncio.Event()
        self.changes = 0
        self._said = asyncio.Condition()

    async def on_books(self, has_books: bool) -> None:
        async with self._said:
            self.has_books = has_books
            self._said.notify_all()

    async def on_vectors(self, complete: bool) -> None:
        if complete:
            self.indexed.set()
        else:
            self.indexed.clear()

    def on_changes(self) -> None:
        self.changes += 1

    async def books(self, has_books: bool) -> None:
        async with asyncio.timeout(20), self._said:
            await self._said.wait_for(lambda: self.has_books is has_books)


@asynccontextmanager
async def running(
    postgres: PostgresServer, encode: Encode, books: Sequence[CatalogueBook] = BOOKS
) -> AsyncIterator[tuple[Reports, BookStore]]:
    store, reports = BookStore(postgres.dsn), Reports()
    await store.open()
    indexer = Indexer(
        store,
        LiveCatalogue(books),
        encode,
        on_books=reports.on_books,
        on_vectors=reports.on_vectors,
        on_changes=reports.on_changes,
    )
    task = asyncio.create_task(indexer.run())
    try:
        yield reports, store
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        await store.close()


async def test_vectors_are_computed_once_and_again_only_for_a_changed_text(postgres: PostgresServer) -> None:
    encoder = CountingEncoder()
    async with running(postgres, encoder.encode) as (reports, store), asyncio.timeout(20):
        await reports.indexed.wait()
        assert encoder.texts == [text_of(book) for book in BOOKS]
        assert await store.digests(timeout_s=5) == {book.book_id: digest_of(text_of(book)) for book in BOOKS}

    # Restart with one changed description and one new book.
    changed = msgspec.structs.replace(BOOKS[0], description="Another description that is long enough to be one.")
    new = load_catalogue()[5]
    encoder.texts.clear()
    async with running(postgres, encoder.encode, (changed, *BOOKS[1:], new)) as (reports, store), asyncio.timeout(20):
        await reports.indexed.wait()
        assert encoder.texts == [text_of(changed), text_of(new)]


async def test_no_vector_is_computed_twice(postgres: PostgresServer) -> None:
    encoder = CountingEncoder()
    async with running(postgres, encoder.encode) as (reports, _store), asyncio.timeout(20):
        await reports.indexed.wait()
    async with running(postgres, encoder.encode) as (reports, _store), asyncio.timeout(20):
        await reports.indexed.wait()
    assert len(encoder.texts) == len(BOOKS)


async def test_books_are_stored_before_their_vectors(postgres: PostgresServer) -> None:
    async def fail(_texts: Sequence[str]) -> list[list[float]]:
        raise EncoderError("no weights")

    async with running(postgres, fail) as (reports, store):
        await reports.books(True)
        assert await store.count_books(timeout_s=5) == len(BOOKS)
        assert await store.digests(timeout_s=5) == {}
        assert not reports.indexed.is_set()


async def test_postgres_outage_and_recovery_are_reported(
    postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("suggestions.indexer.CHECK_INTERVAL_S", 0.1)
    postgres.stop()
    async with running(postgres, CountingEncoder().encode) as (reports, store):
        await reports.books(False)
        postgres.start()
        await reports.books(True)
        async with asyncio.timeout(20):
            await reports.indexed.wait()
        postgres.stop()
        await reports.books(False)
        assert not reports.indexed.is_set()
        postgres.start()
        async with asyncio.timeout(20):
            await reports.indexed.wait()
        assert await store.count_books(timeout_s=5) == len(BOOKS)
        # The vectors are unchanged after PostgreSQL recovers, so the indexer reports no further change.
        assert reports.changes == 1


async def test_deleted_books_are_restored(postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("suggestions.indexer.CHECK_INTERVAL_S", 0.1)
    async with running(postgres, CountingEncoder().encode) as (reports, store):
        await reports.books(True)
        other = BookStore(postgres.dsn)
        await other.open()
        await other.write_books((), {BOOKS[0].book_id}, timeout_s=5)
        await other.close()
        await reports.books(False)
        await reports.books(True)
        assert await store.count_books(timeout_s=5) == len(BOOKS)
