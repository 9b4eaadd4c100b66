"""Stores books, their full-text index and their vectors in PostgreSQL (pgvector), and reads purchase histories."""

import asyncio
import hashlib
import logging
from collections.abc import Awaitable, Callable, Collection, Sequence
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec
import psycopg
from psycopg.rows import TupleRow
from psycopg_pool import AsyncConnectionPool, PoolTimeout

from suggestions import queries
from suggestions.encoder import MODEL
from utils.catalogue import CatalogueBook
from utils.domain.order import Book
from utils.domain.spelling import without_accents
from utils.observe import metrics
from utils.schema import migrate

COMPONENT: Final = "books"
# The schema migrations, which utils.schema applies.
STEPS: Final = (Path(__file__).with_name("schema.sql").read_bytes(),)
# This timeout also limits the wait for a pooled connection. psycopg requires whole seconds, and at least two.
_CONNECT_TIMEOUT_S: Final = 2
_SETTINGS: Final[dict[str, Any]] = {
    "autocommit": True,
    "connect_timeout": _CONNECT_TIMEOUT_S,
    # These TCP settings close a connection within seconds if the server's host becomes unreachable.
    "tcp_user_timeout": 5_000,
    "keepalives_idle": 2,
    "keepalives_interval": 1,
    "keepalives_count": 3,
    "application_name": "suggestions",
    "options": queries.SESSION,
}
_CLOSE_TIMEOUT_S: Final = 1.0
# The number of books written per transaction, which limits how long locks are held.
BOOKS_PER_BATCH: Final = 1_000
# Recommendations use only this many of a customer's latest orders, because older orders barely improve them.
_ORDERS_MAX: Final = 50
# Spelling correction looks up names by this many first letters, because those letters are rarely misspelt.
_PREFIX_LENGTH: Final = 3

_T = TypeVar("_T")
_Connection = psycopg.AsyncConnection[TupleRow]

# Silence the connection pool, which would log every connection attempt. The indexer already logs each outage once.
logging.getLogger("psycopg.pool").setLevel(logging.CRITICAL)


class StoreUnavailableError(Exception):
    """A PostgreSQL query timed out or failed."""


def text_of(book: CatalogueBook) -> str:
    return f"{book.title} by {book.author}. {', '.join(book.subjects)}. {book.description}"


def digest_of(text: str) -> bytes:
    """Returns the hash that is stored with a vector to detect changes to its text."""
    return hashlib.sha256(text.encode()).digest()


