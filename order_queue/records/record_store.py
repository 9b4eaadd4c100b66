"""The PostgreSQL table of completed orders. The table serves reports, and lookups of evicted orders."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final

import msgspec
import psycopg
from msgspec.structs import asdict
from psycopg.adapt import PyFormat
from psycopg.rows import dict_row
from psycopg.sql import SQL, Identifier, Placeholder
from psycopg.types.json import Jsonb

from bookstore.shop.extensions.order_queue import record_search as search
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.orders.order_lists import TO_ERASE_AGAIN
from bookstore.shop.rules.record.entries import EntrySum
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.records.record_schema import COMPONENT, STEPS
from utils.domain.order import QueuedOrder
from utils.observe.logging import get_logger
from utils.runtime.tasks import Tasks
from utils.storage import postgres
from utils.storage.postgres_pool import Pool
from utils.storage.schema import migrate

log = get_logger()

STORE_ERRORS: Final = (psycopg.Error, OSError, TimeoutError)
TIMEOUT_S: Final = 10.0
# A leader that freezes in a transaction must not keep the next leader from writing the same rows.
_SESSION: Final = f"-c idle_in_transaction_session_timeout={TIMEOUT_S:.0f}s"
# A migration builds indexes over all orders. If it timed out, it would start again from the beginning.
_MIGRATION_TIMEOUT_S: Final = 120.0
# Counting reads every order.
_COUNT_TIMEOUT_S: Final = 120.0
# Deriving a batch blocks the event loop, and other calls wait for the connection.
_DERIVE_BATCH: Final = 200
# Converting and sending a row blocks the event loop for up to a millisecond.
_WRITE_BATCH: Final = 25
# No index finds discount codes, and other calls wait for the connection. So one search reads only this many orders.
_CODES_PAGE: Final = 5_000

# Each of these columns holds the log index of the change from which some search columns were derived.
_MARKERS: Final = ("derived_index", "copies_index", "ledger_index", "tags_index")

# Only these columns change after an order is completed.
_CHANGING: Final = (
    "refund", "story", "changed_index", "delivery", "customer_hash", "sent", "erased_index", "mails", "revised_index",
    "terms", "bill", "bill_state", "is_to_be_sent", "needs_personal_data", "review_reasons", *search.COLUMNS,
    *_MARKERS, "entries", "ready", "note", "withdrawals", "more_fields", "discount_code",
)  # fmt: skip
# These fields of an order are stored in the columns of the same names.
_ORDER_COLUMNS: Final = (
    "order_id", "items", "shipping_cents", "amount_cents", "suggested_books", "risk_score", "discount_code", "clock",
    "customer_hash", "currency", "tax_cents", "tax_percent", "notify", "terms", "review_reasons", "adjustments",
    "from_lab",
)  # fmt: skip
_COLUMNS: Final = sorted({
    "state", "position", "ended_index", "fingerprint", "reasons", "confirmation_code", "payment_method",
    "payment_brand", "payment_last_four", "accepted_at", *_ORDER_COLUMNS, *_CHANGING,
})  # fmt: skip
# All other stored fields of a record and of its order share the column `more_fields`, which omits these defaults.
_MORE_FIELDS: Final = {
    field.name: field.default
    for field in (*msgspec.structs.fields(ShopRecord), *msgspec.structs.fields(QueuedOrder))
    if field.encode_name
    not in (*_COLUMNS, "order", "instrument", "accepted_at_ms", "is_test", "orders_ahead", "recorded_at_ms")
}

# The `changed_index` check stops a deposed leader from overwriting a newer record.
_INSERT: Final = SQL("""
INSERT INTO order_records ({}) VALUES ({}) ON CONFLICT (order_id) DO UPDATE SET {}
WHERE EXCLUDED.changed_index > EXCLUDED.ended_index AND order_records.changed_index < EXCLUDED.changed_index
""").format(
    SQL(", ").join(map(Identifier, _COLUMNS)),
    # In a text array, psycopg would escape and quote each event of the history.
    SQL(", ").join(Placeholder(name, PyFormat.BINARY if name == "story" else PyFormat.AUTO) for name in _COLUMNS),
    SQL(", ").join(SQL("{0} = EXCLUDED.{0}").format(Identifier(name)) for name in _CHANGING),
)

# Every search runs this query. PostgreSQL expects nearly all rows to match, and would scan the table if any index but
# those of the rows to derive had this sort order. The condition is that of order_records_to_derive_with_tags.
_UNDERIVED: Final = """
SELECT * FROM order_records
WHERE derived_index IS DISTINCT FROM changed_index
    OR state = 'approved'
    AND (copies_index IS DISTINCT FROM changed_index OR ledger_index IS DISTINCT FROM changed_index
        OR tags_index IS DISTINCT FROM changed_index AND (bill IS NOT NULL OR erased_index > 0))
