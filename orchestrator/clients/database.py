"""The settings, catalogue, prices and stock from the database cluster, over gRPC."""

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.db_client.keys import DETAILS_CHANGED, DETAILS_PREFIX, PRICE_PREFIX, STOCK_PREFIX, price_key, stock_key
from utils.db_client.watch import Changes, Watcher
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.errors import NotFound
from utils.settings import stored

TIMEOUT_S: Final = 3.0


class Stock(msgspec.Struct, frozen=True):
    stock: int
    version: int
    reserved: int


class BlockingDatabase:
    """The request threads' client of the database.

    All calls block for a bounded time and raise `utils.rpc.errors.ServiceError`.
    """

    def __init__(self, runtime: BlockingRuntime, addresses: Sequence[str]) -> None:
        self._runtime = runtime
        self._client = runtime.open(DatabaseClient, addresses)
        prefixes = (stored.PREFIX, DETAILS_CHANGED, DETAILS_PREFIX, PRICE_PREFIX, STOCK_PREFIX)
        self._watcher = Watcher(self._client, prefixes)

    @property
    def fresh_at(self) -> float | None:
        """See `Watcher.fresh_at`."""
        return self._watcher.fresh_at

    def changes(self) -> Iterator[Changes]:
        """Yields the changes to the settings and the catalogue since the last call, from any replica.

        Call this method from one thread only.
        """
        pages = self._watcher.changes()

        async def next_page() -> Changes | None:
            return await anext(pages, None)

        while (page := self._runtime.run(next_page())) is not None:
            yield page

    def details_version(self) -> int:
        """Returns the version of the key DETAILS_CHANGED (linearizable). It increases whenever book details change."""
        entry = self._read(DETAILS_CHANGED)
        return 0 if entry is None else entry.version

    def price_cents(self, key: str) -> int | None:
        """Returns the current price (linearizable), or None if the book is not for sale."""
        entry = self._read(price_key(key))
        return None if entry is None else int(entry.value)

    def stock(self, key: str) -> Stock | None:
        """Returns the current stock (linearizable), or None if there is no such book."""
        entry = self._read(stock_key(key))
        return None if entry is None else Stock(int(entry.value), entry.version, entry.reserved)

    def _read(self, key: str) -> DatabaseEntry | None:
        try:
            return self._runtime.run(self._client.read(key, timeout_s=TIMEOUT_S))
        except NotFound:
            return None
