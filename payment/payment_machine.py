"""The replicated state machine of a payment cluster, and the commands in its log.

The state is the journal of the single process, in an in-memory SQLite database. The Raft log makes it durable. Every
command carries the leader's simulated gateway, because the nodes' settings differ during a rollout.
"""

import contextlib
import sqlite3
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import Final, assert_never

import msgspec

from payment.commits import Commits, restore
from payment.journal_format import open_journal
from payment.payments import CardPayment, Charge, Payments
from payment.retention import RETENTION_SINCE, Retention
from payment.simulated_gateway import SimulatedGateway
from utils.clocks.history import PAYMENT, PackedClock
from utils.domain.order_ids import order_ids_in
from utils.rpc.errors import FailedPrecondition
from utils.storage.format_levels import FIRST_LEVEL
from utils.storage.formats import Format
from utils.two_phase_commit.io.journal import IN_MEMORY, StoredRecords
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Compensated, Compensation, Decide, Decision, Vote
from utils.two_phase_commit.participant import ParticipantCore, Record
from utils.two_phase_commit.watermark import StoredWatermark, Watermark


class ChargedOrder(msgspec.Struct, frozen=True):
    """The part of a Transaction that payment needs. The log keeps no items and no hash of the customer."""

    attempt: Attempt
    position: int
    charge: Charge
    clock: PackedClock = b""


class PreparePayment(msgspec.Struct, frozen=True, tag="Prepare"):
    orders: tuple[ChargedOrder, ...]
    finished: StoredWatermark = msgspec.field(name="finished_below")


class RefundPayment(msgspec.Struct, frozen=True, tag="Refund"):
    order_id: str
    amount_cents: int
    clock: PackedClock = b""
    # Release 1.0 ignores the position. It matters only after a LimitPayments, which no such node gets past.
    position: int = 0


class RestorePayments(msgspec.Struct, frozen=True, tag="Restore"):
    commits: Commits


class FinishRebuild(msgspec.Struct, frozen=True, tag="FinishRebuild"):
    """Records that the journal has every committed order."""


class LimitPayments(msgspec.Struct, frozen=True, tag="LimitPayments"):
    """From this command on, every node evicts the oldest payments (retention.py)."""

    payments_max: int


Change = PreparePayment | Decide | RefundPayment | RestorePayments | FinishRebuild | LimitPayments
Result = tuple[Vote, ...] | tuple[Acknowledgement, ...] | Compensated | FailedPrecondition | int | None


class Command(msgspec.Struct, frozen=True):
    gateway: SimulatedGateway
    change: Change


class _State(msgspec.Struct, frozen=True):
    # An SQLite database file, compressed with zlib. It has its own format version.
    journal: bytes
    is_rebuilding: bool


COMMAND: Final[Format[Command]] = Format("a command of payment", Command, version=4)
SNAPSHOT: Final[Format[_State]] = Format("a snapshot of payment", _State, version=3)
LIMIT_VERSION: Final = 3


def encode(command: Command) -> bytes:
    """Only a watermark with exceptions needs version 4."""
    match command.change:
        case PreparePayment(finished=Watermark()) | RestorePayments(Commits(finished=Watermark())):
            return COMMAND.encode(command, version=4)
    return COMMAND.encode(command, version=3)


