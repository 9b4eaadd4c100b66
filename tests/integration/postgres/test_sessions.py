"""The shop works whatever a server's defaults are, and refuses an encoding that cannot hold its text."""

import contextlib
from collections.abc import Callable, Iterator

import psycopg
import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.backup import tables
from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord
from tests.support.order_queue import words
from tests.support.postgres import PostgresServer, running_postgres
from tests.support.waiting import eventually
from utils.storage.postgres import connect

UNUSUAL = {
    "DateStyle": "German",
    "IntervalStyle": "iso_8601",
    "TimeZone": "Pacific/Chatham",
    "array_nulls": "off",
    "bytea_output": "escape",
    "client_encoding": "LATIN2",
    "default_transaction_isolation": "serializable",
    "extra_float_digits": "-15",
    "gin_fuzzy_search_limit": "1",
    "standard_conforming_strings": "off",
    "synchronous_commit": "off",
}
# Takes an encoding, and returns the connection string of a new database.
NewDatabase = Callable[[str], str]


@pytest.fixture
def new_database(postgres: PostgresServer) -> Iterator[NewDatabase]:
    def create(encoding: str) -> str:
        postgres.sql(f"CREATE DATABASE shop TEMPLATE template0 ENCODING '{encoding}'")
        return f"{postgres.dsn} dbname=shop"

    yield create
    postgres.sql("DROP DATABASE shop WITH (FORCE)")


def shipped_by(operator: str) -> ShopRecord:
    machine = words.machine()
    machine.apply(1, encode(words.enqueue(1)))
    machine.apply(2, encode(words.complete(words.approved(1))))
    (record,) = machine.first_unrecorded(1)
    return replace(record, sent=SentMark(operator, "post", 1_000, 2))


async def stored(dsn: str, record: ShopRecord) -> ShopRecord | None:
    async with contextlib.AsyncExitStack() as stack:
        store = ShopRecordStore(dsn)
        stack.push_async_callback(store.close)
        await store.write([record])
        return await store.read(record.order_id)


async def settings(dsn: str, *names: str) -> list[str]:
    async with await connect(dsn, "test") as connection:
        cursor = await connection.execute("SELECT current_setting(name) FROM unnest(%s::text[]) AS name", [list(names)])
        return [value for (value,) in await cursor.fetchall()]


async def test_no_default_of_the_database_the_url_or_the_environment_reaches_a_session(
    postgres: PostgresServer, new_database: NewDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    dsn = new_database("UTF8")
    usual = await settings(dsn, *UNUSUAL)
    for name, value in UNUSUAL.items():
        postgres.sql(f"ALTER DATABASE shop SET {name} = '{value}'")
    record = shipped_by("anna")
    assert await stored(dsn, record) == record
    options = " ".join(f"-c {name}={value}" for name, value in UNUSUAL.items())
    monkeypatch.setenv("PGDATESTYLE", "SQL, DMY")
    assert await settings(f"{dsn} options='{options}'", *UNUSUAL) == usual


async def test_stronger_durability_is_kept(postgres: PostgresServer) -> None:
    dsn = f"{postgres.dsn} options='-c synchronous_commit=remote_apply'"
    assert await settings(dsn, "synchronous_commit") == ["remote_apply"]


def reload_with(server: PostgresServer, synchronous_commit: str) -> None:
    server.sql(f"ALTER SYSTEM SET synchronous_commit = {synchronous_commit}")
    server.sql("SELECT pg_reload_conf()")
    eventually(lambda: server.sql("SHOW synchronous_commit") == [synchronous_commit], "the server has reloaded")


async def test_no_reload_weakens_the_durability_of_an_open_session() -> None:
    with running_postgres() as server:
        for default, expected in (("on", "on"), ("local", "on"), ("remote_apply", "remote_apply")):
            reload_with(server, default)
            async with await connect(server.dsn, "test") as connection:
                reload_with(server, "off")
                cursor = await connection.execute("SHOW synchronous_commit")
                assert await cursor.fetchall() == [(expected,)]


async def test_a_write_of_orders_follows_a_reload_only_to_stronger_durability() -> None:
    record = shipped_by("anna")
    with running_postgres() as server:
        async with contextlib.AsyncExitStack() as stack:
            store = ShopRecordStore(server.dsn)
            stack.push_async_callback(store.close)
            await store.read(record.order_id)
            server.sql("ALTER TABLE order_records ADD durability text DEFAULT current_setting('synchronous_commit')")
            for default, expected in (("remote_apply", "remote_apply"), ("off", "on")):
                reload_with(server, default)
                await store.write([record])
                assert server.sql("DELETE FROM order_records RETURNING durability") == [expected]


async def test_no_time_limit_of_the_server_ends_a_backup(postgres: PostgresServer, new_database: NewDatabase) -> None:
    dsn = new_database("UTF8")
    limits = postgres.sql(
        "SELECT name FROM pg_settings WHERE name ~ '^(statement|lock|transaction|idle.*session)_timeout$'"
    )
    for name in limits:
        postgres.sql(f"ALTER DATABASE shop SET {name} = '1min'")
    async with tables.connect(dsn) as connection:
        cursor = await connection.execute("SELECT DISTINCT setting FROM pg_settings WHERE name = ANY (%s)", [limits])
        assert await cursor.fetchall() == [("0",)]


async def test_a_new_shop_refuses_an_encoding_that_lacks_characters(new_database: NewDatabase) -> None:
    with pytest.raises(psycopg.OperationalError, match=r"encoding is LATIN1.* ENCODING 'UTF8'") as raised:
        await connect(new_database("LATIN1"), "test")
    assert not getattr(raised.value, "is_outage", False)


async def test_a_shop_that_has_such_a_database_already_is_warned_and_keeps_it(new_database: NewDatabase) -> None:
    dsn = new_database("LATIN1")
    async with await psycopg.AsyncConnection.connect(dsn) as earlier_release:
        await tables.create(earlier_release)
    record = shipped_by("Zoë")
    with capture_logs() as lines:
        assert await stored(dsn, record) == record
    assert "encoding is LATIN1" in lines[0]["event"]


async def test_a_database_without_an_encoding_stores_any_text(new_database: NewDatabase) -> None:
    record = shipped_by("“Łucja” 📚")
    with capture_logs() as lines:
        assert await stored(new_database("SQL_ASCII"), record) == record
    assert lines == []
