"""The shop finds the writable server, and its tables work on a server that somebody else manages."""

import asyncio
import contextlib
import socket
import traceback
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from bookstore.backup import tables
from bookstore.launcher.ports import reserve_ports
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from order_queue.records.archive_store import ArchiveStore
from suggestions.book_store import BookStore
from suggestions.book_writer import BookWriter
from suggestions.postgres import StoreUnavailableError
from tests.support.identities import Identities
from tests.support.postgres import PostgresServer, running_postgres, running_standby
from tests.support.startup import Startup
from utils.catalogue import load_catalogue
from utils.observe import startup
from utils.runtime import portability
from utils.storage.postgres import connect

PASSWORD = "hunter2"


@pytest.fixture(scope="module")
def identities(tmp_path_factory: pytest.TempPathFactory) -> Identities:
    return Identities(tmp_path_factory.mktemp("tls"))


@pytest.fixture(scope="module")
def port() -> int:
    return reserve_ports(1)[0]


@pytest.fixture(scope="module")
def managed(identities: Identities, port: int) -> Iterator[PostgresServer]:
    """A server that requires TLS and a password, with a database `shop` whose owner is no superuser."""
    files = identities.files_of("postgres/postgres=localhost")
    (files / "key.pem").chmod(0o600)
    with running_postgres() as server:
        server.sql(f"CREATE ROLE owner LOGIN PASSWORD '{PASSWORD}'")
        server.sql("CREATE DATABASE shop OWNER owner")
        server.stop()
        (server.directory / "data/pg_hba.conf").write_text("local all all trust\nhostssl all all all scram-sha-256\n")
        server.settings = (
            *("-h", "127.0.0.1", "-p", str(port), "--ssl=on"),
            *(f"--ssl_cert_file={files / 'cert.pem'}", f"--ssl_key_file={files / 'key.pem'}"),
        )
        server.dsn += f" port={port}"
        server.start()
        yield server


@pytest.fixture
def url(managed: PostgresServer, identities: Identities, port: int) -> str:
    authority = identities.directory / "postgres/ca.pem"
    return f"postgresql://owner:{PASSWORD}@localhost:{port}/shop?sslmode=verify-full&sslrootcert={authority}"


async def value(database_url: str, query: str, options: str = "") -> object:
    async with await connect(database_url, "test", options=options) as connection:
        return (await (await connection.execute(query)).fetchall())[0][0]


async def test_a_standby_is_skipped_until_it_is_promoted() -> None:
    where = "SHOW unix_socket_directories"
    with running_postgres() as primary, running_standby(primary) as standby:
        standby_first = f"{primary.dsn} host={standby.directory},{primary.directory} target_session_attrs=any"
        assert await value(standby_first, where) == str(primary.directory)
        primary.kill()
        with pytest.raises(psycopg.OperationalError, match=f"{standby.directory}: .*read-only; {primary.directory}: "):
            await connect(standby_first, "test")
        standby.promote()
        assert await value(standby.both_dsn, where) == str(standby.directory)


