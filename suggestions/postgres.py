"""A PostgreSQL connection pool whose queries always return or fail within their timeout."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Any, Final, TypeVar

import psycopg
from psycopg.rows import TupleRow
from psycopg_pool import AsyncConnectionPool, PoolTimeout

from utils.observe import metrics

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
}
_CLOSE_TIMEOUT_S: Final = 1.0

_T = TypeVar("_T")
Connection = psycopg.AsyncConnection[TupleRow]

# Silence the connection pool, which would log every connection attempt. The indexer already logs each outage once.
logging.getLogger("psycopg.pool").setLevel(logging.CRITICAL)


class StoreUnavailableError(Exception):
    """A PostgreSQL query timed out or failed."""


class Postgres:
    """A small connection pool for a single event loop. Every query can raise StoreUnavailableError."""

    def __init__(self, database_url: str, *, connections_max: int, session: str) -> None:
        """`session` holds the server options of each connection, and must set a statement_timeout."""
        self._pool: AsyncConnectionPool[Connection] = AsyncConnectionPool(
            database_url,
            kwargs={**_SETTINGS, "options": session},
            min_size=1,
            max_size=connections_max,
            # When this many callers are waiting for a connection, further ones fail immediately.
            max_waiting=100,
            # The pool reconnects with exponential backoff, and starts over after this timeout. A short timeout keeps
            # the backoff small, so the pool reconnects soon after PostgreSQL recovers.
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

    async def fetch(self, query: str, parameters: dict[str, Any], timeout_s: float) -> list[TupleRow]:
        async def run(connection: Connection) -> list[TupleRow]:
            return await (await connection.execute(query, parameters)).fetchall()

        return await self.run(run, timeout_s)

    async def run(self, work: Callable[[Connection], Awaitable[_T]], timeout_s: float) -> _T:
        async def query() -> _T:
            async with self._pool.connection(timeout=min(timeout_s, _CONNECT_TIMEOUT_S)) as connection:
                with metrics.timed("db.client.operation.duration", {"db.system.name": "postgresql"}):
                    return await work(connection)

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
