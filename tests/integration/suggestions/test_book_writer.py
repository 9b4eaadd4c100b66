"""BookWriter finds the rows that have changed, and the previous release can still use its tables."""

import asyncio
import contextlib
from typing import Any

import msgspec
import psycopg
import pytest

from suggestions.book_rows import digest_of, text_of
from suggestions.book_store import BookStore
from suggestions.book_writer import STEPS, BookWriter
from suggestions.encoder import MODEL, MULTILINGUAL
from suggestions.postgres import StoreUnavailableError
from tests.support.postgres import PostgresServer
from tests.support.suggestions.examples import BOOKS, VECTORS, A, B, C, D, save, seed, titles_near
from utils.catalogue import CatalogueBook
from utils.catalogue.details import BookDetails, book_of

# The previous release writes only these columns. It does not set `key`, and its oldest rows have NULL in `words`.
PREVIOUS_UPSERT = """
    INSERT INTO books (book_id, title, author, year, subjects, description) VALUES (%s, %s, %s, %s, %s, %s)
    ON CONFLICT (book_id) DO UPDATE SET title = excluded.title
"""


def write_as_previous_version(connection: psycopg.Connection[Any], book: CatalogueBook) -> None:
    row = (book.book_id, book.title, book.author, book.year, list(book.subjects), book.description)
    connection.execute(PREVIOUS_UPSERT, row)


async def test_only_books_that_differ_need_a_write_and_only_new_texts_need_a_vector(writer: BookWriter) -> None:
    await writer.create_tables()
    assert await writer.compare(BOOKS) == (list(BOOKS), [book.key for book in BOOKS])
    await writer.write_books(BOOKS)
    await save(writer, *BOOKS)
    assert await writer.compare(BOOKS) == ([], [])
    edited = (
        msgspec.structs.replace(A, location="Shelf 3", cover="abc"),
        msgspec.structs.replace(B, sku="B-1"),
        msgspec.structs.replace(C, description="Another description."),
    )
    assert await writer.compare(edited) == (list(edited[1:]), [C.key])
    await writer.write_books(edited)
    assert await writer.texts_without_vector(book.book_id for book in BOOKS) == {C.book_id: text_of(edited[2])}


async def test_another_model_needs_its_own_vectors(writer: BookWriter, postgres: PostgresServer) -> None:
    await seed(writer, *BOOKS)
    other, store = BookWriter(postgres.dsn, MULTILINGUAL), BookStore(postgres.dsn, MULTILINGUAL)
    try:
        await other.open()
        await store.open()
        assert await other.compare(BOOKS) == ([], [book.key for book in BOOKS])
        await save(other, B)
        assert await store.nearest_to_vector(VECTORS[A], 10, distance_max=2, timeout_s=10) == (B.book,)
    finally:
        await other.close()
        await store.close()


async def test_a_search_recovers_after_the_vector_type_is_created_again(writer: BookWriter, store: BookStore) -> None:
    """Restoring a dump gives the type another OID than the one that open connections know."""

    async def nearest() -> object:
        return await store.nearest_to_vector(VECTORS[A], 1, distance_max=2, timeout_s=10)

    await seed(writer, A)
    await save(writer, A)
    assert await nearest() == (A.book,)
    await writer.run(lambda connection: connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public"), 10)
    await seed(writer, B)
    with contextlib.suppress(StoreUnavailableError):
        await save(writer, B)
    await save(writer, B)
    with contextlib.suppress(StoreUnavailableError):
        await nearest()
    assert await nearest() == (B.book,)


async def test_the_vector_of_a_deleted_book_is_skipped(writer: BookWriter) -> None:
    await seed(writer, *BOOKS)
    assert await writer.delete_books([D.book_id, "unknown"]) == 1
    await save(writer, *BOOKS)
    assert await writer.compare(BOOKS) == ([D], [D.key])


async def test_details_that_postgres_would_reject_do_not_block_other_books(writer: BookWriter) -> None:
    odd = book_of("Odd", BookDetails(title="ﷺ" * 200, author="A\0B", year=10**12, sku="\0", subjects=('"{\\', "\0")))
    await seed(writer, odd, A)
    assert (await writer.compare([odd, A]))[0] == []


async def test_replicas_may_write_at_the_same_time(postgres: PostgresServer) -> None:
    writers = [BookWriter(postgres.dsn) for _ in range(4)]
    try:
        for writer in writers:
            await writer.open()
        await asyncio.gather(*(seed(writer, *BOOKS[:: (-1) ** number]) for number, writer in enumerate(writers)))
        assert await writers[0].keys_after("") == {book.book_id: book.key for book in BOOKS}
    finally:
        for writer in writers:
            await writer.close()


async def test_books_and_vectors_of_the_previous_version_survive_the_migration(
    postgres: PostgresServer, writer: BookWriter, store: BookStore
) -> None:
    with psycopg.connect(postgres.dsn) as connection:
        connection.execute(STEPS[0])
        for book in BOOKS:
            write_as_previous_version(connection, book)
            vector = (book.book_id, MODEL, digest_of(text_of(book)), str(VECTORS[book]))
            connection.execute("INSERT INTO book_embeddings VALUES (%s, %s, %s, %s)", vector)
    await writer.create_tables()
    assert await titles_near(store, A.key) == [B.title, C.title, D.title]
    assert await writer.compare(BOOKS) == (list(BOOKS), [])
    await writer.write_books(BOOKS)
    assert await store.by_words("alphabets", 3, timeout_s=5) == (A.book,)


async def test_the_previous_version_can_still_write_and_its_writes_start_an_epoch(
    postgres: PostgresServer, writer: BookWriter
) -> None:
    assert await writer.epoch() is None
    await seed(writer, A, B)
    epoch = await writer.epoch()
    await writer.write_books([msgspec.structs.replace(A, title="Corrected")])
    await writer.delete_books([B.book_id])
    assert await writer.epoch() == epoch
    with psycopg.connect(postgres.dsn) as connection:
        for book in (A, C):
            write_as_previous_version(connection, book)
    assert await writer.epoch() != epoch
    assert await writer.keys_after("") == {A.book_id: A.key, C.book_id: C.key}


async def test_a_server_whose_pgvector_is_too_old_is_refused(
    writer: BookWriter, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("suggestions.book_writer._PGVECTOR_VERSION", "SELECT '0.7.4'")
    with pytest.raises(StoreUnavailableError, match=r"pgvector 0\.7\.4, and the shop needs 0\.8"):
        await writer.create_tables()
