"""An in-memory list of the books on sale, indexed by subject. It provides suggestions without PostgreSQL."""

from collections import Counter
from collections.abc import Collection, Container, Iterable
from itertools import filterfalse, islice
from typing import Final

import msgspec

from shop_rules.catalogue import CatalogueBook
from utils.domain.order import Book

# These limits make the cost of `on_same_subjects` independent of the size of the catalogue.
INDEXED_PER_SUBJECT_MAX: Final = 2_000
COMPARED_PER_SUBJECT_MAX: Final = 200
SUBJECTS_COMPARED_MAX: Final = 12


class Listing(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A book that can be suggested. `subjects` is empty in the results of PostgreSQL queries."""

    key: str
    book_id: str
    title: str
    author: str
    isbn: str = ""
    subjects: tuple[str, ...] = ()

    @property
    def book(self) -> Book:
        return Book(self.book_id, self.title, self.author)


_DECODER: Final = msgspec.msgpack.Decoder(Listing)


def listing_of(book: CatalogueBook) -> Listing:
    return Listing(book.key, book.book_id, book.title, book.author, book.isbn, tuple(dict.fromkeys(book.subjects)))


class Listings:
    """Takes about 400 bytes per book."""

    def __init__(self, books: Iterable[CatalogueBook] = ()) -> None:
        self.reset(books)

    def __len__(self) -> int:
        return len(self._encoded)

    def reset(self, books: Iterable[CatalogueBook]) -> None:
        # Encoded listings take less memory than objects, and the garbage collector does not traverse them.
        self._encoded: dict[str, bytes] = {}
        self._by_subject: dict[str, list[str]] = {}
        for book in books:
            self.put(book)

    def get(self, key: str) -> Listing | None:
        encoded = self._encoded.get(key)
        return None if encoded is None else _DECODER.decode(encoded)

    def put(self, book: CatalogueBook) -> bool:
        """Adds or replaces a book. Returns whether its listing has changed."""
        listing = listing_of(book)
        if listing == self.get(book.key):
            return False
        self.remove(book.key)
        # msgspec over-allocates its output buffer, so store an exact-size copy.
        self._encoded[book.key] = bytes(memoryview(msgspec.msgpack.encode(listing)))
        for subject in listing.subjects:
            keys = self._by_subject.setdefault(subject, [])
            if len(keys) < INDEXED_PER_SUBJECT_MAX:
                keys.append(book.key)
        return True

    def remove(self, key: str) -> bool:
        """Returns whether the book was listed."""
        listing = self.get(key)
        if listing is None:
            return False
        del self._encoded[key]
        for subject in listing.subjects:
            keys = self._by_subject.get(subject, [])
            if key in keys:
                keys.remove(key)
                if not keys:
                    del self._by_subject[subject]
        return True

    def of(self, keys: Iterable[str]) -> list[Listing]:
        """Returns the listings for these keys, and skips any key that is not listed."""
        return [listing for listing in map(self.get, keys) if listing is not None]

    def on_same_subjects(self, books: Collection[Listing], sold_out: Container[str], limit: int) -> list[Listing]:
        """Returns other books in stock, starting with those that share the most subjects with `books`."""

        def in_stock(keys: Iterable[str]) -> Iterable[str]:
            return islice(filterfalse(sold_out.__contains__, keys), COMPARED_PER_SUBJECT_MAX)

        subjects = sorted({subject for book in books for subject in book.subjects} & self._by_subject.keys())
        # Put the rarest subjects first, because they say more about a reader's taste than common ones do.
        subjects.sort(key=lambda subject: len(self._by_subject[subject]))
        shared: Counter[str] = Counter()
        for subject in subjects[:SUBJECTS_COMPARED_MAX]:
            shared.update(in_stock(self._by_subject[subject]))
        if len(shared) < limit + len(books):
            shared.update(dict.fromkeys(in_stock(islice(self._encoded, INDEXED_PER_SUBJECT_MAX)), 0))
        for book in books:
            del shared[book.key]
        return self.of(key for key, _ in shared.most_common(limit))
