"""An exception in a resource manager fails only its order, and changes nothing. A storage error ends the process."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.two_phase_commit.builders import attempt, commit, compensation, transaction
from utils.raft.io.failure import DISK_FAILED
from utils.rpc.errors import FailedPrecondition, Internal, Unavailable
from utils.two_phase_commit.io import journal as journal_module
from utils.two_phase_commit.io.journal import RECORDS, Journal, JournalledParticipant
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, VoteKind
from utils.two_phase_commit.participant import HoldResult, Record
from utils.two_phase_commit.watermark import Watermark

PLACES = 5


class Places:
    """Holds one of five places for each order. For the first order, `hold` raises `error` if that is set."""

    def __init__(self, journal: Journal) -> None:
        self.database = journal.database
        self.error: Exception | None = None
        self.participant = JournalledParticipant(journal, self, Record[int], host="places")

    def work(self, transaction: Transaction) -> int:
        return 1

    def hold(self, of: Attempt, work: int) -> HoldResult:
        if self.error is not None and of.order_id == attempt().order_id:
            raise self.error
        self.database.execute("UPDATE places SET free = free - 1")
        return HoldResult(VoteKind.COMMIT)

    def commit(self, of: Attempt, work: int) -> str:
        return ""

    def release(self, of: Attempt, work: int) -> None:
        self.database.execute("UPDATE places SET free = free + 1")

    def compensate(self, compensation: Compensation) -> Compensated:
        self.database.execute("UPDATE places SET free = free + 1")
        raise FailedPrecondition("the place has been used")

    async def free(self) -> int:
        return await self.participant.ask(lambda: int(self.database.execute("SELECT free FROM places").fetchone()[0]))


@pytest.fixture
async def places(tmp_path: Path) -> AsyncIterator[Places]:
    schema = (RECORDS, f"CREATE TABLE places (free INTEGER); INSERT INTO places VALUES ({PLACES});")
    places = Places(Journal(tmp_path / "places.sqlite", schema))
    yield places
    await places.participant.close()


def sqlite_error(code: int) -> sqlite3.Error:
    error = sqlite3.OperationalError("from SQLite")
    error.sqlite_errorcode = code
    return error


@pytest.mark.parametrize(
    "error",
    [
        Unavailable("the seating plan is away"),
        KeyError("Ada Lovelace"),
        sqlite_error(sqlite3.SQLITE_ERROR),
        sqlite_error(sqlite3.SQLITE_CONSTRAINT_PRIMARYKEY),
    ],
    ids=["an outage", "a bug", "a wrong statement", "a duplicate row"],
)
async def test_a_failed_prepare_keeps_the_earlier_hold_and_spares_other_orders(
    places: Places, error: Exception
) -> None:
    participant = places.participant
    await participant.prepare([transaction(attempt(1))], Watermark())
    places.error = error
    for number in (2, 3, 4):
        failed, votes = await asyncio.gather(
            participant.prepare([transaction(attempt(number))], Watermark()),
            participant.prepare([transaction(attempt(order=2))], Watermark()),
            return_exceptions=True,
        )
        assert isinstance(failed, Internal)
        assert failed.message.startswith(f"places raised {type(error).__name__} at ")
        assert "Ada" not in failed.message
        assert not isinstance(votes, BaseException)
        assert votes[0].kind is VoteKind.COMMIT
    assert await places.free() == PLACES - 2


async def test_a_storage_error_in_a_resource_manager_ends_the_process(
    places: Places, monkeypatch: pytest.MonkeyPatch
) -> None:
    exits: asyncio.Queue[int] = asyncio.Queue()

    def end(status: int, _what: str, _error: Exception) -> None:
        exits.put_nowait(status)
        raise asyncio.CancelledError

    monkeypatch.setattr(journal_module, "end_process", end)
    places.error = sqlite_error(sqlite3.SQLITE_IOERR_WRITE)
    vote = asyncio.create_task(places.participant.prepare([transaction(attempt())], Watermark()))
    assert await asyncio.wait_for(exits.get(), 20) == DISK_FAILED
    assert not vote.done()
    vote.cancel()


async def test_a_refund_is_passed_on_only_for_an_order_that_the_participant_has_committed(places: Places) -> None:
    participant = places.participant
    assert await participant.compensate(compensation(order=1)) == Compensated()
    await participant.prepare([transaction(attempt(order=1))], Watermark())
    await participant.decide([commit(attempt(order=1))])
    with pytest.raises(FailedPrecondition, match="has been used"):
        await participant.compensate(compensation(order=1))
    assert await places.free() == PLACES - 1


async def test_a_value_of_the_wrong_type_fails_its_step_and_is_not_stored(places: Places) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(places, "work", lambda _: 1 / 2)
        with pytest.raises(Internal, match=r"the field work must be `int \| null`, got `float`"):
            await places.participant.prepare([transaction(attempt())], Watermark())
    assert (await places.participant.in_doubt(), await places.free()) == ([], PLACES)
