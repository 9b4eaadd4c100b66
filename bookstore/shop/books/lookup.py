"""Finds books by what a bookseller types: an id, SKU, ISBN, title or search words."""

import re
from collections.abc import Callable, Sequence

from bookstore.shop.book_lists import names
from bookstore.shop.book_lists.identifiers import read_isbn
from bookstore.shop.book_lists.problems import CellError
from bookstore.shop.errors import InvalidInputError, NotFoundError
from bookstore.shop.shop_book import ShopBook, describe_books
from utils.domain import spelling


def search(books: Sequence[ShopBook], query: str) -> list[ShopBook]:
    """Returns the books whose title, author, ISBN and SKU together contain every word of the query."""
    words = search_words(query)
    texts = map(search_text, books)
    return [book for book, text in zip(books, texts, strict=True) if all(word in text for word in words)]


def search_words(query: str) -> set[str]:
    isbn = isbn_in(query)
    if isbn:
        return {isbn}
    # Splitting at dots lets "J.R.R." match "J. R. R.".
    words = re.split(r"[\s.-]+", spelling.without_accents(query).casefold())
    return set(words) - {""}


def search_text(book: ShopBook) -> str:
    details = book.details
    return spelling.without_accents(f"{book.title}\n{details.author}\n{details.isbn}\n{details.sku}").casefold()


def find_book(books: Sequence[ShopBook], name: str, *, partial: bool = False, prefer_removed: bool = False) -> ShopBook:
    """Returns the book with this id, SKU, ISBN or title, even if it has been removed.

    With `partial`, if nothing matches exactly, looks for a book on sale whose title contains `name`. If several books
    share the ISBN, those on sale take precedence. With `prefer_removed`, removed books take precedence in any match.
    Raises NotFoundError if no book matches, and InvalidInputError if the name is ambiguous.
    """
    name = spelling.line(name)
    if not name:
        raise InvalidInputError("name the book by its id, SKU, ISBN or title")

    isbn = isbn_in(name)
    exact = exact_matches(books, name)
    if exact:
        share_isbn = all(book.details.isbn == isbn for book in exact)
        preferred = [book for book in exact if book.details.removed == prefer_removed]
        if preferred and (share_isbn or prefer_removed):
            return _only(preferred, name)
        return _only(exact, name)

    title = names.title_key(name)
    containing = [book for book in books if not book.details.removed and title in names.title_key(book.title)]
    if containing and partial:
        return _only(containing, name)
    message = f"no book is called “{name}”"
    if containing:
        message += "; these titles contain it:\n  " + describe_books(containing, "\n  ")
    raise NotFoundError(message)


def exact_matches(books: Sequence[ShopBook], name: str) -> list[ShopBook]:
    """Tries each way of naming a book in order of precedence, and returns the matches of the first that has any."""
    isbn = isbn_in(name)
    sku = names.sku_key(name)
    title = names.title_key(name)
    tests: tuple[Callable[[ShopBook], bool], ...] = (
        lambda book: book.title == name or book.details.isbn == isbn or names.sku_key(book.details.sku) == sku,
        lambda book: book.book_id == name,
        lambda book: names.title_key(book.title) == title,
        lambda book: book.key == name or names.title_key(book.original_title) == title,
    )
    for test in tests:
        found = list(filter(test, books))
        if found:
            return found
    return []


def _only(books: Sequence[ShopBook], name: str) -> ShopBook:
    if len(books) > 1:
        raise InvalidInputError(
            f"several books match “{name}”; name one by its id:\n  " + describe_books(books, "\n  ")
        )
    return books[0]


def isbn_in(text: str) -> str | None:
    """Returns the 13 digits of the ISBN, or None if the text is not one."""
    try:
        return read_isbn(text) or None
    except CellError:
        return None
