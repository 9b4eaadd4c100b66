"""Decides which books are suggested, and in which order."""

import re
from collections import Counter
from collections.abc import Container, Iterable
from functools import lru_cache
from typing import Final

from shop_rules.catalogue.works import names_of_work
from suggestions.listings import Listing

# An author's top books keep their rank, up to this many. Any others move to the end of the list.
BOOKS_BY_AUTHOR_MAX: Final = 2

_BETWEEN_AUTHORS: Final = re.compile(r", | and ")


def arranged(
    candidates: Iterable[Listing], owned: Iterable[Listing], sold_out: Container[str], limit: int | None = None
) -> list[Listing]:
    """Keeps only the first in-stock edition of each work, and skips any work that has an edition in `owned`.

    If an author has more than BOOKS_BY_AUTHOR_MAX books, the extra books move to the end.
    Returns at most `limit` books, and examines no more candidates than that takes.
    """
    works = {name for book in owned for name in _names_of_work(book)}
    seen: Counter[str] = Counter()
    first: list[Listing] = []
    last: list[Listing] = []
    for book in candidates:
        if len(first) == limit:
            break
        if book.key in sold_out:
            continue
        names = _names_of_work(book)
        is_new = works.isdisjoint(names)
        works.update(names)
        if not is_new:
            continue
        authors = [author for author in _BETWEEN_AUTHORS.split(book.author) if author]
        if any(seen[author] >= BOOKS_BY_AUTHOR_MAX for author in authors):
            last.append(book)
        else:
            seen.update(authors)
            first.append(book)
    return (first + last)[:limit]


# Normalizing the names took most of a cached suggestion's time.
@lru_cache(maxsize=4_096)
def _names_of_work(book: Listing) -> tuple[str, ...]:
    """Falls back to the title alone if the book has neither an author nor an ISBN."""
    return tuple(names_of_work(book.title, book.author, book.isbn)) or (book.title,)
