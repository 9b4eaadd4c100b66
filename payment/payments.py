"""Payment's business: it authorises, captures, voids and refunds.

Each order has one row, which is never deleted. Authorisations have no timer: they end by a decision, or by a newer
attempt of the same order.
"""

import enum
import sqlite3
from pathlib import Path

import msgspec

from payment.simulated_gateway import SimulatedGateway
from utils.clocks.history import PAYMENT, append_event, unpack_clock
from utils.domain.order import PaymentInstrument
from utils.rpc.errors import FailedPrecondition
from utils.two_phase_commit.io.journal import RECORDS, Function, Journal
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, VoteKind
from utils.two_phase_commit.participant import HoldResult, Phase, Record

# Each step begins where the one before it ends. Released steps never change.
SCHEMA = (
    """
    CREATE TABLE orders (order_id TEXT PRIMARY KEY, entry BLOB NOT NULL) WITHOUT ROWID;
    CREATE TABLE finished (below INTEGER NOT NULL);
    INSERT INTO finished VALUES (0);
    """,
    """
    ALTER TABLE orders ADD COLUMN position INTEGER NOT NULL DEFAULT 0;
    ALTER TABLE orders ADD COLUMN captured INTEGER NOT NULL DEFAULT 0;
    UPDATE orders SET position = position_of(entry), captured = is_captured(entry);
    CREATE INDEX orders_by_position ON orders (position);
    CREATE INDEX captures ON orders (order_id) WHERE captured;
    """,
    # An entry may say that a payment is refunded. Older programs do not know that state.
    "",
    # An entry held a record and a payment. Each has a table of its own now.
    f"""
    ALTER TABLE finished RENAME TO finished_before;
    {RECORDS}
    UPDATE finished SET below = (SELECT below FROM finished_before);
    DROP TABLE finished_before;
    INSERT INTO records SELECT order_id, record_of(entry), is_prepared(entry) FROM orders;
    CREATE TABLE payments (order_id TEXT PRIMARY KEY, payment BLOB NOT NULL, captured INTEGER NOT NULL) WITHOUT ROWID;
    INSERT INTO payments SELECT order_id, payment_of(entry), captured FROM orders WHERE payment_of(entry) IS NOT NULL;
    DROP TABLE orders;
    CREATE INDEX captures ON payments (order_id) WHERE captured;
    """,  # noqa: S608 - RECORDS is a constant
)


class Charge(msgspec.Struct, frozen=True):
    """What payment has to know of an order."""

    amount_cents: int
    instrument: PaymentInstrument


class PaymentState(enum.StrEnum):
    AUTHORISED = "authorised"
    DECLINED = "declined"
    CAPTURED = "captured"
    VOIDED = "voided"
    # After a capture.
    REFUNDED = "refunded"


class Payment(msgspec.Struct, frozen=True):
    """`attempt` is the one that has led to the state."""

    attempt: Attempt
    state: PaymentState
    charge: Charge
    # Only when captured, and from then on.
    confirmation_code: str = ""
    # Only when refunded.
    refund_code: str = ""

    @property
    def was_captured(self) -> bool:
        return self.state in (PaymentState.CAPTURED, PaymentState.REFUNDED)


class Payments:
    """A StoredResourceManager (utils.two_phase_commit.io.journal)."""

    def __init__(self, database: sqlite3.Connection, luck: SimulatedGateway) -> None:
        self._database = database
        self._luck = luck

    def work(self, transaction: Transaction) -> Charge:
        return Charge(transaction.amount_cents, transaction.instrument)

    def hold(self, attempt: Attempt, work: Charge) -> HoldResult:
        """Authorises the payment."""
        if (reason := self._luck.why_declined(attempt.order_id, work.instrument)) is not None:
            self.put(Payment(attempt, PaymentState.DECLINED, work))
            return HoldResult(VoteKind.ABORT, (reason,))
        self.put(Payment(attempt, PaymentState.AUTHORISED, work))
        return HoldResult(VoteKind.COMMIT)

    def commit(self, attempt: Attempt, work: Charge) -> str:
        """Captures the payment."""
        code = self._luck.confirmation_code(attempt)
        self.put(Payment(attempt, PaymentState.CAPTURED, work, code))
        return code

    def release(self, attempt: Attempt, work: Charge) -> None:
        """Voids the authorisation."""
        self.put(Payment(attempt, PaymentState.VOIDED, work))

    def compensate(self, compensation: Compensation) -> Compensated:
        """Refunds a captured payment in full, however long ago it was."""
        order_id, amount_cents = compensation.order_id, compensation.amount_cents
        payment = self.get(order_id)
        if payment is None or not payment.was_captured:
            raise FailedPrecondition(f"nothing was captured for order {order_id}")
        if payment.charge.amount_cents != amount_cents:
            amounts = f"{payment.charge.amount_cents} cents were captured, not {amount_cents}"
            raise FailedPrecondition(f"for order {order_id} {amounts}")
        if payment.state is not PaymentState.REFUNDED:
            code = self._luck.refund_code(payment.attempt)
            payment = msgspec.structs.replace(payment, state=PaymentState.REFUNDED, refund_code=code)
            self.put(payment)
        return Compensated(payment.refund_code, append_event((), PAYMENT, "refunded", unpack_clock(compensation.clock)))

    def get(self, order_id: str) -> Payment | None:
        """Returns None for an order that was never prepared."""
        row = self._database.execute("SELECT payment FROM payments WHERE order_id = ?", (order_id,)).fetchone()
        return None if row is None else _decode(row[0])

    def captures(self, after_order_id: str, captures_max: int) -> list[Payment]:
        """Returns a page of all captures, refunded ones too, in the order of the order ids."""
        query = "SELECT payment FROM payments WHERE captured AND order_id > ? ORDER BY order_id LIMIT ?"
        return [_decode(data) for (data,) in self._database.execute(query, (after_order_id, captures_max))]

    def put(self, payment: Payment) -> None:
        row = (payment.attempt.order_id, _encode(payment), payment.was_captured)
        self._database.execute("INSERT OR REPLACE INTO payments VALUES (?, ?, ?)", row)


def open_journal(path: Path) -> Journal:
    return Journal(path, SCHEMA, _OF_AN_ENTRY)


def _decode(data: bytes) -> Payment:
    return msgspec.msgpack.decode(data, type=Payment)


class _Entry(msgspec.Struct):
    """What a journal held of an order before its fourth format."""

    record: Record[Charge]
    payment: Payment | None


_entry = msgspec.msgpack.Decoder(_Entry).decode
_encode = msgspec.msgpack.Encoder().encode
_OF_AN_ENTRY: dict[str, Function] = {
    "position_of": lambda data: _entry(data).record.position,
    "is_captured": lambda data: (payment := _entry(data).payment) is not None and payment.was_captured,
    "is_prepared": lambda data: _entry(data).record.phase is Phase.PREPARED,
    "record_of": lambda data: _encode(_entry(data).record),
    "payment_of": lambda data: _encode(payment) if (payment := _entry(data).payment) is not None else None,
}
