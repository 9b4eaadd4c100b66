"""Prices and stock from the database cluster, over gRPC."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from utils.catalogue.details import BookDetails, DetailsReader
from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.db_client.keys import PRICE_PREFIX, STOCK_PREFIX, price_key, stock_key
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.errors import NotFound

TIMEOUT_S: Final = 3.0
# Reading ten thousand books takes twenty pages. The read runs in the background, so no request waits for it.
SNAPSHOT_TIMEOUT_S: Final = 15.0


class Stock(msgspec.Struct, frozen=True):
    stock: int
    version: int
    reserved: int


class Snapshot(msgspec.Struct, frozen=True):
    """Prices, stock and details by title, from one node of the database."""

    prices_cents: dict[str, int]
    stock: dict[str, Stock]
    # The maximum age of the snapshot at the time of reading, or None if the age is unknown.
    stale_ms: int | None
    details: Mapping[str, BookDetails] = {}


class BlockingDatabase:
    """All calls block for a bounded time and raise `utils.rpc.errors.ServiceError`."""

    def __init__(self, runtime: BlockingRuntime, addresses: Sequence[str]) -> None:
        self._runtime = runtime
        runtime.run(self._open(addresses))

    async def _open(self, addresses: Sequence[str]) -> None:
        self._client = DatabaseClient(addresses)
        self._details = DetailsReader(self._client)

    def snapshot(self) -> Snapshot:
        """Reads from any replica, so the result may be stale."""
        return self._runtime.run(self._snapshot())

    def price_cents(self, title: str) -> int | None:
        """Returns the current price (linearizable), or None if the book is not for sale."""
        entry = self._read(price_key(title))
        return None if entry is None else int(entry.value)

    def stock(self, title: str) -> Stock | None:
        """Returns the current stock (linearizable), or None if there is no such book."""
        entry = self._read(stock_key(title))
        return None if entry is None else _stock(entry)

    def close(self) -> None:
        self._runtime.run(self._client.close())

    def _read(self, key: str) -> DatabaseEntry | None:
        try:
            return self._runtime.run(self._client.read(key, timeout_s=TIMEOUT_S))
        except NotFound:
            return None

    async def _snapshot(self) -> Snapshot:
        # Read the details first, so that every book with details also has its price and stock in the snapshot.
        details = await self._details.read(timeout_s=SNAPSHOT_TIMEOUT_S)
        prices, stock = await asyncio.gather(
            self._client.read_all_stale(PRICE_PREFIX, timeout_s=SNAPSHOT_TIMEOUT_S),
            self._client.read_all_stale(STOCK_PREFIX, timeout_s=SNAPSHOT_TIMEOUT_S),
        )
        ages = (prices.stale_ms, stock.stale_ms)
        return Snapshot(
            prices_cents={entry.key.removeprefix(PRICE_PREFIX): int(entry.value) for entry in prices.entries},
            stock={entry.key.removeprefix(STOCK_PREFIX): _stock(entry) for entry in stock.entries},
            stale_ms=None if None in ages else max(age for age in ages if age is not None),
            details=details,
        )


def _stock(entry: DatabaseEntry) -> Stock:
    return Stock(int(entry.value), entry.version, entry.reserved)
