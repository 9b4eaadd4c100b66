"""A book's stock for pages. If the order queue is slow or unavailable, they show only the available copies."""

from collections.abc import Collection
from typing import Final

from bookstore.back_office.context import shop
from bookstore.shop.books import levels
from bookstore.shop.errors import ShopError
from bookstore.shop.shop_book import ShopBook

WAIT_S: Final = levels.DISPLAY_TIMEOUT_S


def levels_of(books: Collection[ShopBook]) -> dict[str, levels.Level] | None:
    try:
        return levels.recent_levels(shop(), books, timeout_s=WAIT_S)
    except ShopError:
        return None


def claims_on(book: ShopBook) -> str:
    return levels.claims(shop(), book, timeout_s=WAIT_S)


def stock_text(book: ShopBook) -> str:
    """Returns one or two sentences."""
    if (found := levels_of([book])) is None:
        return f"{book.copies:,} in stock. The copies that orders hold cannot be shown now."
    if (level := found[book.key]).committed or level.missing:
        return f"{level}. {claims_on(book)}".rstrip()
    return f"{book.copies:,} in stock."