ORDER BY changed_index DESC LIMIT %s
"""
# The `changed_index` check skips a row that was changed after it was read.
_DERIVE: Final = SQL("""
UPDATE order_records SET {}, derived_index = changed_index, copies_index = changed_index, ledger_index = changed_index,
    tags_index = changed_index
WHERE order_id = %(order_id)s AND changed_index = %(changed_index)s
""").format(SQL(", ").join(SQL("{} = {}").format(Identifier(name), Placeholder(name)) for name in search.COLUMNS))

# Selects the orders whose personal data is due for erasure. An order qualifies `age_s` seconds after it was completed
# or, if it was shipped, `age_s` seconds after shipping.
_DUE: Final = SQL("""
SELECT order_id FROM order_records
WHERE recorded_at < now() - make_interval(secs => %(age_s)s)
    AND coalesce(to_timestamp((sent->>'sent_at_ms')::bigint / 1000.0), recorded_at)
        < now() - make_interval(secs => %(age_s)s)
    AND NOT {}
""").format(SQL(search.NEEDS_PERSONAL_DATA))
# Each alternative has an index. One without would make PostgreSQL read every order.
_ERASABLE: Final = _DUE + SQL("""
    AND (customer_hash <> '' OR note IS NOT NULL OR withdrawals @? '$[*].statement' OR tags @> %(again)s::text[])
ORDER BY recorded_at LIMIT %(count)s
""")
_ERASABLE_CODES: Final = _DUE + SQL("""
    AND position > %(after)s AND position <= %(last)s AND discount_code <> ''
ORDER BY position LIMIT %(count)s
""")
_PAGE_END: Final = """
SELECT count(*) AS orders, max(position) AS last
FROM (SELECT position FROM order_records WHERE position > %s ORDER BY position LIMIT %s) AS page
"""

_RECORDED_BEFORE: Final = """
SELECT ended_index FROM order_records WHERE recorded_at < now() - make_interval(secs => %s)
ORDER BY recorded_at DESC, ended_index DESC LIMIT 1
"""

_OUTCOMES: Final = """
SELECT state, coalesce(reasons->0->>'code', '') AS reason, count(*) AS orders FROM order_records
WHERE ended_index <= %s AND order_id <> ALL(%s) GROUP BY 1, 2
"""

INCARNATION: Final = "SELECT concat(pg_postmaster_start_time(), pg_relation_filenode('order_records')) AS incarnation"

# PostgreSQL overestimates the rows in a JSON column. It would spend more time compiling than summing, and in a large
# table it would start worker processes for one month.
_BEGIN_SUM: Final = (
    "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY",
    "SET LOCAL jit = off",
    "SET LOCAL max_parallel_workers_per_gather = 0",
)


class CommittedSums(msgspec.Struct, frozen=True):
    """The copies that the recorded orders hold, by book key. See bookstore/shop/rules/orders/copies.py."""

    committed: dict[str, int]
    changing: dict[str, int]
    # Identifies the table that was read. See `ArchiveStore.incarnation`.
    incarnation: str


class EntrySums(msgspec.Struct, frozen=True):
    """The sums of the recorded orders' ledger entries."""

    sums: list[EntrySum]
    incarnation: str


