"""Caches which books are sold out, so that suggestions need no inventory read per order."""

import asyncio
from typing import Final

from utils.db_client.client import DatabaseClient
from utils.db_client.keys import STOCK_PREFIX
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError

log = get_logger()

REFRESH_INTERVAL_S: Final = 2.0
READ_TIMEOUT_S: Final = 3.0
# Inventory data older than this limit is ignored, because sold-out books may have been restocked since.
AGE_S_MAX: Final = 30.0


class StockWatcher:
    """Polls the inventory in one background task, and serves the latest result."""

    def __init__(self, database: DatabaseClient) -> None:
        self._database = database
        self._sold_out: frozenset[str] = frozenset()
        self._known_until = 0.0
        self._failing = False

    def sold_out(self) -> frozenset[str]:
        """Returns the titles whose copies are all sold or reserved, or an empty set if the data is too old."""
        return self._sold_out if asyncio.get_running_loop().time() < self._known_until else frozenset()

    async def run(self) -> None:
        """Runs until it is cancelled."""
        while True:
            await self.refresh()
            await asyncio.sleep(REFRESH_INTERVAL_S)

    async def refresh(self) -> None:
        """Reads the inventory once. If that fails, the previous result is used until it expires."""
        started_at = asyncio.get_running_loop().time()
        try:
            stock = await self._database.read_all_stale(STOCK_PREFIX, timeout_s=READ_TIMEOUT_S)
        except ServiceError as error:
            if not self._failing:
                log.warning("the inventory cannot be read", error=error.message)
            self._failing = True
            return
        if self._failing:
            log.info("the inventory can be read again")
        self._failing = False
        if stock.stale_ms is None:
            return
        known_until = started_at - stock.stale_ms / 1_000 + AGE_S_MAX
        # Ignore a lagging replica whose data is older than the cached result.
        if known_until < self._known_until:
            return
        self._known_until = known_until
        self._sold_out = frozenset(
            entry.key.removeprefix(STOCK_PREFIX) for entry in stock.entries if int(entry.value) <= entry.reserved
        )
