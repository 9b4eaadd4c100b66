"""The order records behind a real PgBouncer in transaction mode."""

import asyncio
import contextlib
import shutil
import subprocess
from collections.abc import Iterator

import psycopg
import pytest
from structlog.testing import capture_logs

from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from order_queue.witnesses.marks_store import MarksStore
from tests.support.needs import needs
from tests.support.order_queue import words
from tests.support.postgres import running_postgres
from tests.support.waiting import eventually
from utils.runtime import portability
from utils.storage.postgres import Connection, connect
from utils.storage.postgres_pool import Pool

pytestmark = [
    pytest.mark.not_in_ci,
    needs("pgbouncer", is_there=bool(shutil.which("pgbouncer")), otherwise="PgBouncer is not installed"),
]

# With one server connection, every client meets the prepared statements of the others.
CONFIG = """
[databases]
postgres = {dsn}
[pgbouncer]
unix_socket_dir = {directory}
listen_port = 6432
auth_type = any
pool_mode = transaction
default_pool_size = 1
ignore_startup_parameters = {ignored}
"""


@contextlib.contextmanager
def pgbouncer(ignored: str) -> Iterator[str]:
    """Yields the connection string."""
    with running_postgres() as server:
        config = server.directory / "pgbouncer.ini"
        config.write_text(CONFIG.format(dsn=server.dsn, directory=server.directory, ignored=ignored))
        log = server.directory / "pgbouncer.log"
        command = (*portability.not_as_root(), "pgbouncer", config)
        with log.open("w") as output, subprocess.Popen(command, stderr=output) as process:
            try:
                eventually(lambda: "process up" in log.read_text(), "PgBouncer is ready")
                yield f"{server.dsn} port=6432"
            finally:
                process.kill()


async def test_a_pooler_that_refuses_the_options_is_named() -> None:
    with pgbouncer(ignored="") as dsn, pytest.raises(psycopg.OperationalError, match=r"PgBouncer.* PostgreSQL itself"):
        await connect(dsn, "test")


async def test_clients_that_share_a_session_work_and_are_warned() -> None:
    with pgbouncer(ignored="options") as dsn, capture_logs() as lines:
        writer, reader = MarksStore(dsn, SHOP_ROWS), MarksStore(dsn, SHOP_ROWS)
        async with contextlib.AsyncExitStack() as stack:
            for store in (writer, reader):
                stack.push_async_callback(store.close)
            await writer.marks(term=1)
            for index in range(20):
                await writer.write_marks("shop", 1, index, index)
                assert (await reader.marks(term=1)).queue_index == index
    assert "a connection pooler" in lines[0]["event"]


async def test_orders_are_committed_durably_in_a_session_that_another_client_has_weakened() -> None:
    machine = words.machine()
    machine.apply(1, encode(words.enqueue(1)))
    machine.apply(2, encode(words.complete(words.approved(1))))
    with pgbouncer(ignored="options") as dsn, psycopg.connect(dsn, autocommit=True) as other:
        async with contextlib.AsyncExitStack() as stack:
            store = ShopRecordStore(dsn)
            stack.push_async_callback(store.close)
            await store.read(words.order_id(1))
            other.execute("ALTER TABLE order_records ADD durability text DEFAULT current_setting('synchronous_commit')")
            other.execute("SET synchronous_commit = off")
            await store.write(machine.first_unrecorded(1))
            assert other.execute("SELECT durability FROM order_records").fetchall() == [("on",)]


async def test_a_flush_that_arrives_after_the_results_does_not_block_other_clients() -> None:
    async def flush(connection: Connection) -> None:
        connection.pgconn.send_flush_request()
        connection.pgconn.flush()

    with pgbouncer(ignored="options") as dsn:
        first, second = (Pool(lambda: connect(dsn, "test"), connections_max=1) for _ in range(2))
        async with contextlib.AsyncExitStack() as stack:
            for pool in (first, second):
                stack.push_async_callback(pool.close)
            await first.run(flush, timeout_s=10)
            assert await second.fetch("SELECT 1", None, timeout_s=10) == [(1,)]


async def test_the_reads_of_clients_that_share_a_session_fail_alone() -> None:
    with pgbouncer(ignored="options") as dsn:
        pools = [Pool(lambda: connect(dsn, "test"), connections_max=2) for _ in range(2)]
        async with contextlib.AsyncExitStack() as stack:
            for pool in pools:
                stack.push_async_callback(pool.close)
            # PgBouncer forwards a long read in several parts.
            query = "SELECT 60 / %s, length(%s)"
            reads = (pool.fetch(query, [number % 4, "x" * 50_000], 30) for pool in pools for number in range(12))
            found = await asyncio.gather(*reads, return_exceptions=True)
            assert all(isinstance(error, psycopg.errors.DivisionByZero) for error in found[::4])
            del found[::4]
            assert found == [[(60, 50_000)], [(30, 50_000)], [(20, 50_000)]] * 6


async def test_a_read_returns_while_a_later_one_of_its_pipeline_still_runs() -> None:
    with pgbouncer(ignored="options") as dsn:
        pool = Pool(lambda: connect(dsn, "test"), connections_max=1)
        first, endless = (
            asyncio.create_task(pool.fetch(query, None, 30)) for query in ("SELECT 1", "SELECT pg_sleep(99)")
        )
        assert await first == [(1,)]
        await pool.close()
        with pytest.raises(psycopg.OperationalError, match="the pool was closed"):
            await endless
