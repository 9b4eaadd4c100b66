"""Follows the changes of the database by revision, as etcd's watch does.

| what happens | what the watcher does |
|---|---|
| A node is slow, down, partitioned or behind the watcher's revision. | It asks the next node. |
| All nodes are unavailable. | It raises ServiceError, and the next call resumes where this one stopped. |
| The watcher has fallen behind the nodes' change history. | It reads all keys again. |
| The database was emptied and restarted. | It tells its reader to start over, and reads all keys. |
"""

import time
from collections.abc import AsyncIterator, Sequence
from typing import Final

import msgspec

from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.rpc.errors import FailedPrecondition
from utils.runtime.delays import grown_s

PAGE_TIMEOUT_S: Final = 5.0


class Changes(msgspec.Struct, frozen=True):
    """One page of entries for the reader to apply. The reader may receive the same entry more than once."""

    entries: Sequence[DatabaseEntry]
    # True if the reader must first discard all its entries. Deletions of single keys are never reported.
    starts_over: bool = False


class _FullRead(msgspec.Struct):
    """Tracks the progress of a scan of all watched keys. Its pages may come from different nodes."""

    prefixes: list[str]
    after_key: str = ""
    # The revision and freshness of the first page. Later pages are at least as recent, so the whole scan is up to date
    # as of this revision.
    revision: int = 0
    fresh_at: float | None = None
    has_begun: bool = False


class Watcher:
    """Watches the keys that begin with one of `prefixes`. Use it from a single task.

    When it reads all keys, it scans the prefixes in the given order.
    """

    def __init__(self, database: DatabaseClient, prefixes: Sequence[str]) -> None:
        self._database = database
        self._prefixes = tuple(prefixes)
        # The reader has received all changes up to this revision, so the watcher rejects older pages.
        self.revision = 0
        self._full_read: _FullRead | None = _FullRead(list(prefixes))
        # The reader has received every change committed before this `time.monotonic()` timestamp. None until the reader
        # first catches up.
        self.fresh_at: float | None = None

    async def changes(self) -> AsyncIterator[Changes]:
        """Yields pages until the reader has caught up. Call this method periodically. Raises ServiceError.

        A page counts as delivered only when the reader requests the next page. If the reader fails before that, the
        page is yielded again.
        """
        try:
            async for changes in self._read_all(self._full_read) if self._full_read else self._read_changes():
                yield changes
        except FailedPrecondition as error:
            if error.metadata.get("reason") == "future_revision":
                self.fresh_at = None
                yield Changes((), starts_over=True)
                self.revision = 0
            self._full_read = _FullRead(list(self._prefixes))
            async for changes in self._read_all(self._full_read):
                yield changes

    async def _read_changes(self) -> AsyncIterator[Changes]:
        more = True
        while more:
            asked_at = time.monotonic()
            page = await self._database.read_changes(self._prefixes, self.revision, timeout_s=grown_s(PAGE_TIMEOUT_S))
            if page.entries:
                yield Changes(page.entries)
            self.revision = page.revision
            more = page.more
        self._caught_up(_fresh_at(asked_at, page.stale_ms))

    async def _read_all(self, read: _FullRead) -> AsyncIterator[Changes]:
        while read.prefixes:
            asked_at = time.monotonic()
            min_revision = read.revision or self.revision
            page = await self._database.read_page_stale(
                read.prefixes[0], read.after_key, min_revision=min_revision, timeout_s=grown_s(PAGE_TIMEOUT_S)
            )
            if page.entries:
                yield Changes(page.entries)
            if not read.has_begun:
                read.revision = page.revision
                read.fresh_at = _fresh_at(asked_at, page.stale_ms)
                read.has_begun = True
            if page.more:
                read.after_key = page.entries[-1].key
            else:
                read.after_key = ""
                del read.prefixes[0]
        self.revision = read.revision
        self._full_read = None
        self._caught_up(read.fresh_at)

    def _caught_up(self, fresh_at: float | None) -> None:
        if fresh_at is not None:
            self.fresh_at = fresh_at if self.fresh_at is None else max(self.fresh_at, fresh_at)


def _fresh_at(asked_at: float, stale_ms: int | None) -> float | None:
    return None if stale_ms is None else asked_at - stale_ms / 1_000
