"""Concurrent backups take turns, because each service keeps only one capture."""

import asyncio
import contextlib
import io
from pathlib import Path
from unittest import mock

import pytest

from bookstore.backup import archive, contents, create, tables, turn
from tests.support.payment.local_payment import Stub
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from utils.cluster.backup_service import BackupServicer, Capture
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.pb import backup_pb2 as pb
from utils.rpc.dispatch import CallContext
from utils.storage.postgres import Connection

SERVICES = (ORDER_QUEUE, ORDER_EXECUTOR, DB_NODE)


class SlowService(BackupServicer):
    def __init__(self) -> None:
        super().__init__(mock.AsyncMock(return_value=Capture(lambda: io.BytesIO(b"state"), index=1)))

    async def ReadCapture(self, request: pb.ReadCaptureRequest, context: CallContext) -> pb.ReadCaptureResponse:
        await asyncio.sleep(0.02)
        return await super().ReadCapture(request, context)

    async def ResumeWork(self, request: pb.ResumeWorkRequest, context: CallContext) -> pb.ResumeWorkResponse:
        return pb.ResumeWorkResponse()


def session(server: PostgresServer) -> contextlib.AbstractAsyncContextManager[Connection]:
    return tables.using(tables.open_session(server.dsn))


@pytest.fixture(autouse=True)
def _quick_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(turn, "_POLL_S", 0.01)


async def test_two_slow_backups_both_succeed_at_their_first_attempt(postgres: PostgresServer, tmp_path: Path) -> None:
    (tmp_path / "secrets").mkdir()
    for key in contents.KEYS:
        (tmp_path / key).write_text("key")
    source = create.Source(tmp_path, {name: [name] for name in SERVICES}, postgres.dsn, "on")
    stubs = {name: Stub(SlowService()) for name in SERVICES}
    paths = [tmp_path / "first", tmp_path / "second"]
    connections = mock.Mock(stubs=stubs, postgres=lambda: session(postgres))
    with paths[0].open("wb") as first, paths[1].open("wb") as second:
        await asyncio.gather(*(create._write(source, connections, (), file) for file in (first, second)))
    for path in paths:
        with archive.reading(path, ()) as (_, parts):
            assert [name for name, pieces in parts if b"".join(pieces) == b"state"] == [
                ORDER_EXECUTOR,
                ORDER_QUEUE,
                DB_NODE,
            ]


async def test_a_frozen_backup_loses_its_turn(postgres: PostgresServer, capsys: pytest.CaptureFixture[str]) -> None:
    async with session(postgres) as frozen, session(postgres) as other:
        await turn.take_turn(frozen)
        waiting = asyncio.create_task(turn.take_turn(other))
        await eventually_async(lambda: "another backup" in capsys.readouterr().err, "the wait is announced")
        # A session may take its own lock again, which here shortens the limit.
        with mock.patch.object(turn, "_IDLE_S_MAX", 0.2):
            await turn.take_turn(frozen)
        await asyncio.wait_for(waiting, 30)


async def test_a_backups_snapshot_lacks_later_rows_until_it_is_taken_again(postgres: PostgresServer) -> None:
    async with tables.connect(postgres.dsn) as connection:
        await tables.create(connection)
        await tables.commit(connection)
    async with session(postgres) as connection:
        await turn.take_turn(connection)
        described = await tables.take_snapshot(connection)
        postgres.sql("INSERT INTO covers VALUES ('c0ffee', 'image', now())")
        rows = bytearray()
        await tables.dump(connection, "covers", described["covers"], rows.extend)
        assert not rows
        await tables.take_snapshot(connection)
        await tables.dump(connection, "covers", described["covers"], rows.extend)
    assert b"c0ffee" in rows


async def test_a_backups_snapshot_has_no_transaction_timeout(postgres: PostgresServer) -> None:
    setting = "FROM pg_settings WHERE name = 'transaction_timeout'"
    async with session(postgres) as connection:
        await connection.execute(f"SELECT set_config(name, '1h', false) {setting}")
        await tables.take_snapshot(connection)
        assert not await (await connection.execute(f"SELECT {setting} AND setting <> '0'")).fetchall()


async def test_a_backup_that_reports_progress_restarts_its_idle_time(postgres: PostgresServer) -> None:
    async with session(postgres) as connection:
        await turn.take_turn(connection)
        await tables.take_snapshot(connection)
        idle_since = f"SELECT state_change FROM pg_stat_activity WHERE pid = {connection.info.backend_pid}"
        before = postgres.sql(idle_since)
        await turn.keep_turn(connection)
        assert postgres.sql(idle_since) > before