class RecordStore:
    """Writes, reads and searches the completed orders in PostgreSQL.

    It connects on first use, and reconnects after any failure. It has one connection, so writes keep their order.
    Concurrent reads share a round trip. Every method may raise one of STORE_ERRORS.
    """

    def __init__(self, dsn: str, before_write: Callable[[], Awaitable[None]] | None = None) -> None:
        """`before_write` may forbid a write of orders, by raising one of STORE_ERRORS."""
        self._before_write = before_write
        connect = partial(postgres.connect, dsn, "order_queue", options=_SESSION)
        self._pool = Pool(connect, connections_max=1, set_up=_set_up)
        self._deriving = Tasks()
        # The position after which the next search for discount codes begins.
        self._codes_after = 0

    @property
    def server(self) -> str:
        """Identifies the server of the latest connection."""
        return self._pool.server

    async def write(self, records: Sequence[ShopRecord]) -> None:
        """Writes all records in one transaction. The write is idempotent."""
        if self._before_write is not None:
            await self._before_write()
        await self._pool.run(partial(_write, records), TIMEOUT_S)

    async def read(self, order_id: str) -> ShopRecord | None:
        rows = await self._read("SELECT * FROM order_records WHERE order_id = %s", (order_id,))
        return _record(rows[0]) if rows else None

    async def page(self, after_position: int, count: int) -> list[ShopRecord]:
        """Returns the next `count` records by position, and any that tie with the last one."""
        query = "SELECT * FROM order_records WHERE position > %s ORDER BY position FETCH FIRST (%s) ROWS WITH TIES"
        return [_record(row) for row in await self._read(query, (after_position, count))]

    async def find(self, wanted: RecordFilter, count: int) -> list[ShopRecord]:
        """Returns the first `count` matching records by position, and any that tie with the last one.

        While the rows of an earlier version are being derived, the result also has records that do not match.
        """
        # Nearly always all rows are derived, so the search shares a round trip with that check.
        underived, rows = await asyncio.gather(
            self._read(_UNDERIVED, (1,)), search.find(self._read, wanted, count, is_derived=True)
        )
        if underived:
            rows = await search.find(self._read, wanted, count, is_derived=await self._derive())
        return [_record(row) for row in rows]

    async def counts(self, filters: Mapping[str, RecordFilter], limit: int, excluding: Sequence[str]) -> dict[str, int]:
        """Counts each filter's orders up to `limit`, without those in `excluding`. Omits a count that is not exact."""
        counting = asyncio.gather(*(search.count(self._read, wanted, limit, excluding) for wanted in filters.values()))
        underived, counts = await asyncio.gather(self._read(_UNDERIVED, (1,)), counting)
        if underived:
            return {}
        return {name: count for name, count in zip(filters, counts, strict=True) if count is not None}

    async def entry_sums(self, boundaries_ms: Sequence[int], excluding: Sequence[str]) -> EntrySums | None:
        """Sums each period, without the orders in `excluding`. Returns None while some rows are not derived."""
        summed = await self._sum(*search.entry_sums_query(boundaries_ms, excluding))
        if summed is None:
            return None
        rows, incarnation = summed
        return EntrySums(sums=msgspec.convert(rows, list[EntrySum]), incarnation=incarnation)

    async def committed(
        self, book_keys: Collection[str], after: str, count: int, excluding: Sequence[str]
    ) -> CommittedSums | None:
        """Sums the first `count` books after the key `after`. Returns None while some rows are not derived."""
        summed = await self._sum(*search.committed_query(book_keys, after, count, excluding))
        if summed is None:
            return None
        rows, incarnation = summed
        return CommittedSums(
            committed={row["book_key"]: row["committed"] for row in rows},
            changing={row["book_key"]: row["changing"] for row in rows},
            incarnation=incarnation,
        )

    async def erasable(self, age_s: float, count: int, test_below: int = 0) -> list[str]:
        """Returns the ids of orders whose personal data is due for erasure.

        These orders are more than `age_s` seconds old, and the shop no longer needs their personal data. They
        include erased orders that still have a discount code. Each call looks for those on the next page of the table,
        and starts over after the last one.
        """
        values = {"age_s": age_s, "count": count, "test_below": test_below, "again": [TO_ERASE_AGAIN]}
        rows = await self._query(_ERASABLE, values)
        if len(rows) < count:
            rows += await self._next_with_codes(values, count - len(rows))
        return list(dict.fromkeys(row["order_id"] for row in rows))

    async def recorded_before(self, age_s: float) -> int:
        """Returns a log index: all orders completed up to it were written to PostgreSQL over `age_s` seconds ago.

        Returns 0 if no order is that old.
        """
        rows = await self._query(_RECORDED_BEFORE, (age_s,))
        return int(rows[0]["ended_index"]) if rows else 0

    async def recorded_times(self, order_ids: Sequence[str]) -> dict[str, int]:
        """Returns when each order was first written, in Unix milliseconds. Unknown orders are left out."""
        query = "SELECT order_id, recorded_at FROM order_records WHERE order_id = ANY(%s)"
        rows = await self._read(query, (list(order_ids),))
        return {row["order_id"]: round(row["recorded_at"].timestamp() * 1_000) for row in rows}

    async def outcomes(self, up_to_index: int, excluding: Sequence[str]) -> dict[tuple[str, str], int]:
        """Counts the orders that were completed up to a log index, by state and by the code of their first reason."""
        rows = await self._query(_OUTCOMES, (up_to_index, list(excluding)), _COUNT_TIMEOUT_S)
        return {(row["state"], row["reason"]): row["orders"] for row in rows}

    async def close(self) -> None:
        await self._deriving.close()
        await self._pool.close()

    async def _next_with_codes(self, values: dict[str, Any], count: int) -> list[dict[str, Any]]:
        after = self._codes_after
        (page,) = await self._query(_PAGE_END, (after, _CODES_PAGE))
        rows = await self._query(_ERASABLE_CODES, values | {"after": after, "last": page["last"], "count": count})
        if len(rows) < count:
            self._codes_after = page["last"] if page["orders"] == _CODES_PAGE else 0
        return rows

    async def _sum(self, query: str, values: dict[str, Any]) -> tuple[list[dict[str, Any]], str] | None:
        """Returns the query's rows and the table's incarnation, or None if some rows are not derived."""

        async def read(connection: postgres.Connection) -> tuple[list[dict[str, Any]], str] | None:
            # A restore or an earlier version can write a row at any time, so the check and the sum share a snapshot.
            # psycopg's `transaction` would add round trips to the pipeline.
            async with connection.pipeline():
                for statement in _BEGIN_SUM:
                    await connection.execute(statement)
                underived = await connection.execute(_UNDERIVED, (1,), prepare=False)
                sums = await connection.execute(query, values, prepare=False)
                tables = await connection.execute(INCARNATION)
                await connection.execute("COMMIT")
            if await underived.fetchall():
                return None
            (table,) = await tables.fetchall()
            return await sums.fetchall(), table["incarnation"]

        if (summed := await self._pool.run(read, TIMEOUT_S)) is not None:
            return summed
        if not await self._derive():
            try:
                async with asyncio.timeout(TIMEOUT_S / 2):
                    await self._deriving.wait()
            except TimeoutError:
                return None
        return await self._pool.run(read, TIMEOUT_S)

    async def _derive(self) -> bool:
        """Derives a batch of rows, and returns True if none is left. The rest is derived in the background."""
        if not self._deriving:
            if await self._pool.run(_derive_batch, TIMEOUT_S):
                return True
            if not self._deriving:
                self._deriving.start(self._derive_all())
        return False

    async def _derive_all(self) -> None:
        try:
            while not await self._pool.run(_derive_batch, TIMEOUT_S):
                pass
        except STORE_ERRORS as error:
            log.warning("cannot prepare old orders for searches; the next search continues", error=str(error))

    async def _read(self, query: str, parameters: Any = None) -> list[dict[str, Any]]:
        """Returns the rows of one statement that changes nothing."""
        # A prepared statement would get one plan for all values, but the best plan depends on how rare a value is.
        return await self._pool.fetch(query, parameters, TIMEOUT_S, prepare=False)

    async def _query(self, query: Any, parameters: Any = None, timeout_s: float | None = None) -> list[dict[str, Any]]:
        """Runs a query on its own, and returns any rows. A query with parameters must be a single statement."""
        cursor = await self._pool.run(lambda connection: connection.execute(query, parameters), timeout_s or TIMEOUT_S)
        return await cursor.fetchall() if cursor.description else []


