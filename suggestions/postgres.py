"""A PostgreSQL connection pool whose queries always return or fail within their timeout.

The pool keeps no state about an outage, so the length of one does not matter: a query that finds no idle connection
opens one. psycopg_pool is not used, because callers that have timed out stay in its queue until it stops reconnecting.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Final, TypeVar

import psycopg
from pgvector.psycopg import register_vector_async
from psycopg.rows import TupleRow

from utils.observe import metrics
from utils.storage.postgres import SILENCE_S, Connection, connect
from utils.tasks import Tasks

# When this many queries are in progress or waiting for a connection, further ones fail immediately.
QUERIES_MAX: Final = 100

_T = TypeVar("_T")


class StoreUnavailableError(Exception):
    """A PostgreSQL query timed out or failed."""


class TableMissingError(StoreUnavailableError):
    """A query named a table that does not exist."""


async def execute_with_vectors(
    connection: Connection, statement: str, parameters: dict[str, Any]
) -> psycopg.AsyncCursor[TupleRow]:
    """Runs a statement whose parameters include `pgvector.Vector`s."""
    # The adapter needs the type's OID, and a connection may be older than the migration that creates the type.
    if connection.adapters.types.get("vector") is None:
        await register_vector_async(connection)
    return await connection.execute(statement, parameters)


class Postgres:
    """The stores' base class: a connection pool for one event loop. A query can raise StoreUnavailableError."""

    def __init__(self, database_url: str, *, connections_max: int, session: str) -> None:
        """`session` holds the server options of each connection, and must set a statement_timeout."""
        self._database_url = database_url
        self._session = session
        self._slots = asyncio.Semaphore(connections_max)
        self._idle: list[Connection] = []
        # The server of the newest connection. After a failover, older connections may still reach the old primary.
        self._server = ""
        self._queries = Tasks()

    async def open(self) -> None:
        """Connects in the background, so that the first query need not."""
        self._queries.start(self._outcome(lambda connection: connection.execute("SELECT 1"), SILENCE_S))

    async def close(self) -> None:
        await self._queries.close()
        await self._close_idle()

    async def fetch(self, query: str, parameters: dict[str, Any], timeout_s: float) -> list[TupleRow]:
        async def run(connection: Connection) -> list[TupleRow]:
            return await (await connection.execute(query, parameters)).fetchall()

        return await self.run(run, timeout_s)

    async def run(self, work: Callable[[Connection], Awaitable[_T]], timeout_s: float) -> _T:
        if len(self._queries) >= QUERIES_MAX:
            raise StoreUnavailableError(f"{QUERIES_MAX} queries are waiting for PostgreSQL")
        # The task outlives its caller's timeout. Otherwise a connection that takes longer to open than a query may take
        # would never open, and every slow query would cost a connection.
        task = self._queries.start(self._outcome(work, timeout_s))
        done, _ = await asyncio.wait((task,), timeout=timeout_s)
        outcome = task.result() if done and not task.cancelled() else TimeoutError()
        if isinstance(outcome, TimeoutError):
            raise StoreUnavailableError(f"PostgreSQL did not respond within {timeout_s} s")
        if isinstance(outcome, psycopg.errors.UndefinedTable):
            raise TableMissingError(str(outcome)) from outcome
        if isinstance(outcome, psycopg.Error):
            raise StoreUnavailableError(str(outcome)) from outcome
        return outcome

    async def _outcome(
        self, work: Callable[[Connection], Awaitable[_T]], timeout_s: float
    ) -> _T | psycopg.Error | TimeoutError:
        """Returns an expected error instead of raising it, because nobody may be waiting for it any more."""
        try:
            return await self._query(work, timeout_s)
        except (psycopg.Error, TimeoutError) as error:
            return error

    async def _query(self, work: Callable[[Connection], Awaitable[_T]], timeout_s: float) -> _T:
        async with asyncio.timeout(timeout_s):
            await self._slots.acquire()
        try:
            connection = self._idle.pop() if self._idle else await self._connect()
            try:
                async with asyncio.timeout(max(timeout_s, SILENCE_S)):
                    with metrics.timed("db.client.operation.duration", {"db.system.name": "postgresql"}):
                        result = await work(connection)
                connection.require_writable()
            except BaseException as error:
                # After an error in the statement itself, the connection is as good as before.
                await self._release(connection, is_healthy=isinstance(error, psycopg.ProgrammingError))
                raise
            await self._release(connection, is_healthy=True)
            return result
        finally:
            self._slots.release()

    async def _connect(self) -> Connection:
        connection = await connect(self._database_url, "suggestions", options=self._session)
        if connection.server != self._server:
            self._server = connection.server
            await self._close_idle()
        return connection

    async def _release(self, connection: Connection, *, is_healthy: bool) -> None:
        if is_healthy and connection.server == self._server:
            self._idle.append(connection)
            return
        await connection.close()
        if connection.server == self._server:
            # The idle connections have probably failed in the same way, and each would fail another query.
            await self._close_idle()

    async def _close_idle(self) -> None:
        while self._idle:
            await self._idle.pop().close()
