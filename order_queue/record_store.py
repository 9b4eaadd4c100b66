"""The PostgreSQL table of completed orders. The table serves reports, and lookups of evicted orders."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
import psycopg
from msgspec.structs import asdict
from psycopg.rows import dict_row
from psycopg.sql import SQL, Identifier, Placeholder
from psycopg.types.json import Jsonb

from utils.domain.order_record import OrderRecord
from utils.observe import metrics
from utils.schema import migrate

CONNECT_TIMEOUT_S: Final = 5
TIMEOUT_S: Final = 10.0

COMPONENT: Final = "order_records"
# Schema migrations (see utils.schema). Released steps must not change, not even their comments.
STEPS: Final = (
    b"""
CREATE TABLE IF NOT EXISTS order_records (
    order_id           text PRIMARY KEY,
    state              text NOT NULL CHECK (state IN ('approved', 'rejected')),
    -- The queue's log indexes at which the order arrived and ended.
    position           bigint NOT NULL,
    ended_index        bigint NOT NULL,
    -- Keyed hash of the request's body.
    fingerprint        bytea NOT NULL,
    risk_score         integer NOT NULL,
    reasons            jsonb NOT NULL,
    confirmation_code  text NOT NULL,
    -- From here on NULL for an order that verification rejected.
    items              jsonb,
    shipping_cents     bigint,
    amount_cents       bigint,
    payment_method     text,
    payment_brand      text,
    payment_last_four  text,
    suggested_books    jsonb,
    discount_code      text,
    clock              jsonb,
    customer_hash      text,
    accepted_at        timestamptz,
    recorded_at        timestamptz NOT NULL DEFAULT now()
);
-- Packed events (utils.clocks.story).
ALTER TABLE order_records ADD COLUMN IF NOT EXISTS story bytea[] NOT NULL DEFAULT '{}';
CREATE INDEX IF NOT EXISTS order_records_by_age ON order_records (recorded_at, ended_index);
-- Suggestions ask for a customer's latest orders.
CREATE INDEX IF NOT EXISTS order_records_by_customer ON order_records (customer_hash, ended_index)
""",
    b"""
ALTER TABLE order_records
    -- NULL for an order that no operator has taken back.
    ADD COLUMN refund jsonb,
    -- The queue's log index since which the record is as it is; 0 where an earlier program wrote it.
    ADD COLUMN changed_index bigint NOT NULL DEFAULT 0
""",
    b"""
ALTER TABLE order_records
    -- Sealed (utils/sealing.py). Empty if there is nothing to deliver the order by, or if that was erased.
    ADD COLUMN delivery bytea NOT NULL DEFAULT '',
    -- NULL for an order that no operator has sent.
    ADD COLUMN sent jsonb,
    ADD COLUMN erased_index bigint NOT NULL DEFAULT 0;
CREATE INDEX order_records_by_position ON order_records (position);
CREATE INDEX order_records_to_be_sent ON order_records (position)
    WHERE state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '';
CREATE INDEX order_records_with_customer ON order_records (recorded_at) WHERE customer_hash <> ''
""",
    b"""
ALTER TABLE order_records
    -- NULL in the rows of earlier programs, which means euros, no tax and no email.
    ADD COLUMN currency text,
    ADD COLUMN tax_cents bigint,
    ADD COLUMN tax_percent text,
    ADD COLUMN notify boolean,
    ADD COLUMN mails jsonb,
    ADD COLUMN revised_index bigint,
    -- From here on NULL if the payment was simulated.
    ADD COLUMN terms jsonb,
    ADD COLUMN bill jsonb,
    -- Derived from the record, for filters.
    ADD COLUMN bill_state text,
    ADD COLUMN is_to_be_sent boolean,
    ADD COLUMN needs_personal_data boolean;
DROP INDEX order_records_to_be_sent;
CREATE INDEX order_records_to_be_sent ON order_records (position)
    WHERE state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '' AND is_to_be_sent IS NOT FALSE;
