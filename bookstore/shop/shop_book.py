"""Defines a book as the bookseller sees it, and a planned change to a book."""

import secrets
from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop import owner_money
from utils.catalogue.attributes import DETAIL_FIELDS
from utils.catalogue.details import BookDetails, own_book_id
from utils.db_client.keys import without_suffix
from utils.domain.money import CURRENCY_CODE, format_cents
from utils.domain.order import TITLE_LENGTH_MAX

_BOOKS_NAMED: Final = 10


def suffixed_key(title: str) -> str:
    """Returns a key for a new book whose title is already the key of another book."""
    suffix = f" [{secrets.token_hex(4)}]"
    return title[: TITLE_LENGTH_MAX - len(suffix)].rstrip() + suffix


class ShopBook(msgspec.Struct, frozen=True, gc=False):
    """An item in the catalogue, which may be marked as removed. Show its title and `book_id`, never its key."""

    key: str
    details: BookDetails
    price_cents: int
    # The available copies. levels.py adds those that are committed to orders.
    copies: int
    # Empty unless the book is a sample book.
    sample_id: str = ""
    # These are the database versions at the time of the read. `details_version` is None if the details are unreadable.
    details_version: int | None = 0
    price_version: int = 0
    # The currency of the price. It is the shop's, unless the book was removed before the shop changed its currency.
    currency: str = CURRENCY_CODE
    # The copies that orders hold, but that a count did not find.
    missing: int = 0

    @property
    def title(self) -> str:
        return self.details.title or self.key

    @property
    def original_title(self) -> str:
        """The title that the book had when it was added. A very long title may be shortened."""
        return without_suffix(self.key) if self.details.title else self.key

    @property
    def book_id(self) -> str:
        return self.sample_id or own_book_id(self.key)

    def with_details(self, **fields: object) -> "ShopBook":
        if fields.get("title") == self.key:
            fields["title"] = ""
        return replace(self, details=replace(self.details, **fields))

    def with_copies_added(self, difference: int) -> "ShopBook":
        """Added copies replace missing ones first. Copies that are taken although none is available are missing."""
        after = self.copies - self.missing + difference
        return replace(self, copies=max(0, after), missing=max(0, -after))

    def with_available(self, copies: int) -> "ShopBook":
        """If a copy is available, none can be missing."""
        return self if copies == self.copies else replace(self, copies=copies, missing=0)

    def as_typed(self) -> dict[str, str]:
        """Returns the title and every field of `catalogue.BookFields`, as a person would type them."""
        return {name: getattr(self.details, name) for name in DETAIL_FIELDS} | {
            "title": self.title,
            "price": format_cents(self.price_cents, self.currency),
            "copies": str(self.copies),
            "year": str(self.details.year or ""),
            "subjects": "; ".join(self.details.subjects),
        }

    def why_not_restorable(self, shop_currency: str) -> str:
        """Returns "" if the book's price allows it to go back on sale."""
        if self.currency == shop_currency:
            return ""
        price = owner_money.amount(self.price_cents, self.currency)
        return f"“{self.title}” still has the price {price}, and needs a price in {shop_currency} to go back on sale"

    def describe(self) -> str:
        """Returns the title and the attributes that distinguish the book from its other editions and copies."""
        details = self.details
        isbn, sku = details.isbn and f"ISBN {details.isbn}", details.sku and f"SKU {details.sku}"
        marks = (details.format, details.condition, isbn, sku, "removed" if details.removed else "")
        author = f" by {details.author}" if details.author else ""
        return f"“{self.title}”{author} ({', '.join(filter(None, (*marks, f'id {self.book_id}')))})"


class BookChange(msgspec.Struct, frozen=True, gc=False):
    """A planned change to one book. `before` is None if the catalogue has never had the book."""

    before: ShopBook | None
    after: ShopBook

    @property
    def is_visible(self) -> bool:
        """False if the change does nothing, or only records an imported stock count."""
        return self.before is None or self.before.with_details(counted=self.after.details.counted) != self.after

    @property
    def is_new(self) -> bool:
        """Whether the change puts the book on sale, for the first time or again."""
        return self.before is None or (self.before.details.removed and not self.after.details.removed)

    @property
    def is_withdrawal(self) -> bool:
        return self.before is not None and self.after.details.removed and not self.before.details.removed

    @property
    def copies_added(self) -> int:
        return self.after.copies - self.after.missing - (self.before.copies - self.before.missing if self.before else 0)


def describe_books(books: Sequence[ShopBook], separator: str) -> str:
    """Describes the first few books, and says how many more there are."""
    more = [f"{len(books) - _BOOKS_NAMED:,} more"] if len(books) > _BOOKS_NAMED else []
    return separator.join([*(book.describe() for book in books[:_BOOKS_NAMED]), *more])
