"""Callers that share a pool's connection do not harm each other."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from functools import partial

import psycopg
import pytest

from tests.support.postgres import PostgresServer
from utils.storage.postgres import Connection, connect
from utils.storage.postgres_pool import Pool

TIMEOUT_S = 30
SESSION = "SELECT pg_backend_pid()"


@pytest.fixture
async def pool(postgres: PostgresServer) -> AsyncIterator[Pool]:
    opened = Pool(partial(connect, postgres.dsn, "test"), connections_max=1)
    yield opened
    await opened.close()


async def test_callers_that_give_up_leave_the_connection_open_and_no_work_waiting(
    postgres: PostgresServer, pool: Pool
) -> None:
    session = await pool.fetch(SESSION, None, TIMEOUT_S)
    postgres.pause()
    try:
        running = asyncio.create_task(pool.fetch(SESSION, None, TIMEOUT_S))
        await asyncio.sleep(0)
        with pytest.raises(TimeoutError, match="PostgreSQL did not respond"):
            await pool.run(lambda connection: connection.execute("CREATE TABLE late ()"), 0.05)
        running.cancel()
        await asyncio.wait([running])
    finally:
        postgres.resume()
    assert await pool.fetch(SESSION, None, TIMEOUT_S) == session
    assert postgres.sql("SELECT to_regclass('late')") == [None]


@pytest.mark.parametrize(
    ("query", "value", "error"),
    [("SELECT %s FROM absent", "", psycopg.errors.UndefinedTable), ("SELECT %s", "\0", psycopg.DataError)],
    ids=["refused by the server", "refused by the driver"],
)
async def test_an_invalid_read_fails_no_other_read(pool: Pool, query: str, value: str, error: type[Exception]) -> None:
    first, invalid, last = await asyncio.gather(
        pool.fetch("SELECT 'first'", None, TIMEOUT_S),
        pool.fetch(query, [value], TIMEOUT_S),
        pool.fetch("SELECT 'last'", None, TIMEOUT_S),
        return_exceptions=True,
    )
    assert (first, last) == ([("first",)], [("last",)])
    assert isinstance(invalid, error)


async def test_a_read_that_failed_while_it_was_prepared_works_later(postgres: PostgresServer, pool: Pool) -> None:
    postgres.sql("CREATE TABLE notes ()")
    await pool.fetch("SELECT 1 FROM notes", None, TIMEOUT_S)
    postgres.sql("DROP TABLE notes")
    with pytest.raises(psycopg.errors.UndefinedTable):
        await pool.fetch("SELECT 1 FROM notes", None, TIMEOUT_S, prepare=True)
    postgres.sql("CREATE TABLE notes ()")
    assert await pool.fetch("SELECT 1 FROM notes", None, TIMEOUT_S) == []


@pytest.mark.parametrize("error", [None, psycopg.OperationalError("gone")], ids=["lost", "replaced"])
async def test_a_cancellation_that_the_driver_hides_still_ends_the_work(pool: Pool, error: Exception | None) -> None:
    has_begun = asyncio.Event()

    async def work(_: Connection) -> None:
        has_begun.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        if error is not None:
            raise error

    call = asyncio.create_task(pool.run(work, TIMEOUT_S))
    await has_begun.wait()
    await pool.close()
    with pytest.raises(psycopg.OperationalError, match="the pool was closed"):
        await call
    assert await pool.fetch("SELECT 1", None, TIMEOUT_S) == [(1,)]
