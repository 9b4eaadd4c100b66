"""Follows the changes of the database by revision, as etcd's watch does.

| what happens | what the watcher does |
|---|---|
| A node is slow, down or behind the watcher's revision. | It asks the next node. |
| All nodes are unavailable. | It raises ServiceError, and the next call resumes where this one stopped. |
| The watcher has fallen behind the nodes' change history. | It reads all keys again. |
| A node is too old to report changes. | It reads all keys on every call, until the node is upgraded. |
| The database was emptied and restarted. | It tells its reader to start over, and reads all keys. |
"""

import time
from collections.abc import AsyncIterator, Sequence
from typing import Final

import msgspec

from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.observe.counters import count
from utils.rpc.errors import FailedPrecondition, PermissionDenied, Unimplemented

PAGE_TIMEOUT_S: Final = 5.0


class Changes(msgspec.Struct, frozen=True):
    """The current entries of some keys. The reader may receive the same entry more than once."""

    entries: Sequence[DatabaseEntry]
    # True if the reader must first discard all its entries. This flag is the only way in which keys are deleted.
    starts_over: bool = False


class _FullRead(msgspec.Struct):
    """The progress of reading all keys. The pages may come from different nodes."""

    prefixes: list[str]
    after_key: str = ""
    # The lowest revision among the pages read so far. Replaying the changes after this revision makes the pages
    # consistent with each other.
    revision: int | None = 2**64
    fresh_at: float | None = float("inf")


class Watcher:
    """Use a Watcher from one task. A full read scans the prefixes in the given order."""

    def __init__(self, database: DatabaseClient, prefixes: Sequence[str]) -> None:
        self._database = database
        self._prefixes = tuple(prefixes)
        self._revision: int | None = None
        self._full_read: _FullRead | None = None
        # The reader has every change that was committed before this `time.monotonic()` value. The value is None until
        # the reader has caught up for the first time.
        self.fresh_at: float | None = None

    async def changes(self) -> AsyncIterator[Changes]:
        """Yields pages until the reader has caught up. Call it periodically. Raises ServiceError.

        A page counts as delivered only when the reader requests the next page. If the reader fails before that, the
        page is yielded again.
        """
        if self._revision is not None:
            try:
                async for changes in self._read_changes():
                    yield changes
            except (FailedPrecondition, Unimplemented, PermissionDenied) as error:
                if error.metadata.get("reason") == "future_revision":
                    self.fresh_at = None
                    yield Changes((), starts_over=True)
                self._revision = None
            else:
                return
        async for changes in self._read_all():
            yield changes

    async def _read_changes(self) -> AsyncIterator[Changes]:
        more = True
        while more:
            assert self._revision is not None
            asked_at = time.monotonic()
            page = await self._database.read_changes(self._prefixes, self._revision, timeout_s=PAGE_TIMEOUT_S)
            if page.entries:
                yield Changes(page.entries)
            self._revision, more = page.revision, page.more
        self._caught_up(_fresh_at(asked_at, page.stale_ms))

    async def _read_all(self) -> AsyncIterator[Changes]:
        read = self._full_read = self._full_read or _FullRead(list(self._prefixes))
        while read.prefixes:
            asked_at = time.monotonic()
            page = await self._database.read_page_stale(read.prefixes[0], read.after_key, timeout_s=PAGE_TIMEOUT_S)
            if page.entries:
                yield Changes(page.entries)
            fresh_at = _fresh_at(asked_at, page.stale_ms)
            read.fresh_at = None if read.fresh_at is None or fresh_at is None else min(read.fresh_at, fresh_at)
            read.revision = (
                None if read.revision is None or page.revision is None else min(read.revision, page.revision)
            )
            read.after_key = page.entries[-1].key if page.more else ""
            if not page.more:
                del read.prefixes[0]
        count("database.full_reads")
        self._revision, self._full_read = read.revision, None
        self._caught_up(read.fresh_at)

    def _caught_up(self, fresh_at: float | None) -> None:
        if fresh_at is not None:
            self.fresh_at = fresh_at if self.fresh_at is None else max(self.fresh_at, fresh_at)


def _fresh_at(asked_at: float, stale_ms: int | None) -> float | None:
    return None if stale_ms is None else asked_at - stale_ms / 1_000
