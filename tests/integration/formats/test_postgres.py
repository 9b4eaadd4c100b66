"""Schema migrations in a real PostgreSQL: each step runs once, and an older program leaves a newer schema alone."""

import asyncio
import json
from typing import Any

import psycopg
import pytest

from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from order_queue.records import record_schema
from order_queue.witnesses.marks_store import MarksStore
from suggestions import book_writer
from suggestions.book_writer import BookWriter
from suggestions.postgres import StoreUnavailableError
from tests.support.formats.written import GOLDEN, STEPS, completed_orders, written_rows
from tests.support.postgres import PostgresServer
from utils.storage.schema import migrate

# The golden rows, by schema version.
ROWS = {int(path.stem.rpartition("-")[2]): json.loads(path.read_text()) for path in GOLDEN.glob("order_records-*.json")}


def versions(postgres: PostgresServer) -> list[Any]:
    with psycopg.connect(postgres.dsn) as connection:
        return connection.execute("SELECT component, version FROM schema_versions ORDER BY 1, 2").fetchall()


async def test_rows_are_written_as_the_golden_file_has_them(postgres: PostgresServer) -> None:
    for name, data in (await written_rows(postgres.dsn)).items():
        assert (GOLDEN / name).read_bytes() == data, f"{name} has other rows than before: they need the next version"


@pytest.mark.parametrize(("version", "rows"), ROWS.items())
@pytest.mark.parametrize("is_recorded", [False, True], ids=["before versions were recorded", "with its version"])
async def test_rows_of_every_version_are_read(
    postgres: PostgresServer, version: int, rows: list[Any], is_recorded: bool
) -> None:
    connection = await psycopg.AsyncConnection.connect(postgres.dsn, autocommit=True)
    if is_recorded:
        steps = [(GOLDEN / f"order_records-{number}.sql").read_bytes() for number in range(1, version + 1)]
        await migrate(connection, record_schema.COMPONENT, steps)
    else:
        await connection.execute((GOLDEN / "order_records-1.sql").read_bytes())
    for row in rows:
        insert = "INSERT INTO order_records SELECT * FROM jsonb_populate_record(NULL::order_records, %s)"
        await connection.execute(insert, (json.dumps({**row, "recorded_at": "2026-01-01T00:00:00Z"}),))
    await connection.close()
    store = ShopRecordStore(postgres.dsn)
    records = completed_orders()
    assert [await store.read(record.order_id) for record in records] == records
    await store.close()
    assert versions(postgres) == [("order_records", number) for number in range(1, len(record_schema.STEPS) + 1)]


async def test_concurrent_connections_run_each_migration_step_once(postgres: PostgresServer) -> None:
    async def connect_and_migrate() -> None:
        connection = await psycopg.AsyncConnection.connect(postgres.dsn, autocommit=True)
        async with connection:
            await migrate(connection, "steps", (b"CREATE TABLE t (n int)", b"INSERT INTO t VALUES (1)"))

    await asyncio.gather(*(connect_and_migrate() for _ in range(8)))
    with psycopg.connect(postgres.dsn) as connection:
        assert connection.execute("SELECT n FROM t").fetchall() == [(1,)]
    assert versions(postgres) == [("steps", 1), ("steps", 2)]


async def test_nodes_that_start_together_cause_no_error_in_the_servers_log(postgres: PostgresServer) -> None:
    log = postgres.directory / "postgres.log"
    earlier = log.read_text()
    stores = [MarksStore(postgres.dsn, SHOP_ROWS) for _ in range(8)]
    try:
        # Connect first, so that the stores then create the table of the marks at the same time.
        await asyncio.gather(*(store.incarnation() for store in stores))
        await asyncio.gather(*(store.marks(term=1) for store in stores))
    finally:
        await asyncio.gather(*(store.close() for store in stores))
    assert "ERROR" not in log.read_text().removeprefix(earlier)


@pytest.mark.parametrize("removal", ["REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC", "DROP EXTENSION plpgsql"])
async def test_a_role_without_plpgsql_can_migrate(postgres: PostgresServer, removal: str) -> None:
    postgres.sql(f"CREATE ROLE plain LOGIN; CREATE SCHEMA AUTHORIZATION plain; {removal}")
    try:
        async with await psycopg.AsyncConnection.connect(postgres.dsn, user="plain", autocommit=True) as connection:
            for _ in range(2):
                await migrate(connection, "steps", (b"CREATE TABLE t (n int)",))
        assert postgres.sql("SELECT version FROM plain.schema_versions") == [1]
    finally:
        postgres.sql("DROP OWNED BY plain; DROP ROLE plain")
        postgres.sql("CREATE EXTENSION IF NOT EXISTS plpgsql; GRANT USAGE ON LANGUAGE plpgsql TO PUBLIC")


async def test_a_step_that_fails_leaves_the_version_before_it(postgres: PostgresServer) -> None:
    async with await psycopg.AsyncConnection.connect(postgres.dsn, autocommit=True) as connection:
        await migrate(connection, "steps", (b"CREATE TABLE t (n int)",))
        with pytest.raises(psycopg.errors.UndefinedTable):
            await migrate(connection, "steps", (b"", b"INSERT INTO t VALUES (1)", b"INSERT INTO nowhere VALUES (1)"))
        assert await (await connection.execute("SELECT n FROM t")).fetchall() == []
    assert versions(postgres) == [("steps", 1)]


async def test_tables_of_a_later_version_are_left_alone(postgres: PostgresServer) -> None:
    with psycopg.connect(postgres.dsn) as connection:
        for name, steps in STEPS.items():
            connection.execute("CREATE TABLE IF NOT EXISTS schema_versions (component text, version int)")
            connection.execute("INSERT INTO schema_versions VALUES (%s, %s)", (name, len(steps) + 1))
    records = ShopRecordStore(postgres.dsn)
    later = len(record_schema.STEPS) + 1
    with pytest.raises(psycopg.NotSupportedError, match=f"schema_versions .* order_records of format {later} cannot"):
        await records.write(completed_orders())
    await records.close()
    books = BookWriter(postgres.dsn)
    await books.open()
    later = len(book_writer.STEPS) + 1
    with pytest.raises(StoreUnavailableError, match=f"{book_writer.COMPONENT} of format {later} cannot be read"):
        await books.create_tables()
    await books.close()
    with psycopg.connect(postgres.dsn) as connection:
        found = connection.execute("SELECT to_regclass('order_records'), to_regclass('books')").fetchone()
    assert found == (None, None)