async def test_a_silent_first_host_does_not_use_up_the_timeout(url: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        both = url.replace("@", f"@127.0.0.1:{silent.getsockname()[1]},") + "&connect_timeout=3600"
        async with asyncio.timeout(30):
            assert await value(both, "SELECT current_user") == "owner"


async def test_the_options_of_the_url_are_kept(url: str) -> None:
    query = "SELECT current_setting('work_mem') || current_setting('jit')"
    assert await value(f"{url}&options=-c%20work_mem%3D7MB", query, "-c jit=off") == "7MBoff"


@pytest.mark.skipif(not portability.is_linux(), reason="TCP_USER_TIMEOUT is an option of Linux")
async def test_both_ends_of_a_connection_give_up_on_a_silent_peer(url: str) -> None:
    query = "SELECT current_setting('tcp_user_timeout') || ' ' || current_setting('tcp_keepalives_idle')"
    assert await value(url, query) == "5000 2"
    async with await connect(url, "test") as connection:
        with socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as client:
            options = (socket.TCP_USER_TIMEOUT, socket.TCP_KEEPIDLE)
            assert [client.getsockopt(socket.IPPROTO_TCP, option) for option in options] == [5000, 2]


@pytest.mark.parametrize(
    ("password", "cause"),
    [
        ("wrong-{}", "password authentication failed"),
        *((mistyped, "percent-encode") for mistyped in ("a%{}", "a@{}", "a/{}", "1/{}", "a/b?{}", "a {}")),
    ],
)
async def test_an_error_names_its_cause_but_not_the_password(url: str, password: str, cause: str) -> None:
    with pytest.raises(psycopg.OperationalError, match=cause) as raised:
        await connect(url.replace(PASSWORD, password.format(PASSWORD)), "test")
    assert PASSWORD not in "".join(traceback.format_exception(raised.value))


async def test_a_start_waits_quietly_for_an_absent_server_but_not_with_a_wrong_password(
    url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def is_waiting(database_url: str) -> bool:
        with pytest.raises(StoreUnavailableError) as raised:
            await BookWriter(database_url).create_tables()
        return startup.is_waiting("store the books", raised.value)

    Startup(monkeypatch)
    assert await is_waiting(f"postgresql://localhost:{reserve_ports(1)[0]}/shop")
    assert not await is_waiting(url.replace(PASSWORD, "wrong"))


async def test_a_server_with_a_certificate_of_another_authority_is_refused(url: str, tmp_path: Path) -> None:
    other = Identities(tmp_path).files_of("postgres/postgres=localhost") / "ca.pem"
    with pytest.raises(psycopg.OperationalError, match="certificate verify failed"):
        await connect(f"{url}&sslrootcert={other}", "test")


async def test_the_owner_of_a_database_needs_an_administrator_only_for_pgvector(
    managed: PostgresServer, url: str
) -> None:
    writer, store, archive, book = BookWriter(url), BookStore(url), ArchiveStore(url, SHOP_ROWS), load_catalogue()[0]
    async with contextlib.AsyncExitStack() as stack:
        for client in (writer, store, archive):
            stack.push_async_callback(client.close)
        with pytest.raises(StoreUnavailableError, match='permission denied to create extension "vector"'):
            await writer.create_tables()
        await value(f"{managed.dsn} dbname=shop", "SELECT 1; CREATE EXTENSION vector")
        await writer.create_tables()
        await writer.write_books([book])
        await writer.save_vectors({book.book_id: "text"}, [[1.0] * 384])
        await writer.merge_pending_words()
        assert await writer.epoch()
        assert len(await store.nearest_to_vector([1.0] * 384, 1, distance_max=1, timeout_s=30)) == 1
        await archive.prepare_last_backup()
        assert await archive.incarnation()
    async with tables.connect(url) as connection:
        assert not await tables.create(connection)
        await connection.commit()
        covers = (await tables.take_snapshot(connection))["covers"]
        await connection.commit()
        row = b"c0ffee\t\\\\x00\t2030-01-01 00:00:00+00\n"
        assert await tables.load(connection, "covers", covers, [row]) == 1
        dumped = bytearray()
        await tables.dump(connection, "covers", covers, dumped.extend)
        assert dumped.startswith(b"c0ffee\t")


async def test_pgvector_may_be_in_a_schema_of_its_own(managed: PostgresServer, url: str) -> None:
    managed.sql("CREATE DATABASE hosted OWNER owner")
    as_administrator = f"{managed.dsn} dbname=hosted"
    await value(as_administrator, "SELECT 1; CREATE SCHEMA extensions; CREATE EXTENSION vector SCHEMA extensions")
    url = url.replace("/shop?", "/hosted?")
    writer, store, book = BookWriter(url), BookStore(url), load_catalogue()[0]
    async with contextlib.AsyncExitStack() as stack:
        for client in (writer, store):
            stack.push_async_callback(client.close)
        with pytest.raises(StoreUnavailableError, match="USAGE on pgvector's schema"):
            await writer.create_tables()
        await value(as_administrator, "SELECT 1; GRANT USAGE ON SCHEMA extensions TO owner")
        await writer.create_tables()
        await writer.write_books([book])
        await writer.save_vectors({book.book_id: "text"}, [[1.0] * 384])
        assert len(await store.nearest_to_vector([1.0] * 384, 1, distance_max=1, timeout_s=30)) == 1
    assert await value(url, "SELECT schemaname FROM pg_tables WHERE tablename = 'books'") == "public"
