"""Follows the catalogue and the shop's settings in the database cluster."""

import time
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass, field
from typing import Final

from suggestions.listings import Listings
from utils.catalogue import CatalogueBook
from utils.catalogue.details import book_of, decode, own_book_id
from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.db_client.keys import DETAILS_PREFIX
from utils.db_client.watch import PAGE_TIMEOUT_S, Watcher
from utils.runtime.delays import grown_s
from utils.settings import stored

CURRENT_S: Final = 10.0
_PREFIXES: Final = (stored.PREFIX, DETAILS_PREFIX)


@dataclass
class Update:
    """A catalogue update: the books that may have changed, and the keys of those that are no longer for sale."""

    books: list[CatalogueBook] = field(default_factory=list)
    removed: list[str] = field(default_factory=list)
    # True if this update starts a full reload of the catalogue. Any book missing from the reload is no longer for sale.
    starts_over: bool = False
    changes_listings: bool = False


class LiveCatalogue:
    """Keeps `listings` current. Descriptions are passed to the caller but not kept. Use this object from one task."""

    def __init__(self, samples: Sequence[CatalogueBook], database: DatabaseClient) -> None:
        self.listings = Listings(samples)
        self._samples = {sample.key: sample for sample in samples}
        self._edited_samples: set[str] = set()
        self._settings: dict[str, int | str] = {}
        self._database = database
        self._watcher = Watcher(database, _PREFIXES)
        self._starts_over = False

    @property
    def is_known(self) -> bool:
        """Whether `listings` is the complete catalogue.

        Before the first database read, `listings` has only the samples.
        """
        return self._watcher.fresh_at is not None

    @property
    def is_current(self) -> bool:
        """Whether `listings` is up to date. A copy read from a partitioned node can be complete but stale."""
        return (fresh_at := self._watcher.fresh_at) is not None and time.monotonic() - fresh_at <= CURRENT_S

    @property
    def revision(self) -> int:
        """`updates` has yielded every change up to this revision of the database."""
        return self._watcher.revision

    async def latest_revision(self) -> int:
        """Returns a revision that includes every completed write. Raises ServiceError."""
        return await self._database.read_revision(timeout_s=grown_s(PAGE_TIMEOUT_S))

    @property
    def unedited_samples(self) -> list[CatalogueBook]:
        """Returns the sample books that have no details in the database. `updates` never yields these books."""
        return [sample for key, sample in self._samples.items() if key not in self._edited_samples]

    def is_shop_live(self) -> bool:
        return stored.may_be_live(self._settings)

    def id_of(self, key: str) -> str:
        """Returns the id of the book with this key, even if the book has been removed."""
        sample = self._samples.get(key)
        return own_book_id(key) if sample is None else sample.book_id

    def read_again(self) -> None:
        """Makes `updates` yield the whole catalogue again. The old listings are kept until the database responds."""
        self._watcher = Watcher(self._database, _PREFIXES)
        self._starts_over = True

    async def updates(self) -> AsyncGenerator[Update, None]:
        """Yields what has changed since the previous call, a page at a time. Raises ServiceError."""
        async for changes in self._watcher.changes():
            if changes.starts_over or self._starts_over:
                yield self._start_over()
            yield self._apply(changes.entries)
        if self._starts_over:
            yield self._start_over()

    def _start_over(self) -> Update:
        self._starts_over = False
        self._edited_samples.clear()
        self._settings.clear()
        self.listings.reset(self._samples.values())
        return Update(starts_over=True)

    def _apply(self, entries: Sequence[DatabaseEntry]) -> Update:
        update = Update()
        for entry in entries:
            if entry.key.startswith(stored.PREFIX):
                self._settings[entry.key] = entry.value
                continue
            key = entry.key.removeprefix(DETAILS_PREFIX)
            details, sample = decode(key, str(entry.value)), self._samples.get(key)
            if sample is not None:
                self._edited_samples.add(key)
            # If a sample book's stored details are unreadable, use its details from the data file.
            book = sample if details is None else None if details.removed else book_of(key, details, sample)
            if book is None:
                update.removed.append(key)
                update.changes_listings |= self.listings.remove(key)
            else:
                update.books.append(book)
                update.changes_listings |= self.listings.put(book)
        return update
