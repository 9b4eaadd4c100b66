"""An in-memory list of the books on sale, indexed by author and subject. It needs no PostgreSQL."""

from collections import Counter
from collections.abc import Collection, Container, Iterable
from itertools import filterfalse, islice
from typing import Final, NamedTuple

import msgspec

from shop_rules.catalogue import CatalogueBook
from suggestions.people import Person, people_of
from suggestions.titles import volume_number_of
from utils.domain.order import Book

# These limits make the cost of finding candidates independent of the size of the catalogue.
INDEXED_PER_SUBJECT_MAX: Final = 2_000
COMPARED_PER_SUBJECT_MAX: Final = 200
SUBJECTS_COMPARED_MAX: Final = 12
INDEXED_PER_AUTHOR_MAX: Final = 2_000
COMPARED_PER_AUTHOR_MAX: Final = 50
AUTHORS_COMPARED_MAX: Final = 6


class Listing(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A book that can be suggested."""

    key: str
    book_id: str
    title: str
    author: str
    isbn: str = ""
    subjects: tuple[str, ...] = ()

    @property
    def book(self) -> Book:
        return Book(self.book_id, self.title, self.author)


class Candidate(NamedTuple):
    book: Listing
    # How much the book resembles the customer's books. It is at most 1.
    similarity: float


_DECODER: Final = msgspec.msgpack.Decoder(Listing)


def listing_of(book: CatalogueBook) -> Listing:
    return Listing(book.key, book.book_id, book.title, book.author, book.isbn, tuple(dict.fromkeys(book.subjects)))


class Listings:
    """Takes about 450 bytes per book."""

    def __init__(self, books: Iterable[CatalogueBook] = ()) -> None:
        self.reset(books)

    def __len__(self) -> int:
        return len(self._encoded)

    def reset(self, books: Iterable[CatalogueBook]) -> None:
        # Encoded listings take less memory than objects, and the garbage collector does not traverse them.
        self._encoded: dict[str, bytes] = {}
        self._by_subject: dict[str, list[str]] = {}
        # The garbage collector would traverse a list for each author, but skips tuples of strings.
        self._by_author: dict[str, tuple[str, ...]] = {}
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
        for name in _author_index_names(listing):
            indexed = self._by_author.get(name, ())
            if len(indexed) < INDEXED_PER_AUTHOR_MAX:
                self._by_author[name] = (*indexed, book.key)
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
        for name in _author_index_names(listing):
            if others := tuple(other for other in self._by_author.pop(name, ()) if other != key):
                self._by_author[name] = others
        return True

    def of(self, keys: Iterable[str]) -> list[Listing]:
        """Returns the listings for these keys, and skips any key that is not listed."""
        return [listing for listing in map(self.get, keys) if listing is not None]

    def by_same_authors(self, books: Iterable[Listing], sold_out: Container[str]) -> list[Listing]:
        """Returns books in stock by the authors of `books`. The next volumes of their series are among them."""
        wanted: dict[str, Person] = {}
        for book in books:
            if len(wanted) >= AUTHORS_COMPARED_MAX:
                break
            number = volume_number_of(book.title)
            for person in people_of(book.author)[:AUTHORS_COMPARED_MAX]:
                wanted[person.key] = person
                if number is not None:
                    wanted[_volume_name(person, number + 1)] = person
        found: list[Listing] = []
        for name, person in wanted.items():
            in_stock = map(self.get, filterfalse(sold_out.__contains__, self._by_author.get(name, ())))
            own = (book for book in in_stock if book is not None and any(map(person.is_same, people_of(book.author))))
            found += islice(own, COMPARED_PER_AUTHOR_MAX)
        return found

    def on_same_subjects(self, books: Collection[Listing], sold_out: Container[str], limit: int) -> list[Candidate]:
        """Returns other books in stock. Their similarity is the share of the subjects of `books` that they have."""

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
        most_similar = self.of(key for key, _ in shared.most_common(limit))
        compared = min(len(subjects), SUBJECTS_COMPARED_MAX) or 1
        return [Candidate(book, shared[book.key] / compared) for book in most_similar]


def _author_index_names(listing: Listing) -> set[str]:
    """A numbered volume has a second entry, so that it is found even among an author's hundreds of books."""
    people, number = people_of(listing.author), volume_number_of(listing.title)
    names = {person.key for person in people}
    if number is not None:
        names.update(_volume_name(person, number) for person in people)
    return names


def _volume_name(person: Person, number: int) -> str:
    return f"{person.key} #{number}"