CREATE INDEX order_records_by_bill_state ON order_records (bill_state, position) WHERE bill_state IS NOT NULL
""",
)

# This condition is the SQL form of OrderRecord.is_to_be_sent. Its first line is the condition of the index
# order_records_to_be_sent. Its second line leaves out test orders.
_TO_BE_SENT: Final = SQL("""
state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '' AND is_to_be_sent IS NOT FALSE
AND (bill_state IS NOT NULL OR position >= %(test_below)s)
""")
# These columns hold the record's properties of the same names, but only if the order has a bill.
_DERIVED: Final = ("is_to_be_sent", "needs_personal_data")

# Each string or integer field of an order is stored in the column of the same name.
_COLUMNS: Final = (
    "order_id", "state", "position", "ended_index", "fingerprint", "risk_score", "reasons", "confirmation_code",
    "items", "shipping_cents", "amount_cents", "payment_method", "payment_brand", "payment_last_four",
    "suggested_books", "discount_code", "clock", "customer_hash", "accepted_at", "story", "refund", "changed_index",
    "delivery", "sent", "erased_index", "currency", "tax_cents", "tax_percent", "notify", "mails", "revised_index",
    "terms", "bill", "bill_state", *_DERIVED,
)  # fmt: skip
# Only these columns change after an order is completed.
_CHANGING: Final = (
    "refund", "story", "changed_index", "delivery", "customer_hash", "sent", "erased_index", "mails", "revised_index",
    "terms", "bill", "bill_state", *_DERIVED,
)  # fmt: skip

# The `changed_index` check stops a deposed leader from overwriting a newer record.
_INSERT: Final = SQL("""
INSERT INTO order_records ({}) VALUES ({}) ON CONFLICT (order_id) DO UPDATE SET {}
WHERE EXCLUDED.changed_index > EXCLUDED.ended_index AND order_records.changed_index < EXCLUDED.changed_index
""").format(
    SQL(", ").join(map(Identifier, _COLUMNS)),
    SQL(", ").join(map(Placeholder, _COLUMNS)),
    SQL(", ").join(SQL("{0} = EXCLUDED.{0}").format(Identifier(name)) for name in _CHANGING),
)

# The query uses WITH TIES because two orders can have the same position. That happens if the queue loses its data and
# restarts its positions at 1.
_LIST: Final = SQL("""
SELECT * FROM order_records
WHERE position > %(after)s
    AND (NOT %(to_be_sent)s OR ({}))
    AND (%(packing_list)s = '' OR sent->>'packing_list' = %(packing_list)s)
    AND (cardinality(%(bill_states)s::text[]) = 0 OR bill_state = ANY(%(bill_states)s))
ORDER BY position FETCH FIRST %(count)s ROWS WITH TIES
""").format(_TO_BE_SENT)

# Selects the orders whose personal data is due for erasure. An order qualifies `age_s` seconds after it was completed
# or, if it was shipped, `age_s` seconds after shipping.
_ERASABLE: Final = SQL("""
SELECT order_id FROM order_records
WHERE recorded_at < now() - make_interval(secs => %(age_s)s)
    AND coalesce(to_timestamp((sent->>'sent_at_ms')::bigint / 1000.0), recorded_at)
        < now() - make_interval(secs => %(age_s)s)
    AND customer_hash <> '' AND NOT coalesce(needs_personal_data, {})
