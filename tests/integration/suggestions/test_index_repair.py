"""A damaged HNSW index in a real PostgreSQL is rebuilt."""

import struct
from collections.abc import Iterator

import pytest

from suggestions.book_store import BookStore
from suggestions.book_writer import BookWriter
from suggestions.encoder import DIMENSIONS
from suggestions.index_repair import INDEX, IndexRepair
from suggestions.postgres import StoreUnavailableError
from tests.support.postgres import PostgresServer, running_postgres
from tests.support.suggestions.examples import BOOKS, A, direction, save, seed
from tests.support.waiting import eventually_async
from utils.runtime.tasks import background


@pytest.fixture
def postgres() -> Iterator[PostgresServer]:
    with running_postgres() as server:
        # The planner would not use the index for so few books. The test's damage also breaks the page's checksum.
        server.settings = ("--enable_seqscan=off", "--enable_sort=off", "--ignore_checksum_failure=on")
        yield server


def damage_index(postgres: PostgresServer) -> None:
    """Sets the dimensions of the index's vectors to zero, as a vacuum does to a deleted one."""
    (path,) = postgres.sql(f"SELECT pg_relation_filepath('{INDEX}')")
    postgres.stop()
    file = postgres.directory / "data" / path
    length = struct.pack("<I", (8 + 4 * DIMENSIONS) << 2)
    file.write_bytes(file.read_bytes().replace(length + struct.pack("<H", DIMENSIONS), length + bytes(2)))
    postgres.start()


async def test_a_search_that_meets_the_damage_has_the_index_rebuilt(
    postgres: PostgresServer, writer: BookWriter, store: BookStore
) -> None:
    await seed(writer, *BOOKS)
    await save(writer, *BOOKS)
    # An earlier rebuild was interrupted.
    postgres.sql(f"CREATE INDEX {INDEX}_ccnew ON book_embeddings (model)")
    postgres.sql(f"UPDATE pg_index SET indisvalid = false WHERE indexrelid = '{INDEX}_ccnew'::regclass")
    damage_index(postgres)
    errors = []

    async def nearest() -> list[str]:
        try:
            books = await store.nearest_to_vector(direction(1, 0), 1, distance_max=2, timeout_s=5)
        except StoreUnavailableError as error:
            errors.append(str(error))
            return []
        return [book.title for book in books]

    repair = IndexRepair(postgres.dsn)
    store.on_error = repair.notice
    async with background(repair.run()):
        assert await eventually_async(nearest, "the search works again") == [A.title]
    assert any("different vector dimensions" in error for error in errors)
    assert "(model)" not in str(postgres.sql("SELECT indexdef FROM pg_indexes WHERE tablename = 'book_embeddings'"))
