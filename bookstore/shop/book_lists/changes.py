"""Compares a book list with the catalogue to find new books, changed books and rows that must be rejected."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from bookstore.shop.book_lists.problems import RowProblem
from bookstore.shop.book_lists.rows import BookRow
from bookstore.shop.book_lists.shop_book import Change, ShopBook
from utils.catalogue.details import DETAIL_FIELDS, BookDetails
from utils.domain import spelling
from utils.domain.order import TITLE_LENGTH_MAX

__all__ = ["Change", "Comparison", "ShopBook", "merged"]

# Titles are compared without punctuation, except + and #: C, C++ and C# are different books.
_PUNCTUATION: Final = re.compile(r"[^\w+#]+")


class BookIndex:
    """Finds a book by its ISBN, else by its title and author."""

    def __init__(self, books: Iterable[ShopBook]) -> None:
        self._by_isbn: dict[str, ShopBook] = {}
        self._by_title: dict[str, list[ShopBook]] = {}
        for book in books:
            self.add(book)

    def add(self, book: ShopBook) -> None:
        if book.details.isbn:
            self._by_isbn[book.details.isbn] = book
        self._by_title.setdefault(_key(book.title), []).append(book)

    def find(self, row: BookRow) -> Sequence[ShopBook]:
        """Returns the books that the row may refer to, or none if the book is new."""
        if row.isbn and (found := self._by_isbn.get(row.isbn)):
            return [found]
        if not row.title:
            return []
        # The book may be listed as "Title (Author)" or "Title (ISBN)" because another book has the plain title.
        names = {_key(title) for title in _titles(row)} if row.author or row.isbn else {_key(row.title)}
        same = [book for name in names for book in self._by_title.get(name, ())]
        return [book for book in same if _may_match(row, book)]

    def with_title(self, title: str) -> Sequence[ShopBook]:
        """Returns the books with this title, by any author."""
        return self._by_title.get(_key(title), ())

    def free_title(self, row: BookRow) -> str | None:
        """Returns an unused title for the row, appending the author or ISBN if needed. Returns None if none is free."""
        free = (title for title in _titles(row) if _key(title) not in self._by_title and len(title) <= TITLE_LENGTH_MAX)
        return next(free, None)


class Comparison:
    """The changes that the rows would make to a catalogue. Nothing is written."""

    def __init__(self, rows: Sequence[BookRow], shop: Iterable[ShopBook]) -> None:
        self._known = BookIndex(shop)
        self._rows_by_title: dict[str, int] = {}
        self.changes: list[Change] = []
        self.problems: list[RowProblem] = []
        self.notes: list[str] = []
        self.unchanged = 0
        for row in rows:
            self._compare(row)

    def _compare(self, row: BookRow) -> None:
        found = self._known.find(row)
        if len(found) > 1:
            self._reject(row, f"could be {' or '.join(map(_describe, found))}: add the author or the ISBN")
        elif found and (earlier := self._rows_by_title.get(found[0].title)):
            self._reject(row, f"is the same book as row {earlier}: keep one row for it")
        elif found:
            self._change(row, found[0])
        elif missing := _missing(row):
            others = "".join(f". The shop has {_describe(book)}" for book in self._known.with_title(row.title)[:1])
            self._reject(row, f"is not in the shop, and a new book needs {missing}{others}")
        else:
            self._add(row)

    def _reject(self, row: BookRow, message: str) -> None:
        self.problems.append(RowProblem(row.row, "", message))

    def _change(self, row: BookRow, before: ShopBook) -> None:
        self._rows_by_title[before.title] = row.row
        after = merged(before, row)
        if after == before:
            self.unchanged += 1
        else:
            self.changes.append(Change(before, after))

    def _add(self, row: BookRow) -> None:
        title = self._known.free_title(row)
        if title is None:
            self._reject(row, f"has the title “{row.title}” of another book: give it a different title")
            return
        if title != row.title:
            self.notes.append(f"Row {row.row}: another book is called “{row.title}”, so this one is sold as “{title}”.")
        book = merged(ShopBook(title, BookDetails(), 0, 0), row)
        self._known.add(book)
        self._rows_by_title[title] = row.row
        self.changes.append(Change(None, book))


def merged(book: ShopBook, row: BookRow) -> ShopBook:
    """Returns the book updated from the row. Empty cells keep the book's current values."""
    new = {name: value for name in DETAIL_FIELDS if (value := getattr(row, name))}
    details = msgspec.structs.replace(book.details, removed=False, **new)
    return ShopBook(
        book.key,
        details,
        book.price_cents if row.price_cents is None else row.price_cents,
        book.copies if row.copies is None else row.copies,
    )


def _describe(book: ShopBook) -> str:
    isbn = f", ISBN {book.details.isbn}" if book.details.isbn else ""
    return f"“{book.title}” by {book.details.author or 'an unknown author'}{isbn}"


def _missing(row: BookRow) -> str:
    needed: Mapping[str, object] = {"a title": row.title or None, "a price": row.price_cents, "copies": row.copies}
    return " and ".join(name for name, value in needed.items() if value is None)


def _titles(row: BookRow) -> list[str]:
    return [row.title, *(f"{row.title} ({more})" for more in (row.author, row.isbn) if more)]


def _may_match(row: BookRow, book: ShopBook) -> bool:
    if row.isbn and book.details.isbn:
        return row.isbn == book.details.isbn
    return not row.author or not book.details.author or _author_key(row.author) == _author_key(book.details.author)


def _key(title: str) -> str:
    return _PUNCTUATION.sub("", spelling.without_accents(title).casefold())


def _author_key(author: str) -> str:
    """Returns the same key for "Tolkien, J.R.R." and "JRR Tolkien"."""
    words = re.split(r"[\W_]+", spelling.without_accents(author).casefold())
    return "".join(sorted(word for word in words if word != "and"))
