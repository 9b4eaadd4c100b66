"""A third participant of two-phase commit (docs/develop/recipes.md).

It awards one loyalty point per euro, and vetoes an order that would earn too many.
"""

import asyncio
import sqlite3
from pathlib import Path

import msgspec

from utils.config import from_environment
from utils.domain.order import Reason
from utils.observe.logging import configure_logging
from utils.rpc.service import run_service
from utils.two_phase_commit.io.journal import RECORDS, Journal, JournalledParticipant
from utils.two_phase_commit.io.process import ParticipantConfig, serve_participant
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, VoteKind
from utils.two_phase_commit.participant import HoldResult, Record

POINTS_MAX = 100
SCHEMA = (
    RECORDS,
    "CREATE TABLE points (order_id TEXT PRIMARY KEY, customer TEXT NOT NULL, points INTEGER NOT NULL);",
)


class Earned(msgspec.Struct, frozen=True):
    customer: str
    points: int


class Points:
    """Implements utils.two_phase_commit.io.journal.StoredResourceManager."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def work(self, transaction: Transaction) -> Earned:
        return Earned(transaction.customer_hash, transaction.amount_cents // 100)

    def hold(self, attempt: Attempt, work: Earned) -> HoldResult:
        if work.points > POINTS_MAX:
            reason = Reason("too_many_points", f"One order can earn at most {POINTS_MAX} points.")
            return HoldResult(VoteKind.ABORT, (reason,))
        return HoldResult(VoteKind.COMMIT)

    def commit(self, attempt: Attempt, work: Earned) -> str:
        row = (attempt.order_id, work.customer, work.points)
        self._database.execute("INSERT INTO points VALUES (?, ?, ?)", row)
        return ""

    def release(self, attempt: Attempt, work: Earned) -> None:
        """Does nothing, because `hold` reserves nothing."""

    def compensate(self, compensation: Compensation) -> Compensated:
        self._database.execute("DELETE FROM points WHERE order_id = ?", (compensation.order_id,))
        return Compensated()

    def balance(self, customer: str) -> int:
        query = "SELECT coalesce(sum(points), 0) FROM points WHERE customer = ?"
        (balance,) = self._database.execute(query, (customer,)).fetchone()
        return int(balance)


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(ParticipantConfig)
    configure_logging("loyalty", config.node_id)
    journal = Journal(Path(config.data_dir) / "loyalty.sqlite", SCHEMA)
    participant = JournalledParticipant(journal, Points(journal.database), Record[Earned], host="loyalty")
    await serve_participant(participant, config.server(), config, stopping)


if __name__ == "__main__":
    run_service(main)