class BookStore:
    """A small connection pool for a single event loop. Every query can raise StoreUnavailableError."""

    def __init__(self, database_url: str) -> None:
        self._pool: AsyncConnectionPool[_Connection] = AsyncConnectionPool(
            database_url,
            kwargs=_SETTINGS,
            min_size=1,
            max_size=2,
            # When this many callers are waiting for a connection, further ones fail immediately.
            max_waiting=100,
            # The pool reconnects with exponential backoff. A short timeout resets the backoff, so recovery is quick.
            reconnect_timeout=2.0,
            open=False,
        )
        self._queries: set[asyncio.Task[Any]] = set()

    async def open(self) -> None:
        """Connects in the background, and reconnects whenever a connection is lost."""
        await self._pool.open(wait=False)

    async def close(self) -> None:
        for task in self._queries:
            task.cancel()
        await self._pool.close(timeout=_CLOSE_TIMEOUT_S)

    async def write_books(
        self, books: Sequence[CatalogueBook], keep: Collection[str] | None, *, timeout_s: float
    ) -> None:
        """Creates the tables and upserts `books`. Vectors of unchanged texts are preserved.

        Unless `keep` is None, deletes all books whose ids are not in it. `timeout_s` applies to each batch.
        """

        async def prepare(connection: _Connection) -> None:
            async with connection.transaction():
                # `migrate` takes a lock, so other replicas that write the catalogue wait until this transaction ends.
                await migrate(connection, COMPONENT, STEPS)
                if keep is not None:
                    await connection.execute("DELETE FROM books WHERE book_id <> ALL(%s)", (list(keep),))

        await self._with_connection(prepare, timeout_s)
        for start in range(0, len(books), BOOKS_PER_BATCH):
            rows = [_parameters(book) for book in books[start : start + BOOKS_PER_BATCH]]

            async def write(connection: _Connection, rows: Sequence[dict[str, Any]] = rows) -> None:
                async with connection.transaction():
                    await connection.cursor().executemany(queries.UPSERT_BOOK, rows)

            await self._with_connection(write, timeout_s)

    async def count_books(self, *, timeout_s: float) -> int:
        [(count,)] = await self._fetch("SELECT count(*) FROM books", {}, timeout_s)
        return int(count)

    async def digests(self, *, timeout_s: float) -> dict[str, bytes]:
        """Returns, by book_id, the hash of the text from which each stored vector was computed."""
        query = "SELECT book_id, text_sha256 FROM book_embeddings WHERE model = %(model)s"
        return {book_id: bytes(digest) for book_id, digest in await self._fetch(query, {"model": MODEL}, timeout_s)}

    async def save_vector(self, book: CatalogueBook, vector: Sequence[float], *, timeout_s: float) -> None:
        row = (book.book_id, MODEL, digest_of(text_of(book)), str(list(vector)))
        await self._with_connection(lambda connection: connection.execute(queries.UPSERT_VECTOR, row), timeout_s)

    async def nearest_to_taste(
        self, basket: Collection[str], bought: Collection[str], limit: int, *, timeout_s: float
    ) -> tuple[Book, ...]:
        """Returns the books nearest to the mean vector of the titles in `basket` and `bought`, excluding those titles.

        The result is empty if none of the titles has a vector.
        """
        parameters = {"model": MODEL, "basket": list(basket), "bought": list(bought), "limit": limit}
        return await self._books(queries.NEAREST_TO_TASTE, parameters, timeout_s)

    async def nearest_to_vector(
        self, vector: Sequence[float], limit: int, *, distance_max: float, timeout_s: float
    ) -> tuple[Book, ...]:
        """Returns the nearest books, up to a cosine distance of `distance_max`."""
        parameters = {"model": MODEL, "vector": str(list(vector)), "limit": limit, "distance_max": distance_max}
        return await self._books(queries.NEAREST_TO_VECTOR, parameters, timeout_s)

    async def by_name(self, text: str, limit: int, *, timeout_s: float) -> tuple[Book, ...]:
        """Returns the books whose title, author and ISBN together contain every word of `text`."""
        return await self._books(queries.BY_NAME, {"words": without_accents(text), "limit": limit}, timeout_s)

    async def by_words(
        self, text: str, limit: int, *, only_without_vector: bool = False, timeout_s: float
    ) -> tuple[Book, ...]:
        """Returns the books that contain any word of `text` after stemming, best match first."""
        lacked_model = MODEL if only_without_vector else None
        parameters = {"words": without_accents(text), "limit": limit, "lacked_model": lacked_model}
        return await self._books(queries.BY_WORDS, parameters, timeout_s)

    async def names_near(self, word: str, *, timeout_s: float) -> tuple[str, ...]:
        """Returns titles and authors that may hold the correct spelling of `word`, or none if a book contains `word`.

        `word` must consist of at least three letters.
        """
        parameters = {"beginning": word[:_PREFIX_LENGTH], "word": word}
        return tuple(name for row in await self._fetch(queries.NAMES_NEAR, parameters, timeout_s) for name in row)

    async def bought(self, customer_hash: str, *, timeout_s: float) -> frozenset[str]:
        """Returns the titles in a customer's latest approved orders. Orders not yet in PostgreSQL are left out."""
        parameters = {"customer_hash": customer_hash, "orders": _ORDERS_MAX}
        try:
            return frozenset(title for (title,) in await self._fetch(queries.BOUGHT, parameters, timeout_s))
        except StoreUnavailableError as error:
            if isinstance(error.__cause__, psycopg.errors.UndefinedTable):
                # The table does not exist until the order queue records the shop's first completed order.
                return frozenset()
            raise

    async def _books(self, query: str, parameters: dict[str, Any], timeout_s: float) -> tuple[Book, ...]:
        return tuple(Book(*row) for row in await self._fetch(query, parameters, timeout_s))

    async def _fetch(self, query: str, parameters: dict[str, Any], timeout_s: float) -> list[TupleRow]:
        async def run(connection: _Connection) -> list[TupleRow]:
            return await (await connection.execute(query, parameters)).fetchall()

        return await self._with_connection(run, timeout_s)

    async def _with_connection(self, run: Callable[[_Connection], Awaitable[_T]], timeout_s: float) -> _T:
        async def query() -> _T:
            async with self._pool.connection(timeout=min(timeout_s, _CONNECT_TIMEOUT_S)) as connection:
                with metrics.timed("db.client.operation.duration", {"db.system.name": "postgresql"}):
                    return await run(connection)

        # The pool leaks a connection if a task is cancelled while acquiring or releasing it. So the query runs in its
        # own task, which outlives the timeout. The server's statement_timeout ends long queries.
        task = asyncio.create_task(query())
        self._queries.add(task)
        task.add_done_callback(self._end_query)
        done, _ = await asyncio.wait((task,), timeout=timeout_s)
        if not done:
            raise StoreUnavailableError(f"PostgreSQL did not respond within {timeout_s} s")
        try:
            return task.result()
        except (psycopg.Error, PoolTimeout) as error:
            raise StoreUnavailableError(str(error)) from error

    def _end_query(self, task: "asyncio.Task[Any]") -> None:
        self._queries.discard(task)
        if not task.cancelled():
            # Retrieve the exception, or asyncio would log it as unhandled when the caller has already timed out.
            task.exception()


def _parameters(book: CatalogueBook) -> dict[str, Any]:
    return {
        **msgspec.structs.asdict(book),
        "subjects": list(book.subjects),
        "title_words": without_accents(" ".join((book.title, *book.also_called))),
        "author_words": without_accents(book.author),
        "subject_words": without_accents(" ".join(book.subjects)),
        "description_words": without_accents(book.description),
    }
