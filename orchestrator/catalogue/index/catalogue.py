"""A copy of the catalogue in memory. The cost of a lookup or a stock change does not grow with the number of books."""

import functools
import re
import threading
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace
from sortedcontainers import SortedList
from stdnum import isbn

from orchestrator.catalogue.index.book_index import BookIndex, IndexedOffer
from orchestrator.catalogue.index.book_query import BookQuery, Results
from orchestrator.catalogue.index.name_index import NameIndex
from utils.catalogue import CatalogueBook
from utils.catalogue.details import BookDetails, book_of, decode, own_book_id
from utils.catalogue.volumes import short_title
from utils.catalogue.works import is_one_off, loose_title, names_of_work
from utils.db_client.client import DatabaseEntry
from utils.db_client.keys import DETAILS_PREFIX, PRICE_PREFIX, STOCK_PREFIX
from utils.domain.spelling import code

EDITIONS_MAX: Final = 20
# The search for other editions compares at most this many books with the same ISBN. The same limit applies to books
# with the same title and author.
_EDITIONS_COMPARED: Final = 100
# A search takes at most this many books for each of the ISBN, the SKU and the title that its text may be.
_EXACT_MAX: Final = 1_000
_ISBN: Final = re.compile(r"(?:isbn(?:-?1[03])?:? *)?([0-9][0-9 -]{8,}[0-9x])")
_DETAILS: Final = msgspec.json.Decoder(BookDetails)


class CatalogueEntry(msgspec.Struct, frozen=True, gc=False):
    """Everything that the database has under one book key."""

    key: str
    sample: CatalogueBook | None = None
    # Holds valid BookDetails as JSON, which takes half as much memory as the decoded object. The value is empty if the
    # key has no details.
    details: bytes = b""
    # The title is empty if the key has only a price or stock, like the keys that the lab creates.
    title: str = ""
    removed: bool = False
    price_cents: int | None = None
    stock: int = 0
    # 0 if the key has no stock entry.
    stock_version: int = 0

    @property
    def book_id(self) -> str:
        return self.sample.book_id if self.sample else own_book_id(self.key)

    @property
    def is_listed(self) -> bool:
        return bool(self.title) and not self.removed and self.price_cents is not None and self.stock_version > 0

    @property
    def is_shown(self) -> bool:
        """Whether the storefront's lists have the book. They leave out a one-off that has been sold."""
        return self.is_listed and (self.stock > 0 or not is_one_off(self.book().condition))

    def book(self) -> CatalogueBook:
        """Decodes the book's attributes. The price and stock in the result may be out of date."""
        if self.details:
            return _decoded(self.key, self.details, self.sample)
        return self.sample or book_of(self.key, BookDetails())


