"""Decides which books are suggested, and in which order. `make bench-suggest` measures the effect of the weights."""

from collections import Counter
from collections.abc import Callable, Collection, Container, Iterable, Sequence
from enum import StrEnum
from functools import lru_cache
from typing import Final

from suggestions.listings import Candidate, Listing, are_samples
from suggestions.people import have_same_author, people_of
from suggestions.sales import WorkSales
from suggestions.series import Place, later_volumes, places_in_series
from suggestions.works import Works
from utils.catalogue import is_sample
from utils.catalogue.audience import is_for_children
from utils.catalogue.volumes import plain

# Two descriptions are related from this cosine similarity on. Books on different subjects need more.
_SIMILARITY_MIN: Final = 0.35
_ACROSS_SUBJECTS_MIN: Final = 0.4
# Below this, the match is weak: two novels often share only a word or a tone, and not their topic.
_SAME_TOPIC_MIN: Final = 0.65
# These are added to a candidate's similarity, which is at most 1. They order the books that have the same reason.
EARLIER_AUTHOR_BONUS: Final = 0.3
BEST_SELLER_BONUS: Final = 0.6
SUBJECT_BONUS: Final = 0.2
# A reader who is new to a series starts at its first volume.
LATER_VOLUME_PENALTY: Final = 0.3
# An author's top books keep their rank, up to this many. Any others move to the end of the list.
BOOKS_BY_AUTHOR_MAX: Final = 3


class SuggestionReason(StrEnum):
    """Why a book is suggested, from the strongest reason to the weakest."""

    NEXT_IN_SERIES = "next_in_series"
    SAME_SERIES = "same_series"
    SAME_AUTHOR = "same_author"
    SIMILAR = "similar"


def ranked(
    candidates: Collection[Candidate],
    basket: Collection[Listing],
    bought: Collection[Listing],
    sales: WorkSales,
    is_broad: Callable[[str], bool],
) -> dict[Listing, SuggestionReason | None]:
    """Returns the related candidates, best first. Weak matches come last and have no reason. Sales only reorder.

    If the basket has a book for children, only such books and the basket's series remain.
    """
    books = [candidate.book for candidate in candidates]
    places = places_in_series(books, basket, bought)
    wants_childrens_books = any(is_for_children(book.subjects) for book in basket)
    authors, earlier_authors = _Authors(basket), _Authors(bought)
    subjects = _subjects_of(basket)
    topics = _Topics(basket or bought, is_broad)
    # Clients of a demonstration expect suggestions for each order, even for the lab's books, which are not listed.
    is_demonstration = are_samples(basket)

    in_series: list[tuple[Place, Listing]] = []
    by_author: list[tuple[float, Listing]] = []
    similar: list[tuple[float, Listing]] = []
    weak: list[tuple[float, Listing]] = []
    for book, similarity in candidates:
        if place := places.get(book.key):
            in_series += [] if place.is_owned else [(place, book)]
            continue
        is_for_child = is_for_children(book.subjects)
        if wants_childrens_books and not is_for_child:
            continue
        if authors.have_written(book):
            group, score = by_author, similarity
        elif bought and earlier_authors.have_written(book):
            group, score = similar, similarity + EARLIER_AUTHOR_BONUS
        elif is_demonstration and is_sample(book.book):
            group, score = similar, similarity
        elif topics.include(book, similarity, is_for_child):
            group, score = similar if topics.match_strongly(book, similarity) else weak, similarity
        else:
            continue
        score += BEST_SELLER_BONUS * sales.popularity_of(book)
        score += SUBJECT_BONUS * (not subjects.isdisjoint(_folded(book.subjects)))
        group.append((score, book))

    in_series.sort(key=lambda pair: pair[0])
    reasons: dict[Listing, SuggestionReason | None] = {
        book: SuggestionReason.NEXT_IN_SERIES if place.is_next else SuggestionReason.SAME_SERIES
        for place, book in in_series
    }
    scored_authors = {people_of(book.author)[:1] for _, book in (*by_author, *similar, *weak)}
    later = later_volumes(book for book in books if people_of(book.author)[:1] in scored_authors)
    reasons |= dict.fromkeys(_best_first(by_author, later), SuggestionReason.SAME_AUTHOR)
    reasons |= dict.fromkeys(_best_first(similar, later), SuggestionReason.SIMILAR)
    return reasons | dict.fromkeys(_best_first(weak, later), None)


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
        if book.key in sold_out or works.edition_of(book) is not None:
            continue
        works.add(book)
        authors = [person.key for person in people_of(book.author)]
        if any(seen[author] >= BOOKS_BY_AUTHOR_MAX for author in authors):
            last.append(book)
        else:
            seen.update(authors)
            first.append(book)
        if len(first) == limit:
            break
    return (first + last)[:limit]


class _Authors:
    """The authors of some books."""

    def __init__(self, books: Iterable[Listing]) -> None:
        self._by_key: dict[str, set[str]] = {}
        for book in books:
            for person in people_of(book.author):
                self._by_key.setdefault(person.key, set()).add(book.author)

    def have_written(self, book: Listing) -> bool:
        for person in people_of(book.author):
            if person.key in self._by_key and any(
                have_same_author(book.author, each) for each in self._by_key[person.key]
            ):
                return True
        return False


class _Topics:
    """What some books are about. Their titles do not tell: "Gone Girl" is not like "Gone with the Wind"."""

    def __init__(self, books: Collection[Listing], is_broad: Callable[[str], bool]) -> None:
        self._has_description = any(book.has_description for book in books)
        self._has_book_for_children = any(is_for_children(book.subjects) for book in books)
        self._subjects = _subjects_of(books)
        # A subject that only repeats a word of the title says no more than the title.
        self._narrow_subjects = {
            subject.casefold()
            for book in books
            for subject in book.subjects
            if not is_broad(subject) and plain(subject) not in plain(book.title)
        }

    def include(self, book: Listing, similarity: float, is_for_child: bool) -> bool:
        if is_for_child and not self._has_book_for_children:
            return False
        subjects = _folded(book.subjects)
        if not subjects.isdisjoint(self._narrow_subjects):
            return True
        subjects_differ = subjects and self._subjects and subjects.isdisjoint(self._subjects)
        similarity_min = _ACROSS_SUBJECTS_MIN if subjects_differ else _SIMILARITY_MIN
        return self._has_description and book.has_description and similarity >= similarity_min

    def match_strongly(self, book: Listing, similarity: float) -> bool:
        """Given that the topics include the book, returns True if a customer can be told so."""
        return similarity >= _SAME_TOPIC_MIN or not _folded(book.subjects).isdisjoint(self._narrow_subjects)


def _best_first(scored: Sequence[tuple[float, Listing]], later: Container[str]) -> list[Listing]:
    by_score = sorted(scored, key=lambda pair: LATER_VOLUME_PENALTY * (pair[1].key in later) - pair[0])
    return [book for _, book in by_score]


def _subjects_of(books: Iterable[Listing]) -> set[str]:
    return {subject for book in books for subject in _folded(book.subjects)}


@lru_cache(maxsize=1_024)
def _folded(subjects: tuple[str, ...]) -> frozenset[str]:
    return frozenset(map(str.casefold, subjects))
