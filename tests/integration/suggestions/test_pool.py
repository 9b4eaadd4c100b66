"""The pool recovers from every kind of outage of a real PostgreSQL, however long it lasts, and outlasts stuck reads."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import psycopg
import pytest

from suggestions.book_store import BookStore
from suggestions.postgres import Postgres, StoreUnavailableError
from tests.support.postgres import PostgresServer, running_postgres
from tests.support.waiting import eventually_async


@contextlib.asynccontextmanager
async def pool_of(database_url: str) -> AsyncIterator[Postgres]:
    pool = Postgres(database_url, connections_max=2, session="-c statement_timeout=5s")
    await pool.open()
    try:
        yield pool
    finally:
        await pool.close()


async def server_of(pool: Postgres, timeout_s: float = 0.3) -> str | None:
    """Returns the directory of the server that responds, or None if the query fails."""
    with contextlib.suppress(StoreUnavailableError):
        return str((await pool.fetch("SHOW unix_socket_directories", {}, timeout_s))[0][0])
    return None


async def test_the_pool_recovers_after_hundreds_of_failed_queries(postgres: PostgresServer) -> None:
    postgres.stop()
    async with pool_of(postgres.dsn) as pool:
        for _ in range(3):
            assert not any(await asyncio.gather(*(server_of(pool, 0.01) for _ in range(150))))
        # An outage must last: a pool that reconnects in the background may give up only after a while.
        await asyncio.sleep(2.5)
        postgres.start()
        await eventually_async(lambda: server_of(pool), "the pool recovers", 10)


@pytest.mark.parametrize("fault", ["hangs", "becomes read-only"])
async def test_the_pool_moves_to_the_next_host(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.SILENCE_S", 0.3)
    monkeypatch.setattr("utils.storage.postgres.HEAD_START_S", 60)
    with running_postgres() as postgres, running_postgres() as second:
        async with pool_of(f"{postgres.dsn} host={postgres.directory},{second.directory}") as pool:
            assert await server_of(pool, 30) == str(postgres.directory)
            monkeypatch.setattr("utils.storage.postgres.HEAD_START_S", 0.01)
            if fault == "hangs":
                postgres.pause()
            else:
                with psycopg.connect(postgres.dsn, autocommit=True) as connection:
                    connection.execute("ALTER SYSTEM SET default_transaction_read_only = on")
                    connection.execute("SELECT pg_reload_conf()")

            async def has_moved() -> bool:
                return await server_of(pool) == str(second.directory)

            try:
                await eventually_async(has_moved, "the pool uses the second host")
            finally:
                postgres.resume()


async def test_stuck_searches_hold_up_no_other_and_take_at_most_two_spare_connections(
    postgres: PostgresServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.STALL_S", 0.01)
    monkeypatch.setattr("suggestions.queries.SESSION", "-c statement_timeout=60s")
    sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'suggestions'"
    waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
    async with contextlib.AsyncExitStack() as stack:
        store = BookStore(postgres.dsn)
        stack.push_async_callback(store.close)
        lock = stack.enter_context(psycopg.connect(postgres.dsn, autocommit=True))
        lock.execute("SELECT pg_advisory_lock(1)")
        stuck = []

        async def add_stuck_read(expected: int) -> None:
            stuck.append(asyncio.create_task(store.fetch("SELECT pg_advisory_xact_lock_shared(1)", {}, 60)))
            await eventually_async(lambda: postgres.sql(waiting) == [expected], f"{expected} reads are stuck")

        for count in (1, 2, 3):
            await add_stuck_read(count)
            assert await store.fetch("SELECT 1", {}, 10) == [(1,)]
        await add_stuck_read(4)
        with pytest.raises(StoreUnavailableError, match="did not respond"):
            await store.fetch("SELECT 1", {}, 0.2)
        assert postgres.sql(sessions) == [4]

        lock.close()
        await asyncio.gather(*stuck)
        await eventually_async(lambda: postgres.sql(sessions) == [2], "the spare connections are closed")
