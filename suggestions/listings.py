"""An in-memory list of the books on sale, indexed by author and subject. It needs no PostgreSQL."""

from collections import Counter
from collections.abc import Collection, Container, Iterable, Iterator
from itertools import filterfalse, islice, product
from random import Random
from typing import Final, NamedTuple

import msgspec

from suggestions.people import Person, people_of, share_person
from utils.catalogue import CatalogueBook, is_sample
from utils.catalogue.audience import is_for_children
from utils.catalogue.volumes import Volume, phrases_of, volumes_of
from utils.domain.order import Book

# These limits make the cost of finding candidates independent of the size of the catalogue.
INDEXED_PER_SUBJECT_MAX: Final = 2_000
COMPARED_PER_SUBJECT_MAX: Final = 200
SUBJECTS_COMPARED_MAX: Final = 12
INDEXED_PER_AUTHOR_MAX: Final = 2_000
COMPARED_PER_AUTHOR_MAX: Final = 50
AUTHORS_COMPARED_MAX: Final = 6
DRAWN_MAX: Final = 2_000
DRAWN_IN_STOCK_MAX: Final = 100
# Steps of a prime that exceeds the size of any catalogue visit each book once, and skip over neighbours.
_STRIDE: Final = 1_000_003
_LATER_VOLUMES: Final = 3
# A shorter text, such as "Paperback, good condition", does not say what a book is about.
DESCRIPTION_LENGTH_MIN: Final = 40
# A subject such as "Fiction" is too broad to relate two books. It has at least this many books, and this share of all.
_BROAD_BOOKS_MIN: Final = 25
_BROAD_SHARE_MIN: Final = 0.03


class Listing(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A book that can be suggested."""

    key: str
    book_id: str
    title: str
    author: str
    isbn: str = ""
    subjects: tuple[str, ...] = ()
    has_description: bool = False

    @property
    def book(self) -> Book:
        return Book(self.book_id, self.title, self.author)


class Candidate(NamedTuple):
    book: Listing
    # How much the book resembles the customer's books. It is at most 1.
    similarity: float


_DECODER: Final = msgspec.msgpack.Decoder(Listing)


def listing_of(book: CatalogueBook) -> Listing:
    subjects = tuple(dict.fromkeys(book.subjects))
    has_description = len(book.description) >= DESCRIPTION_LENGTH_MIN
    return Listing(book.key, book.book_id, book.title, book.author, book.isbn, subjects, has_description)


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
        # The keys of the books for children, and of the others. A key stays after an edit or a removal, because taking
        # it out would need a scan.
        self._by_audience: dict[bool, list[str]] = {True: [], False: []}
        for book in books:
            self.put(book)

    def get(self, key: str) -> Listing | None:
        encoded = self._encoded.get(key)
        return None if encoded is None else _DECODER.decode(encoded)

    def put(self, book: CatalogueBook) -> bool:
        """Adds or replaces a book. Returns whether its listing has changed."""
        listing = listing_of(book)
        old = self.get(book.key)
        if listing == old:
            return False
        self.remove(book.key)
        for_children = is_for_children(listing.subjects)
        if old is None or is_for_children(old.subjects) != for_children:
            self._by_audience[for_children].append(book.key)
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

    def is_broad(self, subject: str) -> bool:
        books_min = max(_BROAD_BOOKS_MIN, _BROAD_SHARE_MIN * len(self))
        return len(self._by_subject.get(subject, ())) >= min(books_min, INDEXED_PER_SUBJECT_MAX)

    def by_same_authors(self, books: Iterable[Listing], sold_out: Container[str]) -> list[Listing]:
        """Returns books in stock by the authors of `books`. The next volumes of their series are among them."""
        wanted: dict[str, tuple[Person, ...]] = {}
        compared = 0
        for book in books:
            names_before = len(wanted)
            people = people_of(book.author)[:AUTHORS_COMPARED_MAX]
            wanted |= {person.key: people for person in people}
            for volume, step in product(volumes_of(book.title), range(1, _LATER_VOLUMES + 1)):
                wanted |= dict.fromkeys(_volume_names(book, people, volume, int(volume.last) + step), people)
            # One author's many books must not crowd out the other authors.
            compared += len(wanted) > names_before
            if compared == AUTHORS_COMPARED_MAX:
                break
        found: dict[str, Listing] = {}
        for name, people in wanted.items():
            in_stock = map(self.get, filterfalse(sold_out.__contains__, self._by_author.get(name, ())))
            own = (book for book in in_stock if book and (not people or share_person(people, people_of(book.author))))
            found |= {book.key: book for book in islice(own, COMPARED_PER_AUTHOR_MAX)}
            if len(found) >= AUTHORS_COMPARED_MAX * COMPARED_PER_AUTHOR_MAX:
                break
        return list(found.values())

    def shuffled(self, dice: Random, sold_out: Container[str], *, for_children: bool) -> Iterator[Listing]:
        """Yields some books in stock from anywhere in the catalogue. An edit may have changed their audience."""
        keys = self._by_audience[for_children]
        start = dice.randrange(_STRIDE)
        drawn = (keys[(start + step * _STRIDE) % len(keys)] for step in range(min(len(keys), DRAWN_MAX)))
        return islice(filter(None, map(self.get, filterfalse(sold_out.__contains__, drawn))), DRAWN_IN_STOCK_MAX)

    def on_same_subjects(self, books: Collection[Listing], sold_out: Container[str], limit: int) -> list[Candidate]:
        """Returns other books in stock. Their similarity is the share of the subjects of `books` that they have.

        Broad subjects do not count. For sample books they do, and unrelated books fill up the list.
        """

        def in_stock(keys: Iterable[str]) -> Iterable[str]:
            return islice(filterfalse(sold_out.__contains__, keys), COMPARED_PER_SUBJECT_MAX)

        subjects = sorted({subject for book in books for subject in book.subjects} & self._by_subject.keys())
        if not are_samples(books):
            subjects = list(filterfalse(self.is_broad, subjects))
        # Put the rarest subjects first, because they say more about a reader's taste than common ones do.
        subjects.sort(key=lambda subject: len(self._by_subject[subject]))
        shared: Counter[str] = Counter()
        for subject in subjects[:SUBJECTS_COMPARED_MAX]:
            shared.update(in_stock(self._by_subject[subject]))
        if len(shared) < limit + len(books) and are_samples(books):
            shared.update(dict.fromkeys(in_stock(islice(self._encoded, INDEXED_PER_SUBJECT_MAX)), 0))
        for book in books:
            del shared[book.key]
        most_similar = self.of(key for key, _ in shared.most_common(limit))
        compared = min(len(subjects), SUBJECTS_COMPARED_MAX) or 1
        return [Candidate(book, shared[book.key] / compared) for book in most_similar]


def are_samples(books: Iterable[Listing]) -> bool:
    return all(is_sample(book.book) for book in books)


def _author_index_names(listing: Listing) -> set[str]:
    """A numbered volume has a second entry, so that it is found even among an author's hundreds of books."""
    people = people_of(listing.author)
    names = {person.key for person in people}
    for volume in volumes_of(listing.title):
        names.update(_volume_names(listing, people, volume, int(volume.first)))
    return names


def _volume_names(book: Listing, people: Iterable[Person], volume: Volume, number: int) -> list[str]:
    """A series that has no author is indexed by each name that it may have."""
    names = [person.key for person in people]
    if not names:
        names = sorted(" ".join(sorted(words)) for words in {volume.series, *phrases_of(book.title)})
    return [f"{name} #{number}" for name in names]
