"""Which file a backup writes, and when it gives up."""

import asyncio
import signal
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import IO
from unittest import mock

import pyrage
import pytest

from bookstore.backup import contents, create, ownership, report, tables
from bookstore.connection import ClusterConnection
from bookstore.errors import RefusedError, UnavailableError
from bookstore.operation import order_archive
from tests.support.backups import MANIFEST, sample_parts, write_parts
from tests.support.waiting import eventually
from utils.cluster.witnesses import fingerprint
from utils.pb.archive_pb2 import CheckArchiveResponse
from utils.rpc.errors import FailedPrecondition
from utils.storage.postgres import Connection

SOURCE = create.Source(Path(), {"order_queue": []}, "", "on")


@pytest.fixture(autouse=True)
def require_intact(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[mock.Mock]:
    monkeypatch.chdir(tmp_path_factory.mktemp("shop"))
    Path("secrets").mkdir()
    Path(ownership.ORDER_ID_KEY).write_text("the key\n")
    with mock.patch.object(ClusterConnection, "require_intact") as check:
        yield check


@pytest.fixture(autouse=True)
def open_session() -> Iterator[mock.AsyncMock]:
    with mock.patch.object(tables, "open_session", return_value=mock.AsyncMock(Connection)) as opening:
        yield opening


@pytest.fixture(autouse=True)
def _every_file_is_this_shops(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ownership, "owner_of", lambda *_: ownership.Ownership.THIS_SHOP)


@pytest.fixture
def status() -> Iterator[CheckArchiveResponse]:
    response = CheckArchiveResponse()
    with (
        mock.patch.object(order_archive, "check_archive", return_value=response),
        mock.patch.object(report, "record_backup"),
    ):
        yield response


@pytest.fixture
def any_file_reads_back() -> Iterator[None]:
    with mock.patch.object(contents, "verify"):
        yield


@pytest.mark.usefixtures("status")
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_backup_replaces_a_file_and_is_recorded_only_if_it_can_be_read_back(
    tmp_path: Path, is_encrypted: bool
) -> None:
    path, parts, key = tmp_path / "shop.backup", sample_parts(), pyrage.x25519.Identity.generate()
    public_keys = [key.to_public()] if is_encrypted else []

    async def write(_source: object, _connections: object, recipients: list, file: IO[bytes]) -> None:
        write_parts(file, parts, recipients)

    with mock.patch.object(create, "_write", write):
        good = create.back_up(SOURCE, path, public_keys).path.read_bytes()
        parts["db_node"] = parts["db_node"][:-1]
        with pytest.raises(report.NotReadBackError, match="data of db_node"):
            create.back_up(SOURCE, path, public_keys)
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [good]
    assert contents.verify(path, [key]) == MANIFEST
    report.record_backup.assert_called_once()


@pytest.mark.usefixtures("any_file_reads_back")
@pytest.mark.parametrize(("missing", "files"), [(0, [b"new"]), (900, [b"new", b"old"])])
def test_no_file_is_replaced_while_postgresql_lacks_orders(
    status: CheckArchiveResponse, tmp_path: Path, missing: int, files: list[bytes]
) -> None:
    status.missing = missing
    (path := tmp_path / "shop.backup").write_bytes(b"old")
    with mock.patch.object(create, "_write", side_effect=lambda *arguments: arguments[-1].write(b"new")):
        assert create.back_up(SOURCE, path).path.read_bytes() == b"new"
    assert sorted(file.read_bytes() for file in tmp_path.iterdir()) == files


@pytest.mark.usefixtures("status")
def test_no_file_is_replaced_if_the_witnesses_object_to_the_key(require_intact: mock.Mock, tmp_path: Path) -> None:
    require_intact.side_effect = RefusedError("not this shop's")
    (path := tmp_path / "shop.backup").write_bytes(b"old")
    with mock.patch.object(create, "_write"), pytest.raises(RefusedError, match="not this shop's"):
        create.back_up(SOURCE, path)
    assert (require_intact.call_args.args, path.read_bytes()) == ((fingerprint("the key"),), b"old")


def test_postgresql_is_connected_during_the_checks_and_closed_if_they_fail(
    require_intact: mock.Mock, open_session: mock.AsyncMock, tmp_path: Path
) -> None:
    def refuse(*_: object, **__: object) -> None:
        eventually(lambda: open_session.await_count, "the backup connects")
        raise RefusedError("not this shop's")

    require_intact.side_effect = refuse
    with pytest.raises(RefusedError):
        create.back_up(SOURCE, tmp_path / "shop.backup")
    open_session.return_value.close.assert_awaited_once()


def test_no_file_is_replaced_if_postgresql_loses_orders_between_two_attempts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(create, "RETRY_AFTER_S", 0)
    (path := tmp_path / "shop.backup").write_bytes(b"old")
    with (
        mock.patch.object(
            order_archive, "check_archive", side_effect=[CheckArchiveResponse(missing=n) for n in (0, 9)]
        ),
        mock.patch.object(create, "_write", side_effect=[FailedPrecondition("PostgreSQL is gone"), None]),
        pytest.raises(UnavailableError, match="lost orders during the backup"),
    ):
        create.back_up(SOURCE, path)
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [b"old"]


@pytest.mark.usefixtures("status", "any_file_reads_back")
def test_a_short_rebuild_is_waited_for_and_a_long_one_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(create, "RETRY_AFTER_S", 0)
    path, refusal = tmp_path / "shop.backup", FailedPrecondition("it is being rebuilt")
    with mock.patch.object(create, "_write", side_effect=refusal), pytest.raises(RefusedError, match="being rebuilt"):
        create.back_up(SOURCE, path)
    assert list(tmp_path.iterdir()) == []
    with mock.patch.object(create, "_write", side_effect=[refusal, None]):
        assert create.back_up(SOURCE, path).path.exists()


@pytest.mark.usefixtures("status")
def test_ctrl_c_stops_the_writing_before_the_file_is_closed_although_the_connection_stays(tmp_path: Path) -> None:
    was_closed, interrupted = [], []

    def interrupt_once(*_: object) -> None:
        if not interrupted:
            interrupted.append(True)
            raise KeyboardInterrupt

    async def write(_source: object, _connections: object, _recipients: object, file: IO[bytes]) -> None:
        try:
            # A signal that arrives just before the main thread blocks on a lock does not wake it, so it is repeated.
            while not interrupted:
                signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)
                await asyncio.sleep(0.01)
            await asyncio.Event().wait()
        finally:
            was_closed.append(file.closed)

    previous = signal.signal(signal.SIGUSR1, interrupt_once)
    try:
        with ClusterConnection() as shop, mock.patch.object(create, "_write", write), pytest.raises(KeyboardInterrupt):
            create.back_up(SOURCE, tmp_path / "shop.backup", shop=shop)
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert (was_closed, list(tmp_path.iterdir())) == ([False], [])
