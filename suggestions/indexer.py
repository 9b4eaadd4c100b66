"""Keeps the books and vectors in PostgreSQL in sync with the catalogue, and reports whether they are complete."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from suggestions.book_store import BookStore, StoreUnavailableError, digest_of, text_of
from suggestions.catalogue import LiveCatalogue
from suggestions.encoder import EncoderError
from utils.catalogue import CatalogueBook
from utils.observe.counters import BOOKS_WITHOUT_VECTOR, count
from utils.observe.logging import get_logger

log = get_logger()

SEED_TIMEOUT_S: Final = 20.0
QUERY_TIMEOUT_S: Final = 2.0
CHECK_INTERVAL_S: Final = 2.0
RETRY_INTERVAL_S: Final = 0.5
# A batch takes about 5 s. Smaller batches reload the model more often; larger ones waste more work when cancelled.
VECTORS_PER_BATCH: Final = 64


class _CatalogueChanged(Exception):
    """Restarts indexing after a change to the catalogue."""


class Indexer:
    """Writes the catalogue to PostgreSQL, and computes only the vectors that are missing or outdated."""

    def __init__(
        self,
        store: BookStore,
        catalogue: LiveCatalogue,
        compute_vectors: Callable[[Sequence[str]], Awaitable[list[list[float]]]],
        *,
        on_books: Callable[[bool], Awaitable[None]],
        on_vectors: Callable[[bool], Awaitable[None]],
        on_changes: Callable[[], None],
    ) -> None:
        """`compute_vectors` raises EncoderError if the model is unavailable.

        `on_books` receives whether PostgreSQL is reachable and has the books, and `on_vectors` whether every book has a
        vector. `on_changes` is called when books or vectors change, so that caches can be invalidated.
        """
        self._store = store
        self._catalogue = catalogue
        self._compute_vectors = compute_vectors
        self._on_books = on_books
        self._on_vectors = on_vectors
        self._on_changes = on_changes
        self._has_books: bool | None = None
        self._lacked_vectors = True
        # The books that this process has written to PostgreSQL.
        self._written: frozenset[CatalogueBook] = frozenset()
        self._backlog = 0

    async def run(self) -> None:
        """Runs until it is cancelled."""
        while True:
            try:
                await self._write_books()
                await self._report(True)
                await self._index_and_watch()
            except _CatalogueChanged:
                log.info("the catalogue has changed", books=len(self._catalogue.books))
                # Assume that each changed book lacks a vector until its digest is compared with the stored one.
                self._report_backlog(len(set(self._catalogue.books) - self._written))
                self._on_changes()
            except StoreUnavailableError as error:
                self._written = frozenset()
                await self._on_vectors(False)
                await self._report(False, str(error))
                await asyncio.sleep(RETRY_INTERVAL_S)

    async def _write_books(self) -> None:
        """Raises StoreUnavailableError."""
        books = tuple(self._catalogue.books)
        changed = [book for book in books if book not in self._written]
        # Delete nothing until the full catalogue has been read, because deleting a book also deletes its vector.
        keep = {book.book_id for book in books} if self._catalogue.is_known else None
        await self._store.write_books(changed, keep, timeout_s=SEED_TIMEOUT_S)
        self._written = frozenset(books)

    async def _index_and_watch(self) -> None:
        """Raises StoreUnavailableError, _CatalogueChanged."""
        tasks = [asyncio.create_task(part()) for part in (self._index, self._watch)]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
            for task in done:
                task.result()
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _report(self, has_books: bool, cause: str = "") -> None:
        if has_books == self._has_books:
            return
        self._has_books = has_books
        if has_books:
            log.info("PostgreSQL has the books", books=len(self._written))
        else:
            log.warning("PostgreSQL does not have the books", cause=cause)
        await self._on_books(has_books)

    async def _watch(self) -> None:
        """Raises _CatalogueChanged, or StoreUnavailableError if PostgreSQL is unavailable or has lost books."""
        while not await self._catalogue.refresh():
            await asyncio.sleep(CHECK_INTERVAL_S)
            books = await self._store.count_books(timeout_s=QUERY_TIMEOUT_S)
            if books < len(self._written):
                raise StoreUnavailableError(f"PostgreSQL has {books} of {len(self._written)} books")
        raise _CatalogueChanged

    async def _index(self) -> None:
        stored = await self._store.digests(timeout_s=QUERY_TIMEOUT_S)
        missing = [book for book in self._catalogue.books if stored.get(book.book_id) != digest_of(text_of(book))]
        self._report_backlog(len(missing))
        if missing:
            self._lacked_vectors = True
            await self._on_vectors(False)
            try:
                await self._compute(missing)
            except EncoderError as error:
                log.warning("vectors cannot be computed: using full-text search", cause=str(error))
                return
        # Invalidate the caches only if vectors were missing. A PostgreSQL outage alone changes no vector.
        if self._lacked_vectors:
            self._lacked_vectors = False
            self._on_changes()
        await self._on_vectors(True)

    async def _compute(self, missing: Sequence[CatalogueBook]) -> None:
        """Raises StoreUnavailableError, EncoderError."""
        loop = asyncio.get_running_loop()
        started_at = loop.time()
        log.info("computing vectors", books=len(missing))
        for start in range(0, len(missing), VECTORS_PER_BATCH):
            books = missing[start : start + VECTORS_PER_BATCH]
            vectors = await self._compute_vectors([text_of(book) for book in books])
            for book, vector in zip(books, vectors, strict=True):
                await self._store.save_vector(book, vector, timeout_s=QUERY_TIMEOUT_S)
            self._report_backlog(len(missing) - start - len(books))
        log.info("vectors are stored", books=len(missing), duration_s=round(loop.time() - started_at, 1))

    def _report_backlog(self, books: int) -> None:
        count(BOOKS_WITHOUT_VECTOR, books - self._backlog)
        self._backlog = books
