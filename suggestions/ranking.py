"""Decides in which order books are suggested."""

import heapq
import re
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from utils.catalogue import CatalogueBook
from utils.domain.order import Book

# Spare candidates are needed to replace sold-out books and repeated authors, which are moved to the end.
NEAR_MAX: Final = 40
# Only this many books per author keep their rank. The author's other books move behind those of other authors.
BOOKS_BY_AUTHOR_MAX: Final = 2

_BETWEEN_AUTHORS: Final = re.compile(r", | and ")


def on_same_subjects(catalogue: Sequence[CatalogueBook], titles: Iterable[str]) -> tuple[Book, ...]:
    """Returns the NEAR_MAX other books that share the most subjects with `titles`."""
    basket = frozenset(titles)
    subjects = {subject for book in catalogue if book.title in basket for subject in book.subjects}
    others = (book for book in catalogue if book.title not in basket)
    # nsmallest keeps ties in catalogue order, and is faster than sorting thousands of books while an order waits.
    near = heapq.nsmallest(NEAR_MAX, others, key=lambda book: -len(subjects.intersection(book.subjects)))
    return tuple(book.book for book in near)


def arranged(books: Sequence[Book], sold_out: Collection[str]) -> tuple[Book, ...]:
    """Moves sold-out books to the end. Just before them go each author's books beyond BOOKS_BY_AUTHOR_MAX."""
    seen: Counter[str] = Counter()
    places: dict[Book, tuple[bool, bool]] = {}
    for book in in_stock_first(books, sold_out):
        authors = _BETWEEN_AUTHORS.split(book.author)
        often = any(seen[author] >= BOOKS_BY_AUTHOR_MAX for author in authors)
        if not often:
            seen.update(authors)
        places[book] = (book.title in sold_out, often)
    return tuple(sorted(places, key=places.__getitem__))


def in_stock_first(books: Iterable[Book], sold_out: Collection[str]) -> tuple[Book, ...]:
    return tuple(sorted(books, key=lambda book: book.title in sold_out))