class Catalogue:
    """Lists the shop's own books sorted by title, then the sample books in the order given. Thread-safe."""

    def __init__(self, samples: Sequence[CatalogueBook]) -> None:
        self._lock = threading.Lock()
        # The sample books occupy the first rows. Rows are never deleted, because the database never deletes a key.
        self._entries: list[CatalogueEntry] = []
        self._rows: dict[str, int] = {}
        self._sample_count = len(samples)
        self._names = NameIndex()
        # The index has its own lock, so that a search never delays the lookups of an order.
        self._index = BookIndex(samples)
        # Holds a (title, key) pair for each listed book, except for the sample books.
        self._own = SortedList()
        self._listed_samples = SortedList()
        for sample in samples:
            row = self._row(sample.key)
            self._put(row, CatalogueEntry(sample.key, sample, title=sample.title))
            self._index.put(row, sample)

    def apply(self, change: DatabaseEntry) -> None:
        """Stores a book's details, price or stock. Call it from one thread only."""
        kind, colon, key = change.key.partition(":")
        with self._lock:
            row = self._row(key)
            entry = old = self._entries[row]
            if kind + colon == DETAILS_PREFIX:
                entry = _with_details(entry, str(change.value))
            elif kind + colon == PRICE_PREFIX:
                entry = replace(entry, price_cents=int(change.value))
            else:
                assert kind + colon == STOCK_PREFIX, change.key
                entry = replace(entry, stock=int(change.value), stock_version=change.version)
            self._put(row, entry)
        if entry.details != old.details and entry.title and not entry.removed:
            self._index.put(row, entry.book())
        offer = _offer(entry)
        if offer != _offer(old):
            self._index.put(row, offer)

    def samples(self) -> list[CatalogueEntry]:
        with self._lock:
            return self._entries[: self._sample_count]

    def with_key(self, key: str) -> list[CatalogueEntry]:
        """The entry may be a book, or only a price without details."""
        with self._lock:
            entries = [self._entries[self._rows[key]]] if key in self._rows else []
        return [entry for entry in entries if entry.title or entry.price_cents is not None]

    def with_id(self, *book_ids: str) -> list[CatalogueEntry]:
        """Returns the book with each id, if there is one. A book may have been removed."""
        return self._find(1, *(f"id {book_id}" for book_id in book_ids))

    def with_title(self, title: str, limit: int) -> list[CatalogueEntry]:
        """Returns the books with exactly this title: up to `limit` current ones, then up to `limit` removed ones."""
        return self._find(limit, f"title {title}", f"removed title {title}")

    def with_spelling(self, name: str, limit: int) -> list[CatalogueEntry]:
        """Works like `with_title`, but tolerates spelling variants and also finds sample books by alternative title."""
        loose = loose_title(name)
        return self._find(limit, f"spelling {loose}", f"removed spelling {loose}")

    def editions(self, entry: CatalogueEntry) -> list[CatalogueEntry]:
        """Returns other books on offer with the same ISBN, or with the same title and author.

        Books in stock come first, and are sorted by price.
        """
        book = entry.book()
        found = self._find(_EDITIONS_COMPARED, *names_of_work(book.title, book.author, book.isbn))
        others = {other.key: other for other in found if other.is_shown and other.key != entry.key}
        return sorted(others.values(), key=lambda other: (not other.stock, other.price_cents, other.key))[:EDITIONS_MAX]

    def search(
        self, query: BookQuery, part: range, *, candidates: Sequence[str] = (), with_counts: bool = False
    ) -> Results[CatalogueEntry]:
        """Returns a `part` of the results. `candidates` are the ids of books that may be offered after them."""
        with self._lock:
            exact_rows = self._rows_named(_exact_names(query.text), limit=_EXACT_MAX)
            candidate_rows = self._rows_named((f"id {book_id}" for book_id in candidates), limit=1)
        found = self._index.search(query, part, exact=exact_rows, candidates=candidate_rows, with_counts=with_counts)
        with self._lock:
            return found.map(lambda row: self._entries[row])

    def count(self) -> int:
        """Returns the number of listed books."""
        with self._lock:
            return len(self._own) + len(self._listed_samples)

    def page(self, offset: int, limit: int) -> list[CatalogueEntry]:
        with self._lock:
            rows = [self._rows[key] for _, key in self._own[offset : offset + limit]]
            start = max(0, offset - len(self._own))
            rows += self._listed_samples[start : start + limit - len(rows)]
            return [self._entries[row] for row in rows]

    def pages(self, limit: int) -> Iterator[list[CatalogueEntry]]:
        """Yields the whole listing.

        If a book changes during the iteration, every other book is still yielded exactly once.
        """
        last = None
        while True:
            with self._lock:
                places = list(islice(self._own.irange(last, inclusive=(False, True)), limit))
                page = [self._entries[self._rows[key]] for _, key in places]
            if not page:
                break
            last = places[-1]
            yield page
        if samples := [entry for entry in self.samples() if entry.is_listed]:
            yield samples

    def _find(self, limit: int, *names: str) -> list[CatalogueEntry]:
        with self._lock:
            return [self._entries[row] for row in self._rows_named(names, limit)]

    def _rows_named(self, names: Iterable[str], limit: int) -> list[int]:
        """Returns up to `limit` rows for each name. The caller must hold the lock."""
        rows: list[int] = []
        for name in names:
            rows += self._names.rows(name, limit)
        return rows

    def _row(self, key: str) -> int:
        row = self._rows.setdefault(key, len(self._entries))
        if row == len(self._entries):
            self._entries.append(CatalogueEntry(key))
        return row

    def _put(self, row: int, entry: CatalogueEntry) -> None:
        old = self._entries[row]
        self._entries[row] = entry
        if (old.title, old.details) != (entry.title, entry.details):
            old_names = _names(old)
            names = _names(entry)
            for name in old_names - names:
                self._names.remove(name, row)
            for name in names - old_names:
                self._names.add(name, row)
        if (old.title, old.is_listed) != (entry.title, entry.is_listed):
            listing = self._listed_samples if entry.sample else self._own
            if old.is_listed:
                listing.remove(row if entry.sample else (old.title, old.key))
            if entry.is_listed:
                listing.add(row if entry.sample else (entry.title, entry.key))


@functools.lru_cache(maxsize=1_000)
def _decoded(key: str, details: bytes, sample: CatalogueBook | None) -> CatalogueBook:
    """Decodes a book, with caching.

    Every visitor requests the first page of the catalogue, and without the cache that request would spend most of its
    time decoding.
    """
    return book_of(key, _DETAILS.decode(details), sample)


def _with_details(entry: CatalogueEntry, text: str) -> CatalogueEntry:
    """Details that cannot be decoded are treated as missing."""
    details = decode(entry.key, text)
    if details is None:
        return replace(entry, details=b"", title=entry.sample.title if entry.sample else "", removed=False)
    return replace(entry, details=text.encode(), title=details.title or entry.key, removed=details.removed)


def _names(entry: CatalogueEntry) -> set[str]:
    """Returns the names under which the entry is indexed. Each is prefixed with its kind, such as "title"."""
    if not entry.title:
        return set()
    book = entry.book()
    spellings = filter(None, map(loose_title, (book.title, *book.also_called)))
    titles = [f"title {book.title}", *(f"spelling {loose}" for loose in spellings)]
    if entry.removed:
        return {f"id {book.book_id}", *(f"removed {title}" for title in titles)}
    editions = names_of_work(book.title, book.author, book.isbn)
    names = {f"id {book.book_id}", *titles, *editions, *([_sku_name(book.sku)] if book.sku else [])}
    # Only a search uses this name. An order for "Naruto" must not get one of its volumes.
    if (short := short_title(book.title)) != book.title and (loose := loose_title(short)):
        names.add(f"short {loose}")
    return names


def _exact_names(text: str) -> list[str]:
    """Returns the names of the books whose SKU, ISBN or title is this text. The title's series may be left out."""
    number = _ISBN.fullmatch(code(text.lower()))
    names = [_sku_name(text), f"spelling {loose_title(text)}", f"short {loose_title(text)}"]
    if number:
        names.append(f"isbn {_isbn_13(number[1])}")
    return names


def _isbn_13(text: str) -> str:
    return str(isbn.to_isbn13(isbn.compact(text)) if isbn.is_valid(text) else isbn.compact(text))


def _sku_name(sku: str) -> str:
    return f"sku {' '.join(sku.casefold().split())}"


def _offer(entry: CatalogueEntry) -> IndexedOffer | None:
    return IndexedOffer(entry.price_cents or 0, entry.stock > 0) if entry.is_listed else None
