"""The indexer copies the catalogue to PostgreSQL, and catches up after PostgreSQL or the database cluster was down.

It never computes the same vector twice.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Any

import msgspec
import psycopg
import pytest
from structlog.testing import capture_logs

from suggestions.backlog import Backlog
from suggestions.book_rows import text_of
from suggestions.book_writer import BookWriter
from suggestions.catalogue import LiveCatalogue
from suggestions.cover_store import CoverStore
from suggestions.encoder import DIMENSIONS, EncoderError
from suggestions.indexer import Indexer
from suggestions.vectoriser import Vectoriser
from suggestions.vectors import VectorWorker
from tests.support.postgres import PostgresServer, running_standby
from tests.support.suggestions.fake_database import FakeDatabase
from tests.support.waiting import eventually_async
from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, book_of, details_of
from utils.rpc.errors import Unavailable

SAMPLES = load_catalogue()[:2]
A, B = SAMPLES
KELP = BookDetails(author="Ada Marsh", description="A year among the seaweed.")


class FakeWorker(VectorWorker):
    """A worker that records the texts to encode, and blocks until `may_return` is set."""

    def __init__(self) -> None:
        self.texts: list[str] = []
        self.may_return = asyncio.Event()
        self.may_return.set()
        self.failing = False
        self.is_running = False
        self.is_slow_to_start = False

    async def encode(self, texts: Sequence[str]) -> list[list[float]]:
        if self.failing:
            raise EncoderError("no weights")
        self.is_running = True
        self.texts += texts
        await self.may_return.wait()
        return [[float(len(text)), 1.0, *[0.0] * (DIMENSIONS - 2)] for text in texts]

    async def close(self) -> None:
        self.is_running = False


class Indexing:
    """Runs an indexer and a vectoriser on a real PostgreSQL, and records what they report."""

    def __init__(self, postgres: PostgresServer) -> None:
        self.postgres = postgres
        self.database = FakeDatabase()
        self.database.put_details("Kelp", KELP)
        self.worker = FakeWorker()
        self.health: list[bool] = []
        self.has_vectors = False
        self.has_covers: bool | None = None
        self.vector_reports = 0
        self.changes = 0

    @asynccontextmanager
    async def running(self, database_url: str = "") -> AsyncIterator[None]:
        async def on_books(has_books: bool) -> None:
            self.health.append(has_books)

        async def on_vectors(complete: bool) -> None:
            self.has_vectors = complete
            self.vector_reports += 1

        async def on_covers(complete: bool) -> None:
            self.has_covers = complete

        def on_changes() -> None:
            self.changes += 1

        writer, backlog = BookWriter(database_url or self.postgres.dsn), Backlog()
        self.catalogue = LiveCatalogue(SAMPLES, self.database)
        self.indexer = Indexer(
            writer,
            self.catalogue,
            backlog,
            on_books=on_books,
            on_vectors=on_vectors,
            on_changes=on_changes,
            on_covers=on_covers,
        )
        vectoriser = Vectoriser(
            writer, backlog, self.worker, id_of=self.catalogue.id_of, sold_out=frozenset, on_changes=on_changes
        )
        await writer.open()
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(part.run()) for part in (self.indexer, vectoriser)]
                yield
                for task in tasks:
                    task.cancel()
        finally:
            await writer.close()

    def sql(self, statement: str) -> list[Any]:
        with psycopg.connect(self.postgres.dsn) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def titles(self) -> list[str]:
        return [title for (title,) in self.sql("SELECT title FROM books ORDER BY title")]

    async def polls(self, number: int = 3) -> None:
        """Waits until the indexer has polled the database `number` more times."""
        reads = self.database.reads + number
        await until(lambda: self.database.reads >= reads)

    async def expect_indexed(self, *titles: str) -> None:
        await self.polls()
        await until(lambda: self.has_vectors and self.titles() == list(titles))
        assert self.sql("SELECT count(*) FROM book_embeddings") == [(len(titles),)]


async def until(condition: Callable[[], object]) -> None:
    async def holds() -> bool:
        try:
            return bool(condition())
        except psycopg.errors.UndefinedTable:
            return False

    await eventually_async(holds, "the indexer has caught up", 20)


@pytest.fixture
def shop(postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch) -> Indexing:
    for name in ("FOLLOW_INTERVAL_S", "CHECK_INTERVAL_S", "RETRY_INTERVAL_S"):
        monkeypatch.setattr(f"suggestions.indexer.{name}", 0.02)
    for name in ("STORE_RETRY_S", "ENCODER_RETRY_S", "WORKER_IDLE_S_MAX"):
        monkeypatch.setattr(f"suggestions.vectoriser.{name}", 0.02)
    monkeypatch.setattr("suggestions.book_writer.IDS_PER_PAGE", 2)
    return Indexing(postgres)


async def test_edits_and_removals_reach_postgres_without_reading_other_books(shop: Indexing) -> None:
    async with shop.running():
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        shop.worker.texts.clear()
        corrected = msgspec.structs.replace(A, title="Kelp")
        shop.database.put_details(A.key, details_of(corrected))
        shop.database.put_details(B.key, BookDetails(removed=True))
        await shop.expect_indexed("Kelp", "Kelp")
        assert (shop.worker.texts, shop.database.entries_read, shop.health) == ([text_of(corrected)], 3, [True])
        assert [book.title for book in shop.catalogue.listings.of([A.key, B.key])] == ["Kelp"]
        await until(lambda: not shop.worker.is_running)


async def test_catching_up_queues_a_new_book_before_the_next_poll(
    shop: Indexing, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("suggestions.indexer.until_next_tick_s", lambda _: 3_600)
    monkeypatch.setattr("suggestions.indexer.CATCH_UP_WAIT_S", 3_600)
    async with shop.running():
        await until(lambda: shop.health and not shop.indexer.backlog and "Kelp" in shop.titles())
        assert await shop.indexer.catch_up()
        await until(lambda: not shop.indexer.backlog)
        shop.worker.may_return.clear()
        shop.database.put_details("Fern", KELP)
        assert await shop.indexer.catch_up()
        assert len(shop.indexer.backlog) == 1


async def test_the_indexer_has_not_caught_up_while_it_writes_a_new_book(
    shop: Indexing, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("suggestions.indexer.CATCH_UP_WAIT_S", 0.05)
    async with shop.running():
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        with psycopg.connect(shop.postgres.dsn) as connection:
            connection.execute("LOCK TABLE books IN SHARE MODE")
            shop.database.put_details("Fern", KELP)
            assert not await shop.indexer.catch_up()
        await eventually_async(shop.indexer.catch_up, "the indexer has caught up", 20)


async def test_catching_up_fails_without_postgres(shop: Indexing) -> None:
    async with shop.running(f"{shop.postgres.dsn}_missing"):
        await until(lambda: shop.health == [False])
        with pytest.raises(Unavailable, match="PostgreSQL is unavailable"):
            await shop.indexer.catch_up()


async def test_a_worker_that_is_slow_to_start_waits_for_the_next_edit(shop: Indexing) -> None:
    shop.worker.is_slow_to_start = True
    async with shop.running():
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        # The interval between two polls is as long as any other worker may be idle.
        await shop.polls(5)
        assert shop.worker.is_running
    assert not shop.worker.is_running


async def test_a_restart_rewrites_no_row_and_computes_no_vector(shop: Indexing) -> None:
    shop.database.put_details(A.key, BookDetails(title="Edited"))
    shop.database.put_details(B.key, BookDetails(removed=True))
    async with shop.running():
        await shop.expect_indexed("Edited", "Kelp")
    rows = shop.sql("SELECT xmin, xmax, ctid FROM books")
    shop.worker.texts.clear()
    async with shop.running():
        await shop.expect_indexed("Edited", "Kelp")
    assert (shop.sql("SELECT xmin, xmax, ctid FROM books"), shop.worker.texts) == (rows, [])


async def test_a_change_during_a_batch_loses_no_vector_and_leaves_none_outdated(shop: Indexing) -> None:
    async with shop.running():
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        shop.worker.texts.clear()
        shop.worker.may_return.clear()
        for key in ("Edited", "Removed", "Unchanged"):
            shop.database.put_details(key, KELP)
        await until(lambda: len(shop.worker.texts) == 3)
        shop.database.put_details("Edited", BookDetails())
        shop.database.put_details("Removed", BookDetails(removed=True))
        await shop.polls()
        assert not shop.has_vectors
        shop.worker.may_return.set()
        await shop.expect_indexed("Book A", "Book B", "Edited", "Kelp", "Unchanged")
        assert shop.worker.texts[3:] == [text_of(book_of("Edited", BookDetails()))]


async def test_vectors_are_reported_incomplete_before_a_new_book_is_visible(
    shop: Indexing, monkeypatch: pytest.MonkeyPatch
) -> None:
    execute, may_respond = BookWriter._execute, asyncio.Event()

    async def commit_and_respond_late(*arguments: Any) -> int:
        rows = await execute(*arguments)
        await may_respond.wait()
        return rows

    async with shop.running():
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        monkeypatch.setattr(BookWriter, "_execute", commit_and_respond_late)
        shop.database.put_details("Wrack", KELP)
        await until(lambda: "Wrack" in shop.titles())
        assert not shop.has_vectors
        # The periodic check must also count the book, which is not in the backlog yet.
        reports = shop.vector_reports
        await until(lambda: shop.vector_reports > reports)
        assert not shop.has_vectors
        may_respond.set()
        await shop.expect_indexed("Book A", "Book B", "Kelp", "Wrack")


async def test_books_are_stored_before_their_vectors_and_the_encoder_is_retried(shop: Indexing) -> None:
    shop.worker.failing = True
    async with shop.running():
        await shop.polls()
        assert (shop.titles(), shop.health, shop.has_vectors) == (["Book A", "Book B", "Kelp"], [True], False)
        shop.worker.failing = False
        await shop.expect_indexed("Book A", "Book B", "Kelp")


async def test_an_outage_of_postgres_is_reported_and_loses_no_change_and_no_vector(shop: Indexing) -> None:
    shop.postgres.stop()
    async with shop.running():
        await until(lambda: shop.health == [False] and shop.catalogue.listings.get("Kelp"))
        shop.postgres.start()
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        shop.worker.may_return.clear()
        shop.database.put_details("Wrack", KELP)
        await until(lambda: len(shop.worker.texts) == 4)
        shop.postgres.stop()
        shop.worker.may_return.set()
        await until(lambda: shop.health == [False, True, False])
        shop.database.put_details("Kelp", BookDetails(removed=True))
        await until(lambda: shop.catalogue.listings.get("Kelp") is None)
        shop.postgres.start()
        await shop.expect_indexed("Book A", "Book B", "Wrack")
        assert (len(shop.worker.texts), shop.health[-1]) == (4, True)


@pytest.mark.parametrize(
    "loss",
    [
        "DELETE FROM books WHERE title <> 'Book A'",
        "TRUNCATE books CASCADE",
        "DROP SCHEMA public CASCADE; CREATE SCHEMA public",
    ],
)
async def test_lost_books_are_restored(shop: Indexing, loss: str) -> None:
    async with shop.running():
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        await asyncio.to_thread(shop.sql, loss)
        await until(lambda: shop.health[:3] == [True, False, True])
        await shop.expect_indexed("Book A", "Book B", "Kelp")


@pytest.mark.parametrize("stale_ms", [None, 600_000])
async def test_nothing_is_deleted_until_the_current_catalogue_is_known(shop: Indexing, stale_ms: int | None) -> None:
    shop.database.unavailable = True
    async with shop.running():
        await shop.expect_indexed("Book A", "Book B")
        shop.database.unavailable = False
        await shop.expect_indexed("Book A", "Book B", "Kelp")
    shop.database.empty()
    shop.database.put_details(B.key, BookDetails(removed=True))
    shop.database.stale_ms = stale_ms
    async with shop.running():
        await shop.expect_indexed("Book A", "Book B", "Kelp")
        shop.database.stale_ms = 5
        await shop.expect_indexed("Book A")


async def test_an_emptied_database_leaves_only_the_samples(shop: Indexing) -> None:
    shop.database.put_details(A.key, BookDetails(title="Edited"))
    async with shop.running():
        await shop.expect_indexed("Book B", "Edited", "Kelp")
        shop.database.empty()
        await shop.expect_indexed("Book A", "Book B")


async def test_after_a_promotion_the_index_catches_up_and_lost_covers_are_reported(shop: Indexing) -> None:
    async def upload() -> None:
        covers = CoverStore(standby.both_dsn)
        await covers.put(digest, b"image", timeout_s=30)
        await covers.close()

    primary, digest = shop.postgres, "c0ffee"
    with running_standby(primary) as standby, capture_logs() as logs:
        async with shop.running(standby.both_dsn):
            await shop.expect_indexed("Book A", "Book B", "Kelp")
            await asyncio.to_thread(standby.partition)
            await upload()
            shop.database.put_details("Moss", BookDetails(cover=digest))
            shop.database.put_details(B.key, BookDetails(removed=True))
            await shop.expect_indexed("Book A", "Kelp", "Moss")
            assert shop.has_covers
            primary.kill()
            standby.promote()
            shop.postgres = standby
            assert shop.titles() == ["Book A", "Book B", "Kelp"]
            await until(lambda: not shop.has_covers)
            await shop.expect_indexed("Book A", "Kelp", "Moss")
            assert {tuple(entry["books"]) for entry in logs if entry["event"].startswith("alarm")} == {("Moss",)}
            await upload()
            await until(lambda: shop.has_covers)
