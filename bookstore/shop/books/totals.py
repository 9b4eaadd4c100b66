"""Reads what a typed or imported total of copies depends on, and describes the books that it leaves in doubt."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from bookstore.shop.books import levels
from bookstore.shop.books.levels import Level
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError, ShopError, UnavailableError
from bookstore.shop.shop_book import ShopBook

# Naming a book's orders takes a call to the queue.
BOOKS_NAMED_MAX: Final = 10
QUEUE_UNKNOWN: Final = (
    "Without the order queue's addresses, the copies that orders hold are unknown, so quantities set the available "
    "copies. If a quantity includes copies that wait for payment or shipping, they can be sold twice."
)


class LevelsUnavailableError(UnavailableError):
    """The committed copies cannot be read now. Nothing was changed."""


def require_queue(shop: Shop) -> None:
    if not shop.has_queue:
        raise NotConfiguredError(
            "nothing was changed, because a count of the copies on hand needs the order queue's addresses: only the "
            "queue knows the copies that orders hold",
            argument="queue_nodes",
        )


def read_levels(shop: Shop, books: Collection[ShopBook], *, are_plain: bool) -> dict[str, Level]:
    """Like `levels.exact_levels`. With `are_plain`, the error says that the answer "available" needs no levels."""
    try:
        return levels.exact_levels(shop, books)
    except ShopError as error:
        message = f"nothing was changed, because the copies that orders hold cannot be read now: {error}. Try again"
        message += ", or confirm that you mean the available copies" if are_plain else ""
        raise LevelsUnavailableError(message, argument="counts" if are_plain else "") from error


def describe_unclear(
    shop: Shop, books: Sequence[ShopBook], totals: Mapping[str, int], found: Mapping[str, Level]
) -> list[str]:
    """Returns a line for each of the first books, with its plain quantity, its level and its orders."""

    def describe(book: ShopBook) -> str:
        stated = f"“{book.title}”: you gave {totals[book.key]:,}, and the shop has {found[book.key]}."
        return f"{stated} {levels.claims(shop, book)}".rstrip()

    return _first(books, describe)


def describe_shortages(shop: Shop, books: Sequence[ShopBook]) -> list[str]:
    """Returns a line for each of the first books with missing copies, which names the orders that cannot be filled."""
    return _first([book for book in books if book.missing], lambda book: f"“{book.title}”: {levels.claims(shop, book)}")


def _first(books: Sequence[ShopBook], describe: Callable[[ShopBook], str]) -> list[str]:
    lines, more = list(map(describe, books[:BOOKS_NAMED_MAX])), len(books) - BOOKS_NAMED_MAX
    return [*lines, f"The same applies to {more:,} more book{'s' * (more > 1)}."] if more > 0 else lines