ORDER BY recorded_at LIMIT %(count)s
""").format(_TO_BE_SENT)

_RECORDED_BEFORE: Final = """
SELECT ended_index FROM order_records WHERE recorded_at < now() - make_interval(secs => %s)
ORDER BY recorded_at DESC, ended_index DESC LIMIT 1
"""


class OrderFilter(msgspec.Struct, frozen=True):
    """Matches orders whose position is above `after`. The other fields, if set, narrow the match further."""

    after: int = 0
    to_be_sent: bool = False
    packing_list: str = ""
    bill_states: list[str] = []
    # See `QueueMachine.test_below`.
    test_below: int = 0

    def includes(self, record: OrderRecord) -> bool:
        return (
            record.position > self.after
            and (record.is_to_be_sent or not self.to_be_sent)
            and (not self.packing_list or record.packing_list == self.packing_list)
            and (not self.bill_states or (record.bill is not None and record.bill.state in self.bill_states))
        )


class RecordStore:
    """Connects on first use, and reconnects after any failure. Calls are serialized on one connection.

    Every method may raise psycopg.Error, OSError or TimeoutError.
    """

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn
        self._connection: psycopg.AsyncConnection[dict[str, Any]] | None = None
        self._lock = asyncio.Lock()

    async def write(self, records: Sequence[OrderRecord]) -> None:
        """Writes all records in one transaction. The write is idempotent."""
        async with self._cursor() as cursor, cursor.connection.transaction():
            await cursor.executemany(_INSERT, [_row(record) for record in records])

    async def read(self, order_id: str) -> OrderRecord | None:
        async with self._cursor() as cursor:
            found = await cursor.execute("SELECT * FROM order_records WHERE order_id = %s", (order_id,))
            row = await found.fetchone()
        return None if row is None else _record(row)

    async def find(self, wanted: OrderFilter, count: int) -> list[OrderRecord]:
        """Returns the first `count` matching records by position, and any that tie with the last one."""
        async with self._cursor() as cursor:
            rows = await (await cursor.execute(_LIST, {**asdict(wanted), "count": count})).fetchall()
        return [_record(row) for row in rows]

    async def erasable(self, age_s: float, count: int, test_below: int = 0) -> list[str]:
        """Returns the ids of orders whose personal data is due for erasure.

        These orders are more than `age_s` seconds old, and the shop no longer needs their personal data.
        """
        async with self._cursor() as cursor:
            parameters = {"age_s": age_s, "count": count, "test_below": test_below}
            rows = await (await cursor.execute(_ERASABLE, parameters)).fetchall()
        return [row["order_id"] for row in rows]

    async def recorded_before(self, age_s: float) -> int:
        """Returns a log index: all orders completed up to it were written to PostgreSQL over `age_s` seconds ago.

        Returns 0 if no order is that old.
        """
        async with self._cursor() as cursor:
            row = await (await cursor.execute(_RECORDED_BEFORE, (age_s,))).fetchone()
        return 0 if row is None else int(row["ended_index"])

    async def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            await connection.close()

    @contextlib.asynccontextmanager
    async def _cursor(self) -> AsyncIterator[psycopg.AsyncCursor[dict[str, Any]]]:
        # If a call times out while waiting for the lock, it must not close the connection that another call is using.
        async with asyncio.timeout(TIMEOUT_S), self._lock:
            try:
                if self._connection is None:
                    self._connection = await psycopg.AsyncConnection.connect(
                        self._dsn, autocommit=True, connect_timeout=CONNECT_TIMEOUT_S, row_factory=dict_row
                    )
                    await migrate(self._connection, COMPONENT, STEPS)
                async with self._connection.cursor() as cursor:
                    with metrics.timed("db.client.operation.duration", {"db.system.name": "postgresql"}):
                        yield cursor
            except BaseException:
                await self.close()
                raise


def _row(record: OrderRecord) -> dict[str, Any]:
    """Returns a value for every column. The result also has other keys, which the query ignores."""
    row = dict.fromkeys(_COLUMNS) | asdict(record)
    if (order := record.order) is not None:
        row |= asdict(order) | {
            "items": _json_list(order.items),
            "payment_method": order.instrument.method.value,
            "payment_brand": order.instrument.brand,
            "payment_last_four": order.instrument.last_four,
            "suggested_books": _json_list(order.suggested_books),
            "clock": Jsonb(order.clock),
            "accepted_at": datetime.fromtimestamp(order.accepted_at_ms / 1_000, UTC),
            "terms": order.terms and Jsonb(asdict(order.terms)),
        }
    if (bill := record.bill) is not None:
        row |= {"bill": Jsonb(msgspec.to_builtins(bill)), "bill_state": bill.state.value}
        row |= {name: getattr(record, name) for name in _DERIVED}
    return row | {
        "state": record.state.value,
        "reasons": _json_list(record.reasons),
        "story": list(record.story),
        "mails": _json_list(record.mails) if record.mails else None,
        "refund": None if record.refund is None else Jsonb(asdict(record.refund)),
        "changed_index": record.changed_index,
        "sent": Jsonb(asdict(record.sent)) if record.sent is not None and record.is_sent else None,
    }


def _json_list(values: Sequence[msgspec.Struct]) -> Jsonb:
    return Jsonb(msgspec.to_builtins(values))


def _record(row: dict[str, Any]) -> OrderRecord:
    # Rows written by earlier versions have NULL in the newer columns. Omit those values, so that the fields get their
    # defaults.
    values = {name: value for name, value in row.items() if value is not None}
    if "items" in values:
        values["order"] = values | {
            "instrument": {name: row[f"payment_{name}"] for name in ("method", "brand", "last_four")},
            "accepted_at_ms": round(row["accepted_at"].timestamp() * 1_000),
        }
    return msgspec.convert(values, OrderRecord)
