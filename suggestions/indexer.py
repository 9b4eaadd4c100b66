"""Keeps the books in PostgreSQL in sync with the catalogue.

| what happens | what the indexer does |
|---|---|
| Books change. | It writes those books, and queues the ones that need a new vector. |
| Somebody waits for the index. | It polls the catalogue immediately. |
| The service starts, or PostgreSQL may have lost books. | It compares all books, and writes those that differ. |
| PostgreSQL is unavailable. | It keeps the listings current, and compares all books after the recovery. |
| The database cluster is unavailable. | It deletes nothing. An empty PostgreSQL gets the sample books. |
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass
from typing import Final

from suggestions.backlog import Backlog
from suggestions.book_writer import BookWriter
from suggestions.catalogue import LiveCatalogue, Update
from suggestions.lost_covers import LostCovers
from suggestions.postgres import StoreUnavailableError
from suggestions.ticks import until_next_tick_s
from utils.catalogue import CatalogueBook
from utils.observe import startup
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError, Unavailable
from utils.runtime.retries import repeat
from utils.runtime.tasks import background
from utils.storage.postgres import Outage

log = get_logger()

FOLLOW_INTERVAL_S: Final = 2.0
CHECK_INTERVAL_S: Final = 2.0
RETRY_INTERVAL_S: Final = 0.5
CATCH_UP_WAIT_S: Final = 1.0
# Batches are small because preparing one blocks the event loop, which also serves orders and searches. A batch of this
# size takes a few milliseconds.
BOOKS_PER_BATCH: Final = 200


@dataclass
class Indexer:
    """When idle, each interval costs only a one-row PostgreSQL query and one empty poll of the database cluster."""

    writer: BookWriter
    catalogue: LiveCatalogue
    backlog: Backlog
    # Is told whether PostgreSQL can serve queries, which it can even during an import.
    on_books: Callable[[bool], Awaitable[None]]
    # Is told after each check whether PostgreSQL is available and has a vector for every book.
    on_vectors: Callable[[bool], Awaitable[None]]
    # Is told whether PostgreSQL has every cover.
    on_covers: Callable[[bool], Awaitable[None]]
    # Is called when books change, so that caches can be invalidated.
    on_changes: Callable[[], None]

    def __post_init__(self) -> None:
        self._covers = LostCovers(self.writer)
        self._outage = Outage()
        self._has_books: bool | None = None
        # The epoch is None until the tables are prepared, and is reset to None after a failed write.
        self._epoch: str | None = None
        # True if an update from the catalogue may not have been written to PostgreSQL.
        self._missed_updates = False
        # True once the sample books have been written to PostgreSQL, and any books that are no longer in the catalogue
        # have been deleted from it.
        self._reconciled = False
        self._has_pending_words = False
        # The number of books that need a vector and are still being written. They join the backlog after the write,
        # because the vectoriser skips books that are not stored.
        self._unqueued = 0
        # The backlog reflects every change up to this revision of the database.
        self._queued_revision = -1
        # A poll of the catalogue is either periodic or requested, and only one runs at a time.
        self._polling = asyncio.Lock()
        self._poll_requested = asyncio.Event()
        self._poll_ended = asyncio.Event()

    async def run(self) -> None:
        """Runs until it is cancelled."""

        async def check() -> float:
            await self._check_store()
            return until_next_tick_s(CHECK_INTERVAL_S if self._has_books else RETRY_INTERVAL_S)

        async def follow() -> float:
            await self._poll()
            return until_next_tick_s(FOLLOW_INTERVAL_S)

        async def follow_on_request() -> None:
            await self._poll_requested.wait()
            self._poll_requested.clear()
            await self._poll()

        await self._check_store()
        async with background(
            repeat("check PostgreSQL", check, every_s=CHECK_INTERVAL_S),
            repeat("follow the catalogue on request", follow_on_request, every_s=0),
        ):
            await repeat("follow the catalogue", follow, every_s=FOLLOW_INTERVAL_S)

    async def catch_up(self) -> bool:
        """Returns whether the backlog reflects every change that was committed before this call.

        It waits up to CATCH_UP_WAIT_S for that. Raises ServiceError if PostgreSQL or the database is unavailable.
        """
        revision = await self.catalogue.latest_revision()
        with suppress(TimeoutError):
            async with asyncio.timeout(CATCH_UP_WAIT_S):
                # A poll may reach a node that lags, so one does not always suffice.
                while self._has_books and self._queued_revision < revision:
                    self._poll_ended.clear()
                    self._poll_requested.set()
                    await self._poll_ended.wait()
        if not self._has_books:
            raise Unavailable("semantic search cannot index books, because PostgreSQL is unavailable")
        return self._queued_revision >= revision

    async def _poll(self) -> None:
        async with self._polling:
            await self._follow_catalogue()
        self._poll_ended.set()

    async def _check_store(self) -> None:
        try:
            if self._epoch is not None and await self.writer.epoch() != self._epoch:
                await self._lose_store("PostgreSQL has restarted, or another program has changed its books")
            if self._epoch is None:
                await self._prepare_store()
        except StoreUnavailableError as error:
            await self._report(False, error)
        else:
            # Test the epoch again, because a write that failed during the check would have reset it to None.
            await self._report(self._epoch is not None)
        await self.on_vectors(bool(self._has_books) and not self.backlog and not self._unqueued)

    async def _prepare_store(self) -> None:
        """Raises StoreUnavailableError."""
        await self.writer.create_tables()
        epoch = await self.writer.epoch()
        samples = self.catalogue.unedited_samples
        # Do not overwrite existing rows with sample books yet. The rows may hold edits that this process has not yet
        # read from the database cluster.
        if await self.writer.keys_after(""):
            lacking = await self.writer.texts_without_vector(sample.book_id for sample in samples)
            self.backlog.add(sample.key for sample in samples if sample.book_id in lacking)
        else:
            await self._write(samples)
        self._epoch = epoch

    async def _lose_store(self, cause: str) -> None:
        self._epoch, self._missed_updates = None, True
        self._queued_revision = -1
        await self._report(False, cause)

    async def _report(self, has_books: bool, cause: str | Exception = "") -> None:
        step = "store the books in PostgreSQL"
        if has_books:
            startup.succeeded(step)
        elif not startup.is_waiting(step, cause) and self._outage.should_log():
            log.warning("PostgreSQL does not have the books", cause=str(cause))
        if has_books == self._has_books:
            return
        self._has_books = has_books
        if has_books:
            self._outage.end()
            log.info("PostgreSQL has the books")
        await self.on_books(has_books)

    async def _follow_catalogue(self) -> None:
        if self._missed_updates and self._has_books:
            self._missed_updates = False
            self.catalogue.read_again()
        try:
            async with aclosing(self.catalogue.updates()) as updates:
                async for update in updates:
                    await self._apply(update)
            if self._has_books and not self._missed_updates:
                await self._finish_writing()
        except ServiceError as error:
            log.debug("the catalogue cannot be read", error=error.message)
        except StoreUnavailableError as error:
            await self._lose_store(str(error))

    async def _apply(self, update: Update) -> None:
        """Raises StoreUnavailableError."""
        if update.starts_over:
            self._reconciled = False
            self._queued_revision = -1
            self._covers = LostCovers(self.writer)
        if update.changes_listings:
            self.on_changes()
        if self._missed_updates or not self._has_books:
            self._missed_updates = True
            return
        await self._write(update.books)
        await self._covers.update(update.books, update.removed)
        # Delete nothing until the whole catalogue has been read. Deleting a book by mistake would also lose its vector.
        if self.catalogue.is_known:
            await self._delete([self.catalogue.id_of(key) for key in update.removed])

    async def _finish_writing(self) -> None:
        """Raises StoreUnavailableError."""
        if self.catalogue.is_current and not self._reconciled:
            await self._write(self.catalogue.unedited_samples)
            await self._delete_unlisted()
            self._reconciled = True
            log.info("PostgreSQL matches the catalogue", books=len(self.catalogue.listings))
        if self._reconciled and not self._missed_updates:
            self._queued_revision = self.catalogue.revision
        if self._has_pending_words:
            self._has_pending_words = False
            await self.writer.merge_pending_words()
        await self.on_covers(await self._covers.recheck())

    async def _delete_unlisted(self) -> None:
        after = ""
        while keys := await self.writer.keys_after(after):
            listed = {listing.book_id for listing in self.catalogue.listings.of(keys.values())}
            await self._delete(keys.keys() - listed)
            after = next(reversed(keys))

    async def _write(self, books: Sequence[CatalogueBook]) -> None:
        for start in range(0, len(books), BOOKS_PER_BATCH):
            changed, without_vector = await self.writer.compare(books[start : start + BOOKS_PER_BATCH])
            self._unqueued += len(without_vector)
            try:
                # Report before the write. A search would miss the new rows if it assumed that every book has a vector.
                if without_vector:
                    await self.on_vectors(False)
                if changed:
                    await self.writer.write_books(changed)
                    self._has_pending_words = True
                    self.on_changes()
            finally:
                # The books are queued after an error too, because a write that timed out may have been committed.
                self.backlog.add(without_vector)
                self._unqueued -= len(without_vector)

    async def _delete(self, book_ids: Collection[str]) -> None:
        if book_ids and await self.writer.delete_books(book_ids):
            self.on_changes()
