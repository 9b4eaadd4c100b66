"""Chooses the books that a list shows, and the similar books that follow a search or a book."""

from typing import Any, Final

import msgspec

from orchestrator.catalogue.catalogue_cache import CatalogueCache, Listing
from orchestrator.catalogue.similar_books import SimilarBooks
from orchestrator.storefront.book_markup import Entry
from orchestrator.storefront.list_address import ListAddress

PAGE_SIZE: Final = 24
# The suggestions service returns the nearest books even if they are barely related, so a page shows only a few.
_SIMILAR_TO_TEXT_MAX: Final = 12
_SIMILAR_TO_BOOK_MAX: Final = 4


class Suggested(msgspec.Struct, frozen=True):
    books: list[dict[str, Any]] = []
    # See `Similar.state`.
    state: str = "ready"
    reasons: dict[str, str] = {}
    # These books have no reason, so they stand under a heading that claims none.
    fillers: list[dict[str, Any]] = []


class ListPage(msgspec.Struct, frozen=True):
    address: ListAddress
    found: Listing
    last_page: int
    # Only the last page of a search has similar books.
    similar: Suggested


class BookLists:
    """Thread-safe. The methods raise ComponentUnavailable until the catalogue has been loaded."""

    def __init__(self, catalogue: CatalogueCache, similar: SimilarBooks) -> None:
        self._catalogue = catalogue
        self._similar = similar

    def at(self, address: ListAddress) -> ListPage:
        """An address beyond the end of the list gives its last page."""
        query, start = address.query, (address.page - 1) * PAGE_SIZE
        found = self._catalogue.search(query, range(start, start + PAGE_SIZE))
        last_page = max(1, -(-found.total // PAGE_SIZE))
        if address.page > last_page:
            return self.at(address.on_page(last_page))
        if not query.text or address.page < last_page:
            return ListPage(address, found, last_page, Suggested())
        similar = self._similar.to_text(found.corrected or query.text)
        others = self._catalogue.search(query, range(0), similar.book_ids).others if similar.book_ids else []
        return ListPage(address, found, last_page, Suggested(others[:_SIMILAR_TO_TEXT_MAX], similar.state))

    def similar_to(self, book: Entry) -> Suggested:
        """Leaves out the book's other editions, which its page lists anyway."""
        similar = self._similar.to_book(book["bookId"])
        shown = {each["bookId"] for each in (book, *book["editions"])}
        books = self._catalogue.in_stock([book_id for book_id in similar.book_ids if book_id not in shown])
        first = books[:_SIMILAR_TO_BOOK_MAX]
        related = [each for each in first if each["bookId"] in similar.reasons]
        fillers = [each for each in first if each["bookId"] not in similar.reasons]
        return Suggested(related, similar.state, similar.reasons, fillers)
