"""A database cluster in memory, with only the reads that following its changes needs."""

from collections.abc import Sequence

from utils.catalogue.details import BookDetails, encode
from utils.db_client.client import DatabaseClient, DatabaseEntry, Page
from utils.db_client.keys import details_key, stock_key
from utils.rpc.errors import FailedPrecondition, Unavailable


class FakeDatabase(DatabaseClient):
    """An entry's version is the revision that wrote it."""

    def __init__(self) -> None:
        self.stale_ms: int | None = 5
        self.unavailable = False
        self.reads = 0
        self.entries_read = 0
        self._entries: dict[str, DatabaseEntry] = {}
        self._revision = 0

    def put_details(self, key: str, details: BookDetails) -> None:
        self.put(details_key(key), encode(details))

    def put_stock(self, key: str, copies: int, reserved: int = 0) -> None:
        self.put(stock_key(key), copies, reserved)

    def put(self, key: str, value: int | str, reserved: int = 0) -> None:
        self._revision += 1
        self._entries[key] = DatabaseEntry(key, value, self._revision, reserved)

    def empty(self) -> None:
        self._entries, self._revision = {}, 0

    async def read_revision(self, *, timeout_s: float) -> int:
        if self.unavailable:
            raise Unavailable("no node responds")
        return self._revision

    async def read_page_stale(self, prefix: str, after_key: str, *, min_revision: int, timeout_s: float) -> Page:
        return await self.read_changes((prefix,), 0, timeout_s=timeout_s)

    async def read_changes(self, prefixes: Sequence[str], after_revision: int, *, timeout_s: float) -> Page:
        self.reads += 1
        if self.unavailable:
            raise Unavailable("no node responds")
        if after_revision > self._revision:
            raise FailedPrecondition("the database was emptied", reason="future_revision")
        changed = (entry for entry in self._entries.values() if entry.version > after_revision)
        entries = tuple(entry for entry in changed if entry.key.startswith(tuple(prefixes)))
        self.entries_read += len(entries)
        return Page(entries, self.stale_ms, self._revision, more=False)
