"""Writes books and their vectors to PostgreSQL in bulk."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec
import psycopg
from pgvector import Vector

from suggestions.book_rows import BookColumns, digest_of, row_of, text_of
from suggestions.encoder import ENGLISH, Model
from suggestions.postgres import Postgres, TableMissingError, execute_with_vectors
from utils.catalogue import CatalogueBook
from utils.domain.spelling import without_accents
from utils.storage.pgvector_version import PGVECTOR_MIN
from utils.storage.postgres import Connection
from utils.storage.schema import migrate

COMPONENT: Final = "books"
# The schema migrations, which utils.storage.schema applies.
STEPS: Final = tuple(Path(__file__).with_name(name).read_bytes() for name in ("schema.sql", "schema_2.sql"))
CHECK_TIMEOUT_S: Final = 2.0
WRITE_TIMEOUT_S: Final = 60.0
IDS_PER_PAGE: Final = 2_000

# `bookstore.writer` tells the trigger in schema_2.sql that these writes come from the indexer. Query plans are not
# cached, because an import can make the tables a thousand times larger within a minute.
_SESSION: Final = (
    f"-c bookstore.writer=indexer -c statement_timeout={WRITE_TIMEOUT_S:.0f}s -c plan_cache_mode=force_custom_plan"
    " -c enable_seqscan=off -c jit=off"
)
# A restored backup may have the same epoch but fewer books. So may a promoted standby. To detect both, the value also
# includes the server's start time and the table's OID.
_EPOCH: Final = "SELECT concat_ws(' ', epoch, pg_postmaster_start_time(), 'books'::regclass::oid) FROM books_epoch"
# Selects the fields of BookColumns, followed by the digest of the text from which the vector was computed.
_STORED: Final = """
    SELECT book_id, key, title, author, year, subjects, description, also_called, isbn, plain_sku, plain_title, (
        SELECT text_sha256 FROM book_embeddings WHERE book_id = books.book_id AND model = %(model)s
    )
    FROM books WHERE book_id = ANY(%(book_ids)s)
"""
# All replicas lock the rows in the same order, so they cannot deadlock.
_UPSERT_BOOKS: Final = """
    INSERT INTO books (
        book_id, key, title, author, year, subjects, description, also_called, isbn, plain_sku, plain_title, words
    )
    SELECT book_id, key, title, author, year, subjects, description, also_called, isbn, plain_sku, plain_title,
        setweight(to_tsvector('english', title_words), 'A')
            || setweight(to_tsvector('english', author_words), 'A')
            || setweight(to_tsvector('simple', isbn), 'A')
            || setweight(to_tsvector('english', subject_words), 'B')
            || setweight(to_tsvector('english', description_words), 'C')
    FROM json_to_recordset(%(rows)s::json) AS given (
        book_id text, key text, title text, author text, year integer, subjects text[], description text,
        also_called text[], isbn text, plain_sku text, plain_title text,
        title_words text, author_words text, subject_words text, description_words text
    )
    ORDER BY book_id
    ON CONFLICT (book_id) DO UPDATE
    SET (key, title, author, year, subjects, description, also_called, isbn, plain_sku, plain_title, words) = (
        excluded.key, excluded.title, excluded.author, excluded.year, excluded.subjects, excluded.description,
        excluded.also_called, excluded.isbn, excluded.plain_sku, excluded.plain_title, excluded.words
    )
"""
# The join skips books that were deleted while their vectors were being computed.
_UPSERT_VECTORS: Final = """
    INSERT INTO book_embeddings (book_id, model, text_sha256, embedding)
    SELECT book_id, %(model)s, digest, embedding
    FROM unnest(%(book_ids)s::text[], %(digests)s::bytea[], %(vectors)b::vector[]) AS given (book_id, digest, embedding)
        JOIN books USING (book_id)
    ORDER BY book_id
    FOR KEY SHARE OF books
    ON CONFLICT (book_id, model) DO UPDATE
    SET (text_sha256, embedding) = (excluded.text_sha256, excluded.embedding)
