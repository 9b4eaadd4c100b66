"""Chooses the books that fill a list after the related ones. The storefront shows them under "Also in the shop"."""

from collections.abc import Collection, Container, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain
from random import Random
from typing import Final

from suggestions.listings import Candidate, Listing, Listings
from suggestions.people import people_of
from suggestions.sales import WorkSales
from suggestions.topic import STOP_WORDS
from utils.catalogue.audience import is_for_children, is_only_for_adults
from utils.catalogue.volumes import plain, significant_words, volume_number_of

# These are added to a book's similarity. Each basket draws its own share of the first, so that lists vary.
_BEST_SELLER_BONUS: Final = 0.6
_SUBJECT_BONUS: Final = 0.2
# Without near books to compete with, a best seller needs this score. Otherwise the first sale would be in every list.
_SCORE_MIN: Final = 0.15
# Words count as one if they start or end with this many equal letters, as "Gardener" and "Rosegarden" do with "Garden".
_START_LENGTH: Final = 4
_END_LENGTH: Final = 6


def fillers(
    near: Sequence[Candidate],
    *,
    basket: Collection[Listing],
    owned: Collection[Listing],
    listings: Listings,
    sales: WorkSales,
    sold_out: Container[str],
) -> Iterator[Listing]:
    """Yields books, best first: the `near` ones and the best sellers, and then any others. Books may repeat.

    A basket always gets the same books, as long as stock and sales are the same. Each book is checked only when the
    caller asks for another, because a list needs few.
    """
    dice = Random(" ".join(sorted(book.key for book in basket)))
    for_children = any(is_for_children(book.subjects) for book in basket)
    owned_stems = {stem for book in owned for stem in _stems_of(book.title, book.author)}

    def suits(book: Listing) -> bool:
        if book.key in sold_out or is_for_children(book.subjects) != for_children or is_only_for_adults(book.subjects):
            return False
        # A shared word brings two vectors close, although "Gone Girl" is not like "Gone with the Wind".
        return owned_stems.isdisjoint(_stems_of(book.title, book.author))

    # The vector of a bare title is about its words, so "The Very Hungry Caterpillar" is near "The Silkworm".
    has_description = any(book.has_description for book in owned)
    similar = [candidate for candidate in near if has_description and candidate.book.has_description]
    subjects = {subject for book in basket for subject in book.subjects}
    # A best seller may have been edited or removed since the sales were counted.
    likely = filter(None, map(listings.get, _best_first(similar, subjects, sales, dice)))
    others = listings.shuffled(dice, sold_out, for_children=for_children)
    return _varied(filter(suits, chain(likely, _same_subjects_first(others, subjects))))


def _best_first(near: Sequence[Candidate], subjects: set[str], sales: WorkSales, dice: Random) -> list[str]:
    """Returns the keys of the near books and the best sellers."""
    # A best seller that is not among the nearest books can be at most as similar as the last of them.
    least = min((similarity for _, similarity in near), default=0.0)
    scores = {
        book.key: similarity + _SUBJECT_BONUS * (not subjects.isdisjoint(book.subjects)) for book, similarity in near
    }
    for book, popularity in sales.best_sellers.items():
        score = scores.get(book.key, least + _SUBJECT_BONUS * (not subjects.isdisjoint(book.subjects)))
        scores[book.key] = score + dice.random() * _BEST_SELLER_BONUS * popularity
    keys = [key for key, score in scores.items() if near or score >= _SCORE_MIN]
    return sorted(keys, key=scores.__getitem__, reverse=True)


def _same_subjects_first(books: Iterable[Listing], subjects: set[str]) -> Iterator[Listing]:
    last: list[Listing] = []
    for book in books:
        if subjects and subjects.isdisjoint(book.subjects):
            last.append(book)
        else:
            yield book
    yield from last


def _varied(books: Iterable[Listing]) -> Iterator[Listing]:
    """Moves an author's second book to the end, and also the later volumes of a series."""
    authors: set[str] = set()
    last: list[Listing] = []
    for book in books:
        names = {person.key for person in people_of(book.author)}
        if authors.isdisjoint(names) and volume_number_of(book.title) <= 1:
            authors |= names
            yield book
        else:
            last.append(book)
    yield from last


@lru_cache(maxsize=2_048)
def _stems_of(title: str, author: str) -> tuple[str, ...]:
    """Returns the start and the end of each word of the title and of the authors' names."""
    names = (name for person in people_of(author) for name in (person.given, person.surname))
    words = significant_words(plain(title)).union(names) - STOP_WORDS
    singulars = [word.removesuffix("s") for word in words if len(word) > len("it")]
    return *(word[:_START_LENGTH] for word in singulars), *(word[-_END_LENGTH:] for word in singulars)
