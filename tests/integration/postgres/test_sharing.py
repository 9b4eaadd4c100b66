"""Callers that share a pool's connection do not harm each other."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator
from functools import partial
from typing import Any

import psycopg
import pytest

from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from utils.storage.postgres import Connection, connect
from utils.storage.postgres_pool import Pool

TIMEOUT_S = 30
SESSION = "SELECT pg_backend_pid()"
# This read lasts for as long as the fixture `lock` stays open.
BLOCKED = "SELECT 'unblocked' FROM pg_advisory_xact_lock_shared(1)"


@pytest.fixture
async def pool(postgres: PostgresServer) -> AsyncIterator[Pool]:
    opened = Pool(partial(connect, postgres.dsn, "test"), connections_max=1)
    yield opened
    await opened.close()


@pytest.fixture
async def pool_of_two(postgres: PostgresServer) -> AsyncIterator[Pool]:
    """Both connections are open and idle."""
    opened = Pool(partial(connect, postgres.dsn, "test"), connections_max=2)
    both = asyncio.Barrier(2)
    await asyncio.gather(*(opened.run(lambda _: both.wait(), TIMEOUT_S) for _ in range(2)))
    yield opened
    await opened.close()


@pytest.fixture
async def lock(postgres: PostgresServer) -> AsyncIterator[Connection]:
    async with await connect(postgres.dsn, "test") as connection:
        await connection.execute("SELECT pg_advisory_lock(1)")
        yield connection


def start(pool: Pool, *queries: str) -> list[asyncio.Task[list[Any]]]:
    """The reads form one burst, in this order."""
    return [asyncio.create_task(pool.fetch(query, None, TIMEOUT_S)) for query in queries]


async def test_a_read_returns_while_a_later_one_of_its_pipeline_still_runs(pool: Pool, lock: Connection) -> None:
    first, blocked = start(pool, "SELECT 'first'", BLOCKED)
    assert await first == [("first",)]
    assert not blocked.done()
    await lock.close()
    assert await blocked == [("unblocked",)]


async def test_the_idle_connections_share_a_burst(pool_of_two: Pool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.STALL_S", TIMEOUT_S)
    sessions = Counter(session for ((session,),) in await asyncio.gather(*start(pool_of_two, *[SESSION] * 8)))
    assert list(sessions.values()) == [4, 4]


async def test_reads_overtake_a_slow_one_on_another_connection(pool_of_two: Pool, lock: Connection) -> None:
    blocked, *others = start(pool_of_two, BLOCKED, *(f"SELECT {number}" for number in range(7)))
    assert await asyncio.gather(*others) == [[(number,)] for number in range(7)]
    assert not blocked.done()
    await lock.close()
    assert await blocked == [("unblocked",)]


async def test_no_read_is_sent_twice_while_other_calls_wait_for_a_connection(
    postgres: PostgresServer, pool_of_two: Pool, lock: Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.STALL_S", 0.01)
    postgres.sql("CREATE SEQUENCE runs")
    slow = asyncio.create_task(pool_of_two.run(lambda other: other.execute("SELECT pg_sleep(0.1)"), TIMEOUT_S))
    blocked, behind = start(pool_of_two, BLOCKED, "SELECT nextval('runs')")
    waiting = asyncio.create_task(pool_of_two.run(lambda other: other.execute("SELECT nextval('runs')"), TIMEOUT_S))
    assert await behind == [(2,)]
    await lock.close()
    await asyncio.gather(slow, blocked, waiting)


async def pool_with_one_login(postgres: PostgresServer, **limits: int) -> tuple[Pool, asyncio.Semaphore]:
    """The semaphore counts the further connections, which are all refused."""
    only = [await connect(postgres.dsn, "test")]
    refusals = asyncio.Semaphore(0)

    async def connect_once() -> Connection:
        if only:
            return only.pop()
        refusals.release()
        raise psycopg.OperationalError("too many clients")

    return Pool(connect_once, **limits), refusals


async def test_a_refused_spare_connection_fails_no_read(postgres: PostgresServer, lock: Connection) -> None:
    pool, refusals = await pool_with_one_login(postgres, connections_max=1, spares_max=1)
    (blocked,) = start(pool, BLOCKED)
    await refusals.acquire()
    (later,) = start(pool, "SELECT 'later'")
    await refusals.acquire()
    await lock.close()
    assert await asyncio.gather(blocked, later) == [[("unblocked",)], [("later",)]]
    await pool.close()


async def test_reads_outlast_a_slow_one_if_no_other_connection_opens(
    postgres: PostgresServer, lock: Connection
) -> None:
    pool, refusals = await pool_with_one_login(postgres, connections_max=2)
    blocked, behind = start(pool, BLOCKED, "SELECT 'behind'")
    # The burst itself asks for a second connection. The next attempt is for the read that waits behind the slow one.
    for _ in range(2):
        await refusals.acquire()
    await lock.close()
    assert await asyncio.gather(blocked, behind) == [[("unblocked",)], [("behind",)]]
    await pool.close()


@pytest.mark.parametrize("stop", ["pg_cancel_backend", "pg_terminate_backend"])
async def test_a_read_that_the_server_stops_fails_no_other_read(
    postgres: PostgresServer, pool: Pool, lock: Connection, stop: str
) -> None:
    """A statement_timeout cancels a read in the same way."""
    first, blocked, last = start(pool, "SELECT 'first'", BLOCKED, "SELECT 'last'")

    async def is_stopped() -> bool:
        return bool(postgres.sql(f"SELECT {stop}(pid) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"))

    await eventually_async(is_stopped, "the read waits for the lock")
    with pytest.raises(psycopg.OperationalError):
        await blocked
    assert (await first, await last) == ([("first",)], [("last",)])


async def test_a_read_that_times_out_fails_no_other_read(
    pool: Pool, lock: Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.SILENCE_S", 0)
    await pool.fetch("SELECT 1", None, TIMEOUT_S)
    blocked, behind = await asyncio.gather(
        pool.fetch(BLOCKED, None, 0.05), pool.fetch("SELECT 'behind'", None, TIMEOUT_S), return_exceptions=True
    )
    assert isinstance(blocked, TimeoutError)
    assert behind == [("behind",)]


async def test_a_pipeline_of_slow_reads_ends_when_its_callers_have_timed_out(
    postgres: PostgresServer, pool: Pool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.SILENCE_S", 0)
    postgres.sql("CREATE SEQUENCE started")
    await pool.fetch("SELECT 1", None, TIMEOUT_S)
    slow = (pool.fetch("SELECT nextval('started'), pg_sleep(0.1)", None, 0.2) for _ in range(100))
    await asyncio.gather(*slow, return_exceptions=True)
    ((started,),) = await pool.fetch("SELECT last_value FROM started", None, TIMEOUT_S)
    assert started < 100


async def test_stuck_reads_free_their_connections_and_the_server_when_their_callers_have_gone(
    postgres: PostgresServer, pool_of_two: Pool, lock: Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.SILENCE_S", 10 * TIMEOUT_S)

    async def is_waiting(reads: int) -> bool:
        return postgres.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted") == [reads]

    # Each connection gets two reads, and the server starts the second when the first is cancelled.
    stuck = start(pool_of_two, *[BLOCKED] * 4)
    await eventually_async(partial(is_waiting, 2), "both connections are stuck")
    quick = start(pool_of_two, *["SELECT 1"] * 12)
    for read in stuck:
        read.cancel()
    assert await asyncio.gather(*quick) == [[(1,)]] * 12
    await eventually_async(partial(is_waiting, 0), "the server has stopped every read", TIMEOUT_S)


async def test_a_cancelled_read_fails_no_other_read(
    pool: Pool, lock: Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.STALL_S", TIMEOUT_S)
    first, blocked, last = start(pool, SESSION, BLOCKED, SESSION)
    session = await first
    blocked.cancel()
    await asyncio.wait([blocked])
    await lock.close()
    assert await last == session


async def test_a_pipeline_may_exceed_the_buffers_in_both_directions(pool: Pool) -> None:
    values = [bytes([number]) * 1_000_000 for number in range(8)]
    found = await asyncio.gather(*(pool.fetch("SELECT %s", [value], TIMEOUT_S, binary=True) for value in values))
    assert found == [[(value,)] for value in values]


async def test_a_read_is_prepared_once_and_again_after_other_work_deallocates_it(pool: Pool) -> None:
    prepared = "SELECT count(*) FROM pg_prepared_statements"
    for _ in range(2):
        await asyncio.gather(*start(pool, prepared, prepared))
        assert await pool.fetch(prepared, None, TIMEOUT_S) == [(1,)]
        await pool.run(lambda connection: connection.execute("DEALLOCATE ALL"), TIMEOUT_S)


async def test_callers_that_give_up_leave_the_connection_open_and_no_work_waiting(
    postgres: PostgresServer, pool: Pool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.storage.postgres_pool.STALL_S", TIMEOUT_S)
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
