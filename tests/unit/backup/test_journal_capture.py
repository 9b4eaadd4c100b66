"""Captures of a real journal that keeps committing."""

import asyncio
import contextlib
import sqlite3
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from bookstore.backup.cut import download
from payment.journal_format import open_journal
from payment.payments import Charge, Payments
from tests.support.payment.local_payment import GATEWAY, Stub
from utils.cluster.backup_service import BackupServicer
from utils.pb import backup_pb2 as pb
from utils.rpc.errors import FailedPrecondition
from utils.two_phase_commit.io.journal import REBUILDING_FILE, JournalledParticipant
from utils.two_phase_commit.io.journal_capture import JournalCaptures
from utils.two_phase_commit.participant import Record


class Payment:
    def __init__(self, path: Path) -> None:
        self.path, self.journal = path, open_journal(path)
        self.journal.database.execute("PRAGMA synchronous = OFF")
        payments = Payments(self.journal.database, GATEWAY)
        self.participant = JournalledParticipant(self.journal, payments, Record[Charge], host="payment")
        self.captures = JournalCaptures(self.participant)
        self.stub = Stub(BackupServicer(self.captures.take))

    async def commit(self, order_id: str, size: int = 1) -> None:
        insert = "INSERT INTO records VALUES (?, zeroblob(?), 0)"
        await self.participant.ask(lambda: self.journal.database.execute(insert, (order_id, size)).rowcount)

    async def capture(self) -> pb.CaptureStateResponse:
        return await self.stub.CaptureState(pb.CaptureStateRequest(), timeout=1)


@pytest.fixture
async def payment(tmp_path: Path) -> AsyncIterator[Payment]:
    made = Payment(tmp_path / "payment.sqlite")
    yield made
    await made.participant.close()
    made.captures.close()


async def test_a_capture_copies_nothing_and_lacks_every_later_commit(payment: Payment, tmp_path: Path) -> None:
    # A commit of this size makes SQLite take a checkpoint.
    large = 5_000_000
    await payment.capture()
    await payment.commit("before")
    _, captured = await asyncio.gather(payment.capture(), payment.capture())
    await payment.commit("after", large)
    (copy := tmp_path / "copy").write_bytes(b"".join([piece async for piece in download(payment.stub, captured)]))
    with contextlib.closing(sqlite3.connect(copy)) as database:
        assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        assert database.execute("SELECT order_id FROM records").fetchall() == [("before",)]
    assert payment.path.stat().st_size < large

    await payment.commit("once the checkpoints have resumed")
    assert payment.path.stat().st_size > large
    read = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0).execute('SELECT 1 FROM records')"
    command = [sys.executable, "-c", read, payment.path]
    other = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, check=False)
    assert "database is locked" in other.stderr


async def test_a_journal_that_is_being_rebuilt_refuses_with_an_error_that_is_not_retried(payment: Payment) -> None:
    payment.path.with_name(REBUILDING_FILE).touch()
    with pytest.raises(FailedPrecondition, match="still being rebuilt"):
        await payment.capture()


async def test_the_read_that_ends_a_download_can_be_resent(payment: Payment) -> None:
    captured = await payment.capture()
    size = sum([len(piece) async for piece in download(payment.stub, captured)])
    request = pb.ReadCaptureRequest(capture_id=captured.capture_id, offset=size)
    assert (await payment.stub.ReadCapture(request, timeout=1)).data == b""
