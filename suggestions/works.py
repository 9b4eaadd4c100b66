"""Recognises the editions of a work.

This is looser than utils/catalogue/works.py, which imports and stock use. A wrong match here costs one suggestion,
but there it would merge the stock of two books.
"""

from collections.abc import Hashable, Iterable

from suggestions.listings import Listing
from suggestions.people import people_of
from suggestions.titles import title_of


def is_same_work(book: Listing, other: Listing) -> bool:
    if book.isbn and book.isbn == other.isbn:
        return True
    if not title_of(book.title, book.author).is_same(title_of(other.title, other.author)):
        return False
    authors, other_authors = people_of(book.author), people_of(other.author)
    if not authors or not other_authors:
        return True
    return any(author.may_be(other_author) for author in authors for other_author in other_authors)


class Works:
    """A set of works, each represented by one of its editions."""

    def __init__(self, books: Iterable[Listing] = ()) -> None:
        self._by_name: dict[Hashable, list[Listing]] = {}
        for book in books:
            self.add(book)

    def add(self, book: Listing) -> None:
        for name in _names_of(book):
            self._by_name.setdefault(name, []).append(book)

    def edition_of(self, book: Listing) -> Listing | None:
        """Returns the edition that represents the book's work, if the set has that work."""
        for name in _names_of(book):
            for other in self._by_name.get(name, ()):
                if is_same_work(book, other):
                    return other
        return None


def _names_of(book: Listing) -> Iterable[Hashable]:
    """Two editions of a work share at least one of these names."""
    names = title_of(book.title, book.author).names
    return (*names, book.isbn) if book.isbn else names
