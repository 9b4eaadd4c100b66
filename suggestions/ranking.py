"""Decides which books are suggested, and in which order. `make bench-suggest` measures the effect of the weights."""

from collections import Counter
from collections.abc import Collection, Container, Iterable, Sequence
from typing import Final

from suggestions.audience import is_for_children
from suggestions.listings import Candidate, Listing
from suggestions.people import Person, people_of
from suggestions.sales import Sales
from suggestions.titles import title_of
from suggestions.works import Works

# These are added to a candidate's similarity, which is at most 1. The first two are so large that they sort the books
# into three groups: the next volume, the author's other books, and the rest.
NEXT_VOLUME_BONUS: Final = 4.0
AUTHOR_BONUS: Final = 2.0
EARLIER_AUTHOR_BONUS: Final = 0.3
BEST_SELLER_BONUS: Final = 0.6
SUBJECT_BONUS: Final = 0.2
# An author's top books keep their rank, up to this many. Any others move to the end of the list.
BOOKS_BY_AUTHOR_MAX: Final = 3


def ranked(
    candidates: Iterable[Candidate], basket: Collection[Listing], bought: Collection[Listing], sales: Sales
) -> list[Listing]:
    """Sorts the candidates, best first. If the basket has a book for children, only such books remain."""
    if any(map(is_for_children, basket)):
        candidates = [candidate for candidate in candidates if is_for_children(candidate.book)]
    authors, earlier_authors = _Authors(basket), _Authors(bought)
    subjects = _subjects_of(basket)

    def score(candidate: Candidate) -> float:
        book = candidate.book
        total = candidate.similarity + BEST_SELLER_BONUS * sales.popularity_of(book)
        if not subjects.isdisjoint(_subjects_of([book])):
            total += SUBJECT_BONUS
        if by_same_author := authors.books_by_author_of(book):
            total += AUTHOR_BONUS
            if any(_is_next_volume(book, other) for other in by_same_author):
                total += NEXT_VOLUME_BONUS
        elif earlier_authors.books_by_author_of(book):
            total += EARLIER_AUTHOR_BONUS
        return total

    return [candidate.book for candidate in sorted(candidates, key=score, reverse=True)]


def arranged(
    candidates: Iterable[Listing], owned: Iterable[Listing], sold_out: Container[str], limit: int | None = None
) -> list[Listing]:
    """Keeps only the first in-stock edition of each work, and skips any work that has an edition in `owned`.

    If an author has more than BOOKS_BY_AUTHOR_MAX books, the extra books move to the end.
    Returns at most `limit` books, and examines no more candidates than that takes.
    """
    works = Works(owned)
    seen: Counter[str] = Counter()
    first: list[Listing] = []
    last: list[Listing] = []
    for book in candidates:
        if len(first) == limit:
            break
        if book.key in sold_out or works.edition_of(book) is not None:
            continue
        works.add(book)
        authors = [person.key for person in people_of(book.author)]
        if any(seen[author] >= BOOKS_BY_AUTHOR_MAX for author in authors):
            last.append(book)
        else:
            seen.update(authors)
            first.append(book)
    return (first + last)[:limit]


class _Authors:
    """Some books, indexed by author."""

    def __init__(self, books: Iterable[Listing]) -> None:
        self._by_key: dict[str, list[tuple[Person, Listing]]] = {}
        for book in books:
            for person in people_of(book.author):
                self._by_key.setdefault(person.key, []).append((person, book))

    def books_by_author_of(self, book: Listing) -> Sequence[Listing]:
        return [
            other
            for person in people_of(book.author)
            for author, other in self._by_key.get(person.key, ())
            if person.is_same(author)
        ]


def _is_next_volume(book: Listing, earlier: Listing) -> bool:
    volume = title_of(book.title, book.author).volume
    earlier_volume = title_of(earlier.title, earlier.author).volume
    return volume is not None and earlier_volume is not None and volume.follows(earlier_volume)


def _subjects_of(books: Iterable[Listing]) -> set[str]:
    return {subject.casefold() for book in books for subject in book.subjects}