class PaymentMachine:
    """One node's copy of the journal, as a utils.raft StateMachine.

    Its public attributes may be read between calls of `apply`. Close its `journal`.
    """

    def __init__(self) -> None:
        self.journal = open_journal(IN_MEMORY, FIRST_LEVEL)
        self.records = StoredRecords(self.journal.database, Record[Charge])
        self.retention = Retention(self.journal.database)
        # A new cluster cannot tell a new shop from an old one, so it starts with a rebuild (payment/rebuild.py).
        self.is_rebuilding = True

    def apply(self, index: int, command: bytes) -> Result:
        with self.journal.transaction():
            finished = self.records.finished
            result = self._apply_entry(command)
            has_advanced = self.records.finished != finished
            if has_advanced:
                self._make_room(self.records.evict_finished())
        if has_advanced:
            self.retention.release_free_pages()
        return result

    def dry_run(self, entries: Sequence[bytes]) -> None:
        """Implements utils.raft.state_machine.Checked, with a transaction that is rolled back."""
        order_ids = order_ids_in(entries)
        is_rebuilding = self.is_rebuilding
        self.journal.database.execute("BEGIN")
        try:
            for entry in entries:
                self._apply_entry(entry)
            # An abort can enter the log before a Prepare is applied, and its own dry run then finds no hold.
            held = filter(None, map(self.records.get, order_ids))
            aborts = tuple(Decision(record.attempt, commit=False) for record in held if record.work is not None)
            self._apply(Decide(aborts), COMMAND.decode(entries[-1]).gateway)
        finally:
            self.journal.database.rollback()
            self.is_rebuilding = is_rebuilding

    def check_snapshot(self, snapshot: bytes) -> None:
        for _row in _rows(zlib.decompress(SNAPSHOT.decode(snapshot).journal)):
            pass

    def snapshot(self) -> bytes:
        return self.capture()()

    def capture(self) -> Callable[[], bytes]:
        """Implements utils.raft.state_machine.Capturing."""
        journal = self.journal.database.serialize()
        is_rebuilding = self.is_rebuilding
        version = 3 if self.records.finished.exceptions else 2
        return lambda: SNAPSHOT.encode(_State(zlib.compress(journal, level=1), is_rebuilding), version=version)

    def restore(self, snapshot: bytes) -> None:
        state = SNAPSHOT.decode(snapshot)
        self.journal.load(zlib.decompress(state.journal))
        self.is_rebuilding = state.is_rebuilding

    def contents(self) -> Iterable[object]:
        """Implements utils.cluster.digest_service.Comparable."""
        limits = (self.retention.payments_max, self.retention.evicted_below)
        header = (self.is_rebuilding, self.records.finished.stored, limits)
        return chain([header], _rows(self.journal.database.serialize()))

    def _apply_entry(self, entry: bytes) -> Result:
        command = COMMAND.decode(entry)
        return self._apply(command.change, command.gateway)

    def _apply(self, change: Change, gateway: SimulatedGateway) -> Result:
        payments = Payments(self.journal.database, gateway)
        core = ParticipantCore(payments, self.records, host=PAYMENT)
        match change:
            case PreparePayment(orders, finished):
                self.records.finish(Watermark.of(finished))
                return tuple(core.prepare(one.attempt, one.position, one.charge, one.clock) for one in orders)
            case Decide(decisions):
                return tuple(core.decide(decision) for decision in decisions)
            case RefundPayment():
                return self._refund(change, payments)
            case RestorePayments(commits):
                restored = restore(commits, self.records, payments, gateway)
                self._make_room({order.attempt.order_id: order.position for order in commits.orders})
                return restored
            case FinishRebuild():
                self.is_rebuilding = False
                return None
            case LimitPayments(payments_max):
                self.journal.migrate(RETENTION_SINCE)
                self.retention.limit(payments_max)
                return None
        assert_never(change)

    def _refund(self, refund: RefundPayment, payments: Payments) -> Compensated | FailedPrecondition:
        compensation = Compensation(refund.order_id, refund.position, (), refund.amount_cents, refund.clock)
        try:
            compensated = payments.compensate(compensation)
        except FailedPrecondition as refusal:
            return refusal
        # A retry must get the same code, so the payment now counts as a new one.
        self.retention.note_positions({refund.order_id: self.records.finished.below})
        return compensated

    def _make_room(self, positions: dict[str, int]) -> None:
        """`positions` has the orders that have just finished or were just restored, by id."""
        self.retention.note_positions(positions)
        self.retention.evict(self.records.finished.below, added=len(positions))


def _rows(journal: bytes) -> Iterator[object]:
    """Yields the decoded rows of a serialized journal. Its bytes depend on SQLite's version and on past deletions."""
    with contextlib.closing(sqlite3.connect(IN_MEMORY)) as database:
        database.deserialize(journal)
        yield from decoded_rows(database)


def decoded_rows(database: sqlite3.Connection) -> Iterator[object]:
    """Yields the rows of a journal. Raises msgspec.DecodeError or sqlite3.Error."""
    for order_id, record, prepared in database.execute("SELECT order_id, record, prepared FROM records"):
        yield order_id, msgspec.msgpack.decode(record, type=Record[Charge]).without_wording(), prepared
    # Before version 6, a journal lacks the column `below`, which then counts as 0.
    for order_id, payment, captured, *below in database.execute("SELECT * FROM payments"):
        yield order_id, msgspec.msgpack.decode(payment, type=CardPayment), captured, below or [0]
