"""Caches which books are sold out, so that suggestions need no inventory read per order."""

import time
from collections.abc import Callable, Container
from typing import Final

from suggestions.ticks import until_next_tick_s
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import STOCK_PREFIX
from utils.db_client.watch import Changes, Watcher
from utils.rpc.errors import ServiceError
from utils.runtime.retries import repeat

REFRESH_INTERVAL_S: Final = 2.0
# Inventory data is ignored once it is older than this, because sold-out books may have been restocked in the meantime.
AGE_S_MAX: Final = 30.0


class StockWatcher:
    """Tracks inventory changes in a single background task."""

    def __init__(self, database: DatabaseClient, on_restock: Callable[[str], None] = lambda _key: None) -> None:
        """`on_restock` receives the key of each sold-out book that becomes available again."""
        self._watcher = Watcher(database, (STOCK_PREFIX,))
        self._on_restock = on_restock
        # The garbage collector would traverse a set, but skips a dict of strings.
        self._sold_out: dict[str, None] = {}

    def sold_out(self) -> Container[str]:
        """Returns the keys of the books that have no unreserved copies left.

        The result is empty if the data is stale.
        """
        fresh_at = self._watcher.fresh_at
        return self._sold_out if fresh_at is not None and time.monotonic() < fresh_at + AGE_S_MAX else ()

    async def run(self) -> None:
        """Runs until it is cancelled."""

        async def poll() -> float:
            await self.refresh()
            return until_next_tick_s(REFRESH_INTERVAL_S)

        await repeat("read the inventory", poll, every_s=REFRESH_INTERVAL_S, survives=ServiceError)

    async def refresh(self) -> None:
        """Reads the latest changes. Raises ServiceError, and the previous result is then used until it expires."""
        async for changes in self._watcher.changes():
            self._apply(changes)

    def _apply(self, changes: Changes) -> None:
        if changes.starts_over:
            self._sold_out = {}
        for entry in changes.entries:
            key = entry.key.removeprefix(STOCK_PREFIX)
            if int(entry.value) <= entry.reserved:
                self._sold_out[key] = None
            elif key in self._sold_out:
                del self._sold_out[key]
                self._on_restock(key)
