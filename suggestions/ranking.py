"""Decides which books are suggested, and in which order."""

import re
from collections import Counter
from collections.abc import Container, Iterable
from typing import Final

from suggestions.listings import Listing
from utils.domain import spelling

# Only this many books per author keep their rank. The author's other books move behind those of other authors.
BOOKS_BY_AUTHOR_MAX: Final = 2

_BETWEEN_AUTHORS: Final = re.compile(r", | and ")
_WORD: Final = re.compile(r"\w+")


def arranged(candidates: Iterable[Listing], owned: Iterable[Listing], sold_out: Container[str]) -> list[Listing]:
    """Keeps the first candidate in stock of each work, except for the works in `owned`.

    Each author's books beyond BOOKS_BY_AUTHOR_MAX move to the end.
    """
    works = {name for book in owned for name in _names_of_work(book)}
    seen: Counter[str] = Counter()
    first: list[Listing] = []
    last: list[Listing] = []
    for book in candidates:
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
    return first + last


def _names_of_work(book: Listing) -> tuple[str, ...]:
    """Two books are copies or editions of one work if they share a name: the ISBN, or the title with the author."""
    # An earlier release told editions apart by appending the ISBN to the title.
    title = book.title.removesuffix(f" ({book.isbn})")
    # Sorting makes "Herbert, Frank" equal to "Frank Herbert".
    author = sorted(_WORD.findall(spelling.without_accents(book.author).casefold()))
    name = " ".join((spelling.key(title) or title, *author))
    return (name, f"ISBN {book.isbn}") if book.isbn else (name,)
