"""The PostgreSQL table of completed orders. The table serves reports, and lookups of evicted orders."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final

import psycopg
from psycopg.rows import dict_row
from psycopg.types.json import Json

from order_queue.records.record_schema import COMPONENT, STEPS
from order_queue.records.rows import Row, RowFormat
from utils.domain.order_record import OrderRecord
from utils.identity.permissions import ORDER_QUEUE
from utils.observe.logging import get_logger
from utils.rpc.skipped_orders import SkippedOrders, of_type
from utils.storage import postgres
from utils.storage.formats import ForeignFormatError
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
# One statement writes this many rows. Converting them blocks the event loop.
_WRITE_BATCH: Final = 25
_RECORDED_BEFORE: Final = """
SELECT ended_index FROM order_records WHERE recorded_at < now() - make_interval(secs => %s)
ORDER BY recorded_at DESC, ended_index DESC LIMIT 1
"""

_OUTCOMES: Final = """
SELECT state, coalesce(reasons->0->>'code', '') AS reason, count(*) AS orders FROM order_records
WHERE ended_index <= %s AND order_id <> ALL(%s) GROUP BY 1, 2
"""

INCARNATION: Final = "SELECT concat(pg_postmaster_start_time(), pg_relation_filenode('order_records')) AS incarnation"


class RecordStore:
    """Writes and reads the completed orders in PostgreSQL.

    It connects on first use, and reconnects after any failure. It has one connection, so writes keep their order.
    Concurrent reads share a round trip. Every method may raise one of STORE_ERRORS.
    """

    def __init__(self, dsn: str, rows: RowFormat, before_write: Callable[[], Awaitable[None]] | None = None) -> None:
        """`before_write` may forbid a write of orders, by raising one of STORE_ERRORS."""
        self._rows = rows
        self._before_write = before_write
        connect = partial(postgres.connect, dsn, "order_queue", options=_SESSION)
        self._pool = Pool(connect, connections_max=1, set_up=_set_up)

    @property
    def server(self) -> str:
        """Identifies the server of the latest connection."""
        return self._pool.server

    async def write(self, records: Sequence[OrderRecord]) -> None:
        """Writes all records in one transaction. The write is idempotent."""
        if self._before_write is not None:
            await self._before_write()
        await self._pool.run(partial(_write, self._rows, records), TIMEOUT_S)

    async def read(self, order_id: str) -> OrderRecord | None:
        rows = await self._read("SELECT * FROM order_records WHERE order_id = %s", (order_id,))
        return self._record_of(rows[0]) if rows else None

    async def page(self, after_position: int, count: int) -> list[OrderRecord]:
        """Returns the next `count` records by position, and any that tie with the last one."""
        query = "SELECT * FROM order_records WHERE position > %s ORDER BY position FETCH FIRST (%s) ROWS WITH TIES"
        return [self._record_of(row) for row in await self._read(query, (after_position, count))]

    async def recorded_before(self, age_s: float) -> int:
        """Returns a log index: all orders completed up to it were written to PostgreSQL over `age_s` seconds ago.

        Returns 0 if no order is that old.
        """
        rows = await self._query(_RECORDED_BEFORE, (age_s,))
        return int(rows[0]["ended_index"]) if rows else 0

    async def outcomes(self, up_to_index: int, excluding: Sequence[str]) -> dict[tuple[str, str], int]:
        """Counts the orders that were completed up to a log index, by state and by the code of their first reason."""
        rows = await self._query(_OUTCOMES, (up_to_index, list(excluding)), _COUNT_TIMEOUT_S)
        return {(row["state"], row["reason"]): row["orders"] for row in rows}

    async def close(self) -> None:
        await self._pool.close()

    def _record_of(self, row: Row) -> OrderRecord:
        """Raises Internal, which names the order, or ForeignFormatError."""
        skipped = SkippedOrders(ORDER_QUEUE, passes=lambda error: isinstance(error, ForeignFormatError))
        with skipped.on_bug(row["order_id"], row["position"]):
            record = of_type(OrderRecord, self._rows.record_of(row))
        skipped.require_none()
        return record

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


async def _write(row_format: RowFormat, records: Sequence[OrderRecord], connection: postgres.Connection) -> None:
    async with connection.transaction(), connection.pipeline():
        await connection.make_transaction_durable()
        for start in range(0, len(records), _WRITE_BATCH):
            # PostgreSQL would take None for a batch without rows.
            batch = of_type(Json, row_format.batch_of(records[start : start + _WRITE_BATCH]))
            await connection.execute(row_format.insert, (batch,))
            # psycopg yields to the event loop only if it has to wait for PostgreSQL.
            await asyncio.sleep(0)
