"""The shop's queries of the completed orders in PostgreSQL. record_search.py has the SQL of the searches."""

import asyncio
import enum
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

import msgspec
from psycopg.sql import SQL, Identifier

from bookstore.shop.extensions.order_queue import record_search as search
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.orders.order_lists import TO_ERASE_AGAIN
from bookstore.shop.rules.record.entries import EntrySum
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.records.record_store import INCARNATION, STORE_ERRORS, TIMEOUT_S, RecordStore
from order_queue.records.rows import BATCH, Row, as_batch
from utils.identity.permissions import ORDER_QUEUE
from utils.observe.logging import get_logger
from utils.rpc.skipped_orders import SkippedOrder, SkippedOrders, of_type
from utils.runtime.tasks import Tasks
from utils.storage import postgres

log = get_logger()

# Deriving a batch blocks the event loop, and other calls wait for the connection.
_DERIVE_BATCH: Final = 200
# No index finds discount codes, and other calls wait for the connection. So one search reads only this many orders.
_CODES_PAGE: Final = 5_000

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
UPDATE order_records SET {}, derived_index = derived.changed_index, copies_index = derived.changed_index,
    ledger_index = derived.changed_index, tags_index = derived.changed_index
FROM {} AS derived
WHERE order_records.order_id = derived.order_id AND order_records.changed_index = derived.changed_index
""").format(SQL(", ").join(SQL("{0} = derived.{0}").format(Identifier(name)) for name in search.COLUMNS), BATCH)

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

# PostgreSQL overestimates the rows in a JSON column. It would spend more time compiling than summing, and in a large
# table it would start worker processes for one month.
_BEGIN_SUM: Final = (
    "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY",
    "SET LOCAL jit = off",
    "SET LOCAL max_parallel_workers_per_gather = 0",
)


class _Progress(enum.Enum):
    DONE = enum.auto()
    MORE = enum.auto()
    # Only rows that meet a bug are left. Searches then do without the derived columns, and sums fail.
    STUCK = enum.auto()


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


class ShopRecordStore(RecordStore):
    """Also searches and sums the completed orders. Every method may raise one of STORE_ERRORS."""

    def __init__(self, dsn: str) -> None:
        super().__init__(dsn, SHOP_ROWS)
        self._deriving = Tasks()
        # The position after which the next search for discount codes begins.
        self._codes_after = 0

    async def find(self, wanted: RecordFilter, count: int) -> list[ShopRecord | SkippedOrder]:
        """Returns the first `count` matching records by position, and any that tie with the last one.

        While the rows of an earlier version are being derived, the result also has records that do not match.
        A row that cannot be converted keeps its place as a SkippedOrder.
        """
        # Nearly always all rows are derived, so the search shares a round trip with that check.
        underived, rows = await asyncio.gather(
            self._read(_UNDERIVED, (1,)), search.find(self._read, wanted, count, is_derived=True)
        )
        if underived:
            rows = await search.find(self._read, wanted, count, is_derived=await self._derive())
        return [_record_or_skipped(row) for row in rows]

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

    async def recorded_times(self, order_ids: Sequence[str]) -> dict[str, int]:
        """Returns when each order was first written, in Unix milliseconds. Unknown orders are left out."""
        query = "SELECT order_id, recorded_at FROM order_records WHERE order_id = ANY(%s)"
        rows = await self._read(query, (list(order_ids),))
        return {row["order_id"]: round(row["recorded_at"].timestamp() * 1_000) for row in rows}

    async def close(self) -> None:
        await self._deriving.close()
        await super().close()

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
            progress = await self._pool.run(_derive_batch, TIMEOUT_S)
            if progress is _Progress.DONE:
                return True
            if progress is _Progress.MORE and not self._deriving:
                self._deriving.start(self._derive_all())
        return False

    async def _derive_all(self) -> None:
        try:
            while await self._pool.run(_derive_batch, TIMEOUT_S) is _Progress.MORE:
                pass
        except STORE_ERRORS as error:
            log.warning("cannot prepare old orders for searches; the next search continues", error=str(error))


def _record_or_skipped(row: Row) -> ShopRecord | SkippedOrder:
    skipped = SkippedOrders(ORDER_QUEUE)
    with skipped.on_bug(row["order_id"], row["position"]):
        record = of_type(ShopRecord, SHOP_ROWS.record_of(row))
    return skipped.by_id[row["order_id"]] if skipped else record


async def _derive_batch(connection: postgres.Connection) -> _Progress:
    """Fills the search columns of rows that an earlier version wrote."""
    cursor = await connection.execute(_UNDERIVED, (_DERIVE_BATCH,), prepare=False)
    rows = await cursor.fetchall()
    skipped = SkippedOrders(ORDER_QUEUE)
    derived = []
    for row in rows:
        with skipped.on_bug(row["order_id"], row["position"]):
            derived.append(_derived(row))
    if derived:
        await connection.execute(_DERIVE, (as_batch(derived),), prepare=False)
    if derived and len(rows) == _DERIVE_BATCH:
        return _Progress.MORE
    return _Progress.STUCK if skipped else _Progress.DONE


def _derived(row: Row) -> Row:
    identity = {"order_id": row["order_id"], "changed_index": row["changed_index"]}
    return identity | search.columns(SHOP_ROWS.record_of(row))
