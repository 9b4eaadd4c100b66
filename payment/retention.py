"""Bounds the payments of a cluster, whose journal is in memory. A single process keeps all of them on its disk.

Only the payment of a fully acknowledged order is evicted. Such an order cannot be prepared again, so it is never
charged twice, and its record in the queue has the amount and the codes. The journal keeps one number in their place:
below the position `evicted_below`, a missing payment is no sign of a loss.

| for an evicted payment | the result |
|---|---|
| a refund | It succeeds, because the queue requests one only for an approved order, and only once. |
| the audit | It counts the payment as not checked. |
| a rebuild | It skips the order, and raises no alarm. |
"""

import sqlite3
from collections.abc import Mapping
from typing import Final

# These take 7 MiB. A snapshot copies them, and an eviction reads them, on the event loop.
PAYMENTS_MAX: Final = 20_000
# The journal's version that adds the table `retention`.
RETENTION_SINCE: Final = 6
# Finding the oldest payments reads the whole table, so they are evicted in batches of this fraction of the limit.
_BATCH_DIVISOR: Final = 50

# A payment's order lies below the position in its column `below`. That is 0 if the order finished before the journal
# had a limit. These payments are the oldest, and there may be too many of them to sort.
_FROM_BEFORE_THE_LIMIT: Final = """
    SELECT order_id, :finished_below FROM payments
    WHERE below = 0 AND order_id NOT IN (SELECT order_id FROM records)
    ORDER BY order_id LIMIT :count
"""
_OLDEST: Final = """
    SELECT order_id, below FROM payments
    WHERE below BETWEEN 1 AND :finished_below AND order_id NOT IN (SELECT order_id FROM records)
    ORDER BY below, order_id LIMIT :count
"""


class Retention:
    """The journal's limit, and the age of its payments. It changes nothing until a command of the log sets a limit."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    @property
    def payments_max(self) -> int:
        """0 means no limit."""
        if not self._has_table():
            return 0
        (payments_max,) = self._database.execute("SELECT payments_max FROM retention").fetchone()
        return int(payments_max)

    @property
    def evicted_below(self) -> int:
        if not self._has_table():
            return 0
        (position,) = self._database.execute("SELECT evicted_below FROM retention").fetchone()
        return int(position)

    def limit(self, payments_max: int) -> None:
        self._database.execute("UPDATE retention SET payments_max = ?", (payments_max,))

    def note_positions(self, positions: Mapping[str, int]) -> None:
        """Ranks payments for eviction. `positions` is by order id, and never makes a payment older."""
        if self.payments_max:
            rows = [(position + 1, order_id) for order_id, position in positions.items()]
            self._database.executemany("UPDATE payments SET below = max(below, ?) WHERE order_id = ?", rows)

    def evict(self, finished_below: int, added: int) -> None:
        """Evicts at most one batch more than the `added` payments, so that a large old journal shrinks gradually."""
        payments_max = self.payments_max
        if not payments_max:
            return
        (stored,) = self._database.execute("SELECT count(*) FROM payments").fetchone()
        excess = stored - payments_max
        batch = max(1, payments_max // _BATCH_DIVISOR)
        if excess < batch:
            return
        wanted = {"finished_below": finished_below, "count": min(excess, added + batch)}
        oldest = self._database.execute(_FROM_BEFORE_THE_LIMIT, wanted).fetchall()
        if not oldest:
            oldest = self._database.execute(_OLDEST, wanted).fetchall()
        self._database.executemany("DELETE FROM payments WHERE order_id = ?", [(order_id,) for order_id, _ in oldest])
        highest = max((below for _, below in oldest), default=0)
        self._database.execute("UPDATE retention SET evicted_below = max(evicted_below, ?)", (highest,))

    def release_free_pages(self) -> None:
        """SQLite keeps the pages of a journal that has shrunk, and snapshots copy them. Call outside a transaction."""
        (free,) = self._database.execute("PRAGMA freelist_count").fetchone()
        (pages,) = self._database.execute("PRAGMA page_count").fetchone()
        if 2 * free < pages:
            return
        # Compacting copies every payment, so it waits until few are left.
        (stored,) = self._database.execute("SELECT count(*) FROM payments").fetchone()
        if stored <= self.payments_max:
            self._database.executescript("PRAGMA temp_store = MEMORY; VACUUM;")

    def _has_table(self) -> bool:
        (version,) = self._database.execute("PRAGMA user_version").fetchone()
        return bool(version >= RETENTION_SINCE)