async def _set_up(connection: postgres.Connection) -> None:
    async with asyncio.timeout(_MIGRATION_TIMEOUT_S):
        await migrate(connection, COMPONENT, STEPS)
    connection.row_factory = dict_row


async def _write(records: Sequence[ShopRecord], connection: postgres.Connection) -> None:
    async with connection.transaction(), connection.pipeline(), connection.cursor() as cursor:
        await connection.make_transaction_durable()
        for start in range(0, len(records), _WRITE_BATCH):
            rows = [_row(record) for record in records[start : start + _WRITE_BATCH]]
            await cursor.executemany(_INSERT, rows)
            # psycopg yields to the event loop only if it has to wait for PostgreSQL.
            await asyncio.sleep(0)


async def _derive_batch(connection: postgres.Connection) -> bool:
    """Fills the search columns of rows that an earlier version wrote. Returns True if no such row is left."""
    cursor = await connection.execute(_UNDERIVED, (_DERIVE_BATCH,), prepare=False)
    rows = await cursor.fetchall()
    if rows:
        await cursor.executemany(_DERIVE, [row | search.columns(_record(row)) for row in rows])
    return len(rows) < _DERIVE_BATCH


def _row(record: ShopRecord) -> dict[str, Any]:
    """Returns a value for every column. The result also has other keys, which the query ignores."""
    row: dict[str, Any] = dict.fromkeys(_COLUMNS) | asdict(record) | search.columns(record)
    if (order := record.order) is not None:
        row |= asdict(order) | {name: _json(getattr(order, name)) for name in ("items", "suggested_books", "clock")}
        row |= {f"payment_{name}": str(value) for name, value in asdict(order.instrument).items()}
        row["accepted_at"] = datetime.fromtimestamp(order.accepted_at_ms / 1_000, UTC)
    if record.bill is not None:
        row["bill_state"] = record.bill.state.value
        row["is_to_be_sent"] = record.allows(Transition.HAND_OVER)
        row["needs_personal_data"] = record.needs_personal_data
    row["more_fields"] = {name: row[name] for name, usual in _MORE_FIELDS.items() if row.get(name, usual) != usual}
    for name in ("terms", "review_reasons", "adjustments", "bill", "mails", "entries", "withdrawals", "more_fields"):
        row[name] = _json(row[name]) if row[name] else None
    return row | {
        **dict.fromkeys(("changed_index", *_MARKERS), record.changed_index),
        "state": record.state.value,
        "reasons": _json(record.reasons),
        "story": list(record.history),
        "refund": None if record.refund is None else Jsonb(asdict(record.refund)),
        "ready": record.ready and Jsonb(asdict(record.ready)),
        "note": record.note or None,
        "sent": Jsonb(asdict(record.sent)) if record.sent is not None and record.is_sent else None,
    }


def _json(value: object) -> Jsonb:
    return Jsonb(value, dumps=msgspec.json.encode)


def _record(row: dict[str, Any]) -> ShopRecord:
    # Rows written by earlier versions have NULL in the newer columns. Omit those values, so that the fields get their
    # defaults.
    values = {name: value for name, value in row.items() if value is not None} | (row["more_fields"] or {})
    if "items" in values:
        values["order"] = values | {
            "instrument": {name: row[f"payment_{name}"] for name in ("method", "brand", "last_four")},
            "accepted_at_ms": round(row["accepted_at"].timestamp() * 1_000),
        }
    return msgspec.convert(values, ShopRecord)
