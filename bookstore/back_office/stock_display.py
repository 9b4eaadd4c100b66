"""A book's stock for pages. If the order queue is slow or unavailable, they show only the available copies."""

from collections.abc import Collection
from typing import Final

from bookstore.back_office.context import shop
from bookstore.shop.books import levels
from bookstore.shop.errors import ShopError
from bookstore.shop.shop_book import ShopBook

# A call to a cluster that is down retries for longer than anybody would wait at the counter.
WAIT_S: Final = 2.0


def levels_of(books: Collection[ShopBook]) -> dict[str, levels.Level] | None:
    try:
        return levels.recent_levels(shop(), books, timeout_s=WAIT_S)
    except ShopError:
        return None


def stock_text(book: ShopBook) -> str:
    """Returns one or two sentences."""
    if (found := levels_of([book])) is None:
        return f"{book.copies:,} available." + f" {book.missing:,} missing." * bool(book.missing)
    if (level := found[book.key]).committed or level.missing:
        return f"{level}. {levels.claims(shop(), book)}".rstrip()
    return f"{book.copies:,} in stock."
