"""Converts a book to its PostgreSQL row, and to the text from which the book's vector is computed."""

import hashlib
from typing import Final

import msgspec

from utils.catalogue import CatalogueBook
from utils.domain import spelling

# An entry of a B-tree index holds at most 2,704 bytes.
_INDEXED_LENGTH_MAX: Final = 200


class BookColumns(msgspec.Struct, frozen=True):
    """The columns of the table `books`, except for the derived column `words`."""

    book_id: str
    key: str
    title: str
    author: str
    year: int
    subjects: list[str]
    description: str
    also_called: list[str]
    isbn: str
    plain_sku: str
    plain_title: str


def row_of(book: CatalogueBook) -> BookColumns:
    """Drops any data that PostgreSQL would reject, because one invalid book would make the whole batch fail."""
    return BookColumns(
        book.book_id,
        _storable(book.key),
        _storable(book.title),
        _storable(book.author),
        book.year if abs(book.year) < 2**31 else 0,
        [_storable(subject) for subject in book.subjects],
        _storable(book.description),
        list(book.also_called),
        _storable(book.isbn)[:_INDEXED_LENGTH_MAX],
        plain_sku(book.sku),
        plain_title(book.title),
    )


def plain_sku(sku: str) -> str:
    """Normalises only case and whitespace. Punctuation is kept, because "1-12" and "11-2" are different SKUs."""
    return " ".join(_storable(sku).casefold().split())[:_INDEXED_LENGTH_MAX]


def plain_title(title: str) -> str:
    return spelling.key(title)[:_INDEXED_LENGTH_MAX]


def text_of(book: CatalogueBook | BookColumns) -> str:
    return f"{book.title} by {book.author}. {', '.join(book.subjects)}. {book.description}"


def digest_of(text: str) -> bytes:
    """Returns a hash of the text. The hash is stored with the text's vector to detect later changes to the text."""
    return hashlib.sha256(text.encode()).digest()


def _storable(text: str) -> str:
    return text.replace("\0", "")
