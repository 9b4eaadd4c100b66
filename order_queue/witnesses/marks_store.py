"""PostgreSQL as a witness. Every method may raise one of STORE_ERRORS."""

import asyncio
from typing import Final

from order_queue.records.archive_store import ArchiveStore
from order_queue.records.rows import RowFormat
from utils.pb.witness_pb2 import KnownOrder, Marks

# The table is no step of the schema, so an earlier version keeps working. It is in no backup: the queue fills it again.
TABLE: Final = "shop_marks"
# The lock's id is arbitrary. Without it, concurrent CREATE ... IF NOT EXISTS statements of two nodes race.
_CREATE: Final = """
SELECT pg_advisory_xact_lock(7402116);
CREATE TABLE IF NOT EXISTS shop_marks (
    is_only_row    boolean PRIMARY KEY DEFAULT true CHECK (is_only_row),
    identity       text NOT NULL,
    version        bigint NOT NULL,
    queue_index    bigint NOT NULL,
    database_index bigint NOT NULL
)
"""
# The `version` check stops a deposed leader from undoing an accepted loss.
_WRITE: Final = """
INSERT INTO shop_marks VALUES (true, %s, %s, %s, %s) ON CONFLICT (is_only_row) DO UPDATE
SET identity = EXCLUDED.identity, version = EXCLUDED.version, queue_index = EXCLUDED.queue_index,
    database_index = EXCLUDED.database_index
WHERE shop_marks.version <= EXCLUDED.version
"""
_ORDERS: Final = "SELECT order_id, position, greatest(changed_index, ended_index) AS changed_index FROM order_records"
_SCAN_TIMEOUT_S: Final = 120.0


class MarksStore(ArchiveStore):
    def __init__(self, dsn: str, rows: RowFormat) -> None:
        super().__init__(dsn, rows)
        self._scanned_in: tuple[int, str] | None = None
        self._last_changed: list[KnownOrder] = []

    async def marks(self, term: int) -> Marks:
        """The orders are the newest one, and the one that had changed last when the queue's `term` began."""
        # This reads the whole table. Within a term, only the queue itself changes orders.
        if (now := (term, await self.incarnation())) != self._scanned_in:
            await self._query(_CREATE)
            rows = await self._query(f"{_ORDERS} ORDER BY 3 DESC LIMIT 1", timeout_s=_SCAN_TIMEOUT_S)
            self._scanned_in = now
            self._last_changed = [KnownOrder(**row) for row in rows]
        newest_rows, rows = await asyncio.gather(
            self._read(f"{_ORDERS} ORDER BY position DESC LIMIT 1"),
            self._read("SELECT identity, queue_index, database_index FROM shop_marks"),
        )
        newest = [KnownOrder(**row) for row in newest_rows]
        marks = Marks(orders=[*newest, *self._last_changed], **(rows[0] if rows else {}))
        marks.queue_index = max([marks.queue_index, *(order.changed_index for order in marks.orders)])
        return marks

    async def write_marks(self, identity: str, version: int, queue_index: int, database_index: int) -> None:
        await self._query(_WRITE, (identity, version, queue_index, database_index))