"""
# The server's library decides, even if the database's extension has not been updated to it.
_PGVECTOR_VERSION: Final = "SELECT default_version FROM pg_available_extensions WHERE name = 'vector'"
_IDS: Final = "SELECT book_id, coalesce(key, title) FROM books WHERE book_id > %(after)s ORDER BY 1 LIMIT %(limit)s"
_COVERS: Final = "SELECT digest FROM covers WHERE digest = ANY(%(digests)s)"
_MERGE_PENDING: Final = "SELECT gin_clean_pending_list('books_by_words'), gin_clean_pending_list('books_by_name')"


class BookWriter(Postgres):
    """Has its own connections, so that no search waits for a write. Every method can raise StoreUnavailableError."""

    def __init__(self, database_url: str, model: Model = ENGLISH) -> None:
        self._model = model.name
        # One connection for each concurrent task: checking PostgreSQL, writing books and saving vectors.
        super().__init__(database_url, connections_max=3, session=_SESSION)

    async def create_tables(self) -> None:
        async def create(connection: Connection) -> None:
            await _require_pgvector_min(connection)
            try:
                await migrate(connection, COMPONENT, STEPS)
            except psycopg.errors.UndefinedObject as error:
                # This error also closes the connection, whose search_path may be older than the extension.
                advice = "the shop's role needs pgvector, and USAGE on pgvector's schema"
                raise psycopg.OperationalError(f"{error.diag.message_primary}: {advice}") from error

        await self.run(create, WRITE_TIMEOUT_S)

    async def epoch(self) -> str | None:
        """Returns a value that changes whenever PostgreSQL may have lost books, or None if the tables are missing."""
        try:
            rows = await self.fetch(_EPOCH, {}, CHECK_TIMEOUT_S)
        except TableMissingError:
            return None
        # If the table books_epoch is empty, the empty string serves as the epoch.
        return str(rows[0][0]) if rows else ""

    async def compare(self, books: Sequence[CatalogueBook]) -> tuple[list[CatalogueBook], list[str]]:
        """Returns the books that differ from their stored rows, and the keys of those that need a vector."""
        stored = await self._stored([book.book_id for book in books])
        changed, without_vector = [], []
        for book in books:
            row = row_of(book)
            stored_row, digest = stored.get(book.book_id, (None, None))
            if row != stored_row:
                changed.append(book)
            if digest != digest_of(text_of(row)):
                without_vector.append(book.key)
        return changed, without_vector

    async def write_books(self, books: Sequence[CatalogueBook]) -> None:
        """Upserts the books in one statement. Stored vectors are preserved."""
        rows = [_with_words(row_of(book)) for book in books]
        await self._execute(_UPSERT_BOOKS, {"rows": msgspec.json.encode(rows).decode()})

    async def delete_books(self, book_ids: Collection[str]) -> int:
        """Deletes the books with their vectors, and returns how many there were."""
        return await self._execute("DELETE FROM books WHERE book_id = ANY(%(book_ids)s)", {"book_ids": list(book_ids)})

    async def keys_after(self, book_id: str) -> dict[str, str]:
        """Returns the next page of books after `book_id`, as a mapping from id to database key.

        A page has up to IDS_PER_PAGE books, sorted by id.
        """
        return dict(await self.fetch(_IDS, {"after": book_id, "limit": IDS_PER_PAGE}, WRITE_TIMEOUT_S))

    async def absent_covers(self, digests: set[str]) -> set[str]:
        if not digests:
            return set()
        try:
            rows = await self.fetch(_COVERS, {"digests": list(digests)}, WRITE_TIMEOUT_S)
        except TableMissingError:
            # The table is created only when CoverStore connects.
            return digests
        return digests - {digest for (digest,) in rows}

    async def merge_pending_words(self) -> None:
        """Empties the pending lists of the GIN indexes, which every search would otherwise scan."""
        await self._execute(_MERGE_PENDING, {})

    async def texts_without_vector(self, book_ids: Iterable[str]) -> dict[str, str]:
        """Returns the texts, keyed by book id, of the given books that are stored but have no up-to-date vector."""
        stored = await self._stored(list(book_ids))
        texts = ((book_id, text_of(row), digest) for book_id, (row, digest) in stored.items())
        return {book_id: text for book_id, text, digest in texts if digest != digest_of(text)}

    async def save_vectors(self, texts: Mapping[str, str], vectors: Sequence[Sequence[float]]) -> None:
        """`texts` maps each book id to the text that was encoded. `vectors` must be in the same order."""
        parameters = {
            "model": self._model,
            "book_ids": list(texts),
            "digests": [digest_of(text) for text in texts.values()],
            "vectors": [Vector(list(vector)) for vector in vectors],
        }
        await self.run(
            lambda connection: execute_with_vectors(connection, _UPSERT_VECTORS, parameters), WRITE_TIMEOUT_S
        )

    async def _stored(self, book_ids: list[str]) -> dict[str, tuple[BookColumns, bytes | None]]:
        rows = await self.fetch(_STORED, {"model": self._model, "book_ids": book_ids}, WRITE_TIMEOUT_S)
        return {row[0]: (BookColumns(*row[:-1]), row[-1]) for row in rows}

    async def _execute(self, statement: str, parameters: dict[str, Any]) -> int:
        cursor = await self.run(lambda connection: connection.execute(statement, parameters), WRITE_TIMEOUT_S)
        return cursor.rowcount


async def _require_pgvector_min(connection: Connection) -> None:
    cursor = await connection.execute(_PGVECTOR_VERSION)
    for (version,) in await cursor.fetchall():
        if tuple(map(int, re.findall(r"\d+", version))) < PGVECTOR_MIN:
            needed = ".".join(map(str, PGVECTOR_MIN))
            raise psycopg.NotSupportedError(f"PostgreSQL has pgvector {version}, and the shop needs {needed} or later")


def _with_words(row: BookColumns) -> dict[str, Any]:
    return {
        **msgspec.structs.asdict(row),
        "title_words": without_accents(" ".join((row.title, *row.also_called))),
        "author_words": without_accents(row.author),
        "subject_words": without_accents(" ".join(row.subjects)),
        "description_words": without_accents(row.description),
    }
