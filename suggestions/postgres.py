"""The base of the service's stores, whose queries always return or fail within their timeout."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, TypeVar

import psycopg
from pgvector.psycopg import register_vector_async
from psycopg.rows import TupleRow

from utils.storage.postgres import Connection, ServerDownError, connect
from utils.storage.postgres_pool import Pool

# When this many queries are in progress or waiting for a connection, further ones fail immediately.
QUERIES_MAX: Final = 100

_T = TypeVar("_T")


class StoreUnavailableError(Exception):
    """A PostgreSQL query timed out or failed."""

    @property
    def is_outage(self) -> bool:
        return isinstance(self.__cause__, ServerDownError | TimeoutError)


class TableMissingError(StoreUnavailableError):
    """A query named a table that does not exist."""


async def execute_with_vectors(
    connection: Connection, statement: str, parameters: dict[str, Any]
) -> psycopg.AsyncCursor[TupleRow]:
    """Runs a statement that is given `pgvector.Vector`s. A connection's first one takes 13 round trips."""
    # The adapter needs the type's OID, and a connection may be older than the migration that creates the type.
    if connection.adapters.types.get("vector") is None:
        await register_vector_async(connection)
    return await connection.execute(statement, parameters)


class Postgres:
    """The stores' base class: a connection pool for one event loop. A query can raise StoreUnavailableError."""

    def __init__(
        self,
        database_url: str,
        *,
        connections_max: int,
        spares_max: int = 0,
        session: str,
        set_up: Callable[[Connection], Awaitable[None]] | None = None,
    ) -> None:
        """`session` holds the server options of each connection, and must set a statement_timeout."""
        open_connection = partial(connect, database_url, "suggestions", options=session)
        self._pool = Pool(open_connection, connections_max=connections_max, spares_max=spares_max, set_up=set_up)
        # Is told of each failed statement.
        self.on_error: Callable[[Exception], None] = lambda _: None

    async def open(self) -> None:
        """Connects in the background, so that the next query need not."""
        self._pool.open()

    async def close(self) -> None:
        await self._pool.close()

    async def fetch(
        self, query: str, parameters: dict[str, Any], timeout_s: float, *, binary: bool = False
    ) -> list[TupleRow]:
        """The query must only read."""
        with self._store_errors():
            return await self._pool.fetch(query, parameters, timeout_s, binary=binary)

    async def run(self, work: Callable[[Connection], Awaitable[_T]], timeout_s: float) -> _T:
        with self._store_errors():
            return await self._pool.run(work, timeout_s)

    @contextmanager
    def _store_errors(self) -> Iterator[None]:
        if self._pool.calls >= QUERIES_MAX:
            raise StoreUnavailableError(f"{QUERIES_MAX} queries are waiting for PostgreSQL")
        try:
            yield
        except psycopg.errors.UndefinedTable as error:
            raise TableMissingError(str(error)) from error
        except (psycopg.Error, TimeoutError) as error:
            self.on_error(error)
            raise StoreUnavailableError(str(error)) from error
