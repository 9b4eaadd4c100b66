"""The tables of the payment journal, and the migrations from each earlier version (docs/reference/formats.md)."""

from pathlib import Path

import msgspec

from payment.payments import CardPayment, Charge
from utils.storage.format_levels import NEWEST_LEVEL, Stored, version_at
from utils.two_phase_commit.io.journal import RECORDS, Function, Journal
from utils.two_phase_commit.participant import Phase, Record

JOURNAL_FILE = "payment.sqlite"

# The schema migrations are applied in order. A released migration must never change.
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
    # This version adds the REFUNDED state. The empty migration stops older programs from opening the file.
    "",
    # This migration splits the `orders` table in two. Each row of that table held both a journal record and a payment.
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
    # From this version on, a journal record can hold a real payment method.
    "",
    # From this version on, a cluster evicts old payments.
    """
    ALTER TABLE payments ADD COLUMN below INTEGER NOT NULL DEFAULT 0;
    CREATE TABLE retention (payments_max INTEGER NOT NULL, evicted_below INTEGER NOT NULL);
    INSERT INTO retention VALUES (0, 0);
    """,
)


def open_journal(path: Path, level: int = NEWEST_LEVEL) -> Journal:
    """Migrates an older journal to the format of `level`, and leaves a newer one as it is."""
    return Journal(path, SCHEMA, _MIGRATION_FUNCTIONS, version_at(level, Stored.PAYMENT_JOURNAL))


class _Entry(msgspec.Struct):
    """The row that versions 1 to 3 of the journal format stored for each order."""

    record: Record[Charge]
    payment: CardPayment | None


_entry = msgspec.msgpack.Decoder(_Entry).decode
_encode = msgspec.msgpack.Encoder().encode
_MIGRATION_FUNCTIONS: dict[str, Function] = {
    "position_of": lambda data: _entry(data).record.position,
    "is_captured": lambda data: (payment := _entry(data).payment) is not None and payment.was_captured,
    "is_prepared": lambda data: _entry(data).record.phase is Phase.PREPARED,
    "record_of": lambda data: _encode(_entry(data).record),
    "payment_of": lambda data: _encode(payment) if (payment := _entry(data).payment) is not None else None,
}
