"""A participant responds only once its journal write is durable, and never responds wrongly after a disk fault."""

import asyncio
import contextlib
import sqlite3
import threading
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path

import pytest

from examples.loyalty import SCHEMA, Earned, Points
from tests.support.two_phase_commit.builders import attempt, commit, compensation, order_id, transaction
from tests.support.waiting import eventually_async
from utils.raft.io.failure import DISK_FAILED
from utils.rpc.errors import ResourceExhausted
from utils.storage.formats import FormatTooNewError
from utils.two_phase_commit.io import journal as journal_module
from utils.two_phase_commit.io.journal import Journal, JournalDamagedError, JournalledParticipant, StoredRecords
from utils.two_phase_commit.messages import Vote, VoteKind
from utils.two_phase_commit.participant import Phase, Record
from utils.two_phase_commit.watermark import Watermark


class HeldJournal(Journal):
    """A journal whose commits block until `gate` is set. If `error` is set, the next commit raises that error."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, SCHEMA)
        self.gate = threading.Event()
        self.gate.set()
        self.entered = threading.Event()
        self.commits = 0
        self.error: Exception | None = None

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        with super().transaction():
            yield
            self.entered.set()
            assert self.gate.wait(20)
            if self.error is not None:
                error, self.error = self.error, None
                raise error
        self.commits += 1

    async def is_writing(self) -> bool:
        return await asyncio.to_thread(self.entered.wait, 10)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "data" / "points.sqlite"


@pytest.fixture
def journal(path: Path) -> HeldJournal:
    return HeldJournal(path)


@contextlib.asynccontextmanager
async def running(journal: HeldJournal) -> AsyncIterator[JournalledParticipant[Earned]]:
    participant = JournalledParticipant(journal, Points(journal.database), Record[Earned], host="points")
    try:
        yield participant
    finally:
        journal.gate.set()
        await participant.close()


def prepare(participant: JournalledParticipant[Earned], *orders: int) -> asyncio.Task[Sequence[Vote]]:
    transactions = [transaction(attempt(order=order)) for order in orders]
    return asyncio.create_task(participant.prepare(transactions, Watermark()))


async def test_a_vote_is_sent_only_once_it_is_durable(journal: HeldJournal) -> None:
    async with running(journal) as participant:
        journal.gate.clear()
        vote = prepare(participant, 1)
        assert await journal.is_writing()
        # A concurrent read must also not see the vote until the vote is durable.
        read = asyncio.create_task(participant.in_doubt())
        await eventually_async(lambda: participant._requests._waiting, "the read queues behind the write")
        assert not vote.done()
        assert not read.done()
        journal.gate.set()
        assert [answer.kind for answer in await vote] == [VoteKind.COMMIT]
        assert await read == [attempt()]


async def test_requests_that_arrive_during_a_write_share_the_next_transaction(journal: HeldJournal) -> None:
    async with running(journal) as participant:
        journal.gate.clear()
        first = prepare(participant, 1)
        assert await journal.is_writing()
        others = [prepare(participant, order) for order in range(2, 30)]
        await eventually_async(lambda: len(participant._requests._waiting) == len(others), "all of them queue")
        journal.gate.set()
        await asyncio.gather(first, *others)
        assert journal.commits == 2


async def test_responses_survive_a_restart(journal: HeldJournal, path: Path) -> None:
    async with running(journal) as participant:
        votes = await prepare(participant, 1, 2)
        done = await participant.decide([commit(attempt(order=1))])
        assert (await participant.prepare([transaction(attempt(order=3))], Watermark(100)))[0].kind is VoteKind.REFUSED
    again = HeldJournal(path)
    async with running(again) as participant:
        assert await participant.in_doubt() == [attempt(order=2)]
        assert await participant.decide([commit(attempt(order=1))]) == done
        assert (await participant.prepare([transaction(attempt(order=2))], Watermark()))[0].kind is VoteKind.REFUSED
        assert votes[1].kind is VoteKind.COMMIT
        # Order 1 earned one point per euro, exactly once.
        assert await participant.ask(lambda: Points(again.database).balance("")) == 25
        await participant.compensate(compensation(order=1))
        assert await participant.ask(lambda: Points(again.database).balance("")) == 0


async def test_a_full_disk_fails_the_request_without_a_vote(journal: HeldJournal) -> None:
    async with running(journal) as participant:
        await prepare(participant, 1)
        pages = journal.database.execute("PRAGMA page_count").fetchone()[0]
        journal.database.execute(f"PRAGMA max_page_count = {pages}")
        with pytest.raises(ResourceExhausted):
            await prepare(participant, *range(2, 200))
        assert await participant.in_doubt() == [attempt(order=1)]
        journal.database.execute("PRAGMA max_page_count = 100000")
        assert [vote.kind for vote in await prepare(participant, 2)] == [VoteKind.COMMIT]


async def test_a_disk_failure_exits_the_process_before_it_responds(
    journal: HeldJournal, monkeypatch: pytest.MonkeyPatch
) -> None:
    exits: asyncio.Queue[int] = asyncio.Queue()

    def end(status: int, _what: str, _error: Exception) -> None:
        exits.put_nowait(status)
        raise asyncio.CancelledError

    monkeypatch.setattr(journal_module, "end_process", end)
    async with running(journal) as participant:
        journal.error = sqlite3.OperationalError("disk I/O error")
        journal.error.sqlite_errorcode = sqlite3.SQLITE_IOERR
        vote = prepare(participant, 1)
        assert await asyncio.wait_for(exits.get(), 20) == DISK_FAILED
        assert not vote.done()
        vote.cancel()


async def test_a_cancelled_caller_does_not_affect_other_callers(journal: HeldJournal) -> None:
    async with running(journal) as participant:
        journal.gate.clear()
        impatient = prepare(participant, 1)
        assert await journal.is_writing()
        impatient.cancel()
        patient = prepare(participant, 2)
        journal.gate.set()
        assert [vote.kind for vote in await patient] == [VoteKind.COMMIT]
        assert [vote.kind for vote in await prepare(participant, 1)] == [VoteKind.COMMIT]


def test_every_commit_is_synced_and_a_second_process_is_locked_out(journal: Journal, path: Path) -> None:
    pragmas = {
        name: journal.database.execute(f"PRAGMA {name}").fetchone()[0]
        for name in ("journal_mode", "synchronous", "locking_mode")
    }
    assert pragmas == {"journal_mode": "wal", "synchronous": 2, "locking_mode": "exclusive"}
    with pytest.raises(sqlite3.OperationalError, match=r"locked: .* is in use by another process"):
        Journal(path, SCHEMA)
    journal.close()


def write(journal: Journal, *orders: int) -> None:
    records = StoredRecords(journal.database, Record[Earned])
    with journal.transaction():
        for order in orders:
            records.put(Record(attempt(order=order), Phase.PREPARED, order, Earned("x" * 100, 1)))


def test_a_torn_last_write_is_discarded(journal: Journal, path: Path) -> None:
    write(journal, 1)
    wal = path.with_name(path.name + "-wal")
    before = wal.stat().st_size
    write(journal, 2)
    image, log = path.read_bytes(), wal.read_bytes()
    journal.close()
    path.write_bytes(image)
    wal.write_bytes(log[: (before + len(log)) // 2])
    again = Journal(path, SCHEMA)
    assert again.database.execute("SELECT order_id FROM records").fetchall() == [(order_id(1),)]
    again.close()


def test_it_does_not_start_with_another_file(path: Path) -> None:
    path.parent.mkdir()
    path.write_bytes(b"this is not a journal" * 100)
    with pytest.raises(JournalDamagedError, match=r"points\.sqlite is damaged"):
        Journal(path, SCHEMA)


def test_it_does_not_start_with_a_damaged_page(journal: Journal, path: Path) -> None:
    write(journal, *range(200))
    journal.close()
    image = bytearray(path.read_bytes())
    for page in range(2, len(image) // 4096):
        image[page * 4096 : page * 4096 + 64] = b"\xff" * 64
    path.write_bytes(image)
    with pytest.raises(JournalDamagedError):
        Journal(path, SCHEMA)


def test_it_does_not_start_with_a_later_format(journal: Journal, path: Path) -> None:
    journal.close()
    with pytest.raises(FormatTooNewError, match=r"points\.sqlite: the journal of format 2"):
        Journal(path, SCHEMA[:1])
