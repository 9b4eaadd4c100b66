"""The queries with which the queue checks PostgreSQL, and the record of the last backup."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from order_queue.records.record_store import INCARNATION, RecordStore
from utils.domain.order_record import OrderRecord

_TABLES: Final = """
-- The table is lost together with the orders, after which the shop acts as if it had no backup and had accepted no
-- loss. That is the safe side, so the table needs neither a replica nor a place in a backup.
CREATE TABLE IF NOT EXISTS last_backup (
    is_only_row    boolean PRIMARY KEY DEFAULT true CHECK (is_only_row),
    finished_at_ms bigint NOT NULL,
    up_to_index    bigint NOT NULL,
    unprotected    bigint NOT NULL,
    accepted_loss  bigint NOT NULL DEFAULT 0
);
-- An earlier version may have created the table, and keeps working with these columns.
ALTER TABLE last_backup
ADD COLUMN IF NOT EXISTS location text NOT NULL DEFAULT '', ADD COLUMN IF NOT EXISTS problem text NOT NULL DEFAULT '',
ADD COLUMN IF NOT EXISTS except_ids text[] NOT NULL DEFAULT '{}';
-- The queue's nodes forget evicted changes when they restart, so those that were found to be lost are stored here.
CREATE TABLE IF NOT EXISTS lost_changes (
    order_id      text PRIMARY KEY,
    changed_index bigint NOT NULL,
    is_accepted   boolean NOT NULL DEFAULT false
)
"""
_ADD_LOST_CHANGES: Final = """
INSERT INTO lost_changes SELECT order_id, known.changed_index
FROM unnest(%s::text[], %s::bigint[]) AS known (order_id, changed_index) JOIN order_records USING (order_id)
WHERE order_records.changed_index < known.changed_index
ON CONFLICT (order_id) DO UPDATE SET changed_index = EXCLUDED.changed_index, is_accepted = false
WHERE lost_changes.changed_index < EXCLUDED.changed_index
"""
_STILL_LOST: Final = """
SELECT lost_changes.* FROM lost_changes JOIN order_records USING (order_id)
WHERE order_records.changed_index < lost_changes.changed_index ORDER BY order_id
"""
_RECORD_BACKUP: Final = """
INSERT INTO last_backup VALUES (true, extract(epoch FROM now()) * 1000, %s, 0, 0, %s, '', %s)
ON CONFLICT (is_only_row) DO UPDATE
SET finished_at_ms = EXCLUDED.finished_at_ms, up_to_index = EXCLUDED.up_to_index, unprotected = 0,
    location = EXCLUDED.location, problem = '', except_ids = EXCLUDED.except_ids
WHERE last_backup.up_to_index <= EXCLUDED.up_to_index
"""
_SET_PROBLEM: Final = """
INSERT INTO last_backup VALUES (true, 0, 0, 0, 0, '', %s) ON CONFLICT (is_only_row) DO UPDATE
SET problem = EXCLUDED.problem
"""
_ACCEPT_LOSS: Final = """
INSERT INTO last_backup VALUES (true, 0, 0, 0, %s) ON CONFLICT (is_only_row) DO UPDATE
SET accepted_loss = EXCLUDED.accepted_loss
"""
_CHANGED: Final = """
SELECT order_id, greatest(changed_index, ended_index) AS changed_index FROM order_records WHERE order_id = ANY(%s)
"""


class LastBackup(msgspec.Struct, frozen=True):
    # 0 if no backup is recorded.
    finished_at_ms: int = 0
    # The backup has every change up to this index of the queue's log.
    up_to_index: int = 0
    # The number of orders that were evicted with a later change.
    unprotected: int = 0
    # The number of lost orders that, according to the owner, no backup has.
    accepted_loss: int = 0
    # The backup's file, as the owner would find it.
    location: str = ""
    # Why backups have failed since, or "".
    problem: str = ""
    # The backup's tables lack these orders, because they could not be recorded. Only its copy of the queue has them.
    except_ids: frozenset[str] = frozenset()

    def has(self, record: OrderRecord) -> bool:
        return record.changed_index <= self.up_to_index and record.order_id not in self.except_ids


class LostChange(msgspec.Struct, frozen=True):
    order_id: str
    changed_index: int
    is_accepted: bool


class ArchiveStore(RecordStore):
    async def incarnation(self) -> str:
        """Returns a value that changes with every restart or failover, or if the table is replaced or truncated."""
        (row,) = await self._read(INCARNATION)
        return str(row["incarnation"])

    async def changed_indexes(self, order_ids: Sequence[str]) -> dict[str, int]:
        """Returns the log index of the latest stored change, for each of these orders that PostgreSQL has."""
        rows = await self._query(_CHANGED, (list(order_ids),))
        return {row["order_id"]: row["changed_index"] for row in rows}

    async def count_completed(self, up_to_index: int, excluding: Sequence[str]) -> int:
        query = "SELECT count(*) FROM order_records WHERE ended_index <= %s AND order_id <> ALL(%s)"
        (row,) = await self._query(query, (up_to_index, list(excluding)))
        return int(row["count"])

    async def prepare_last_backup(self) -> None:
        """Creates the tables that the remaining methods need."""
        await self._query(_TABLES)

    async def lost_changes(self, known: Mapping[str, int]) -> list[LostChange]:
        """Returns the changes that stored orders lack, among `known` (log index by order id) and earlier findings."""
        await self._query(_ADD_LOST_CHANGES, (list(known), list(known.values())))
        return msgspec.convert(await self._read(_STILL_LOST), list[LostChange])

    async def accept_lost_changes(self, order_ids: Sequence[str]) -> None:
        await self._query("UPDATE lost_changes SET is_accepted = true WHERE order_id = ANY(%s)", (list(order_ids),))

    async def last_backup(self) -> LastBackup:
        rows = await self._read("SELECT * FROM last_backup")
        return msgspec.convert(rows[0] if rows else {}, LastBackup)

    async def record_backup(self, up_to_index: int, location: str = "", except_ids: Sequence[str] = ()) -> None:
        await self._query(_RECORD_BACKUP, (up_to_index, location, list(except_ids)))

    async def set_backup_problem(self, problem: str) -> None:
        await self._query(_SET_PROBLEM, (problem,))

    async def set_accepted_loss(self, orders: int) -> None:
        await self._query(_ACCEPT_LOSS, (orders,))

    async def add_unprotected(self, orders: int) -> None:
        await self._query("UPDATE last_backup SET unprotected = unprotected + %s", (orders,))
