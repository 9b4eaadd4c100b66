"""Translates between the ids of the featured books, which the settings hold, and the names that the owner uses."""

from collections.abc import Sequence

from bookstore.shop.books import catalogue_cache
from bookstore.shop.books.lookup import find_book
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError
from bookstore.shop.settings_file.problems import problem
from bookstore.shop.settings_file.reading import InvalidSettingsError
from bookstore.shop.shop_book import ShopBook


def ids_of(names: Sequence[str], books: Sequence[ShopBook]) -> tuple[str, ...]:
    """Takes ids, SKUs, ISBNs or titles. Raises InvalidSettingsError, which lists every name that is wrong.

    An id may name a book that is no longer on sale, so that an earlier export can still be imported.
    """
    known, on_sale = {book.book_id for book in books}, [book for book in books if not book.details.removed]
    ids, problems = [], []
    for name in names:
        with_title = [book for book in on_sale if book.title == name]
        try:
            ids.append(name if name in known and not with_title else find_book(with_title or on_sale, name).book_id)
        except (NotFoundError, InvalidInputError) as error:
            problems.append(problem("invalid", cause=error))
    if problems:
        cause = problem("several", problems=problems)
        raise InvalidSettingsError(f"featured: {cause}", {"featured": cause})
    return tuple(dict.fromkeys(ids))


def names_of(shop: Shop, ids: Sequence[str]) -> list[str]:
    """Returns each book's title, or its id if `ids_of` would not find the book by its title."""
    if not ids:
        return []
    with catalogue_cache.current(shop) as cache:
        books = ((book_id, cache.with_id(book_id)) for book_id in ids)
        return [
            book.title if book and not book.details.removed and not cache.has_namesake(book) else book_id
            for book_id, book in books
        ]
