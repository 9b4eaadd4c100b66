"""Quick queries for a long-running program. The first one loads the catalogue cache, which then serves all of them."""

import heapq
import itertools
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, Literal

import msgspec

from bookstore.shop.books import candidates, catalogue_cache, lookup
from bookstore.shop.books.catalogue_cache import OwnerCatalogueCache
from bookstore.shop.books.listings import Row, SortedBooks
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotFoundError
from bookstore.shop.shop_book import ShopBook
from utils.catalogue import works
from utils.domain import spelling

LOW_STOCK_COPIES: Final = 2
# Many scanners append the two or five digits of the small barcode beside the ISBN.
_WITH_ADD_ON: Final = re.compile(r"(97[89]\d{10}) ?(?:\d{2}|\d{5})")
Selection = Literal["on_sale", "low", "removed", "missing"]


class BookPage(msgspec.Struct, frozen=True):
    """`total` counts the matching books on all pages."""

    books: Sequence[ShopBook]
    total: int
    # For the key of each book without stock: how many copies its other editions and conditions have.
    other_copies: Mapping[str, int] = {}


class ScannedCode(msgspec.Struct, frozen=True):
    """What a scanned code stands for. `isbn` is empty unless the code is one.

    `book` is None if the code is unknown, or if a person must choose among the `candidates`.
    """

    isbn: str
    book: ShopBook | None
    candidates: Sequence[ShopBook]
    # All books with the code, including those that are removed or sold out.
    items: Sequence[ShopBook] = ()


def find_books(
    shop: Shop, words: str = "", *, selection: Selection = "on_sale", start: int = 0, count: int = 50
) -> BookPage:
    """Returns a page of the books that `lookup.search` finds, sorted by title."""
    with catalogue_cache.current(shop) as cache:
        lists: Sequence[Collection[Row]] = _lists(cache.listings, selection)
        for word in lookup.search_words(words):
            lists = [[row for row in rows if word in row[0]] for rows in lists]
        # The start comes from an address, and islice refuses a huge number.
        first = min(start, sum(map(len, lists)))
        return _page(cache, itertools.islice(heapq.merge(*lists), first, first + count), lists)


def low_stock(shop: Shop, *, copies_max: int = LOW_STOCK_COPIES, count: int = 10) -> BookPage:
    """Returns the books on sale that are `running_low`, with the fewest copies first."""
    with catalogue_cache.current(shop) as cache:
        lists = cache.listings.running_low(copies_max)
        return _page(cache, itertools.islice(itertools.chain(*lists), count), lists)


def _lists(listings: SortedBooks, selection: Selection) -> Sequence[Collection[Row]]:
    """Returns sorted lists that have the selected books between them."""
    if selection == "low":
        return listings.running_low(LOW_STOCK_COPIES)
    return [{"on_sale": listings.on_sale, "removed": listings.removed, "missing": listings.missing}[selection]]


def _page(cache: OwnerCatalogueCache, shown: Iterable[Row], lists: Iterable[Collection[Row]]) -> BookPage:
    books = [book for _, _, book in shown]
    other_copies = {book.key: _other_copies(cache, book) for book in books if not book.copies}
    return BookPage(books, sum(map(len, lists)), other_copies)


def running_low(books: Iterable[ShopBook]) -> list[ShopBook]:
    """Returns the books with few copies or none that can be ordered again."""
    return [book for book in books if book.copies <= LOW_STOCK_COPIES and not is_one_off(book)]


def is_one_off(book: ShopBook) -> bool:
    """Returns whether the book has a condition other than new, so that the same item cannot be ordered again."""
    return works.is_one_off(book.details.condition)


def _other_copies(cache: OwnerCatalogueCache, book: ShopBook) -> int:
    """Counts the copies on sale with the book's ISBN, or its title and author."""
    others = {it.key: it for it in cache.listings.with_title_like(book) if _work(it) == _work(book)}
    if isbn := book.details.isbn:
        others |= {it.key: it for it in cache.with_codes(isbn) if it.details.isbn == isbn}
    return sum(it.copies for it in others.values() if not it.details.removed)


def _work(book: ShopBook) -> tuple[str, str]:
    return book.title.casefold(), book.details.author.casefold()


def book_with_id(shop: Shop, book_id: str) -> ShopBook:
    """Returns the book, even if it has been removed. Unlike a name, an id never matches another book's title or SKU.

    Commands call it too, so it does not load the cache.
    """
    if book := catalogue_cache.cached_book(shop, book_id):
        return book
    for book in candidates.read_named(shop, [book_id]).books:
        if book.book_id == book_id:
            return book
    raise NotFoundError("the shop has no such book")


def identify(shop: Shop, code: str, *, is_sale: bool) -> ScannedCode:
    """Finds the item that an ISBN or SKU stands for at the counter.

    Several items can share an ISBN, such as a new and a used copy. Then the scan is ambiguous, unless it is a sale and
    only one of them is in stock. A removed book is only ever a candidate.
    """
    code = spelling.line(code)
    isbn = lookup.isbn_in(found[1] if (found := _WITH_ADD_ON.fullmatch(code)) else code)
    with catalogue_cache.current(shop) as cache:
        items = cache.with_codes(code, isbn or "")
    items.sort(key=lambda book: (not book.copies, -book.price_cents, book.key))
    on_sale = [book for book in items if not book.details.removed]
    likely = ([book for book in on_sale if book.copies] if is_sale else []) or on_sale
    return ScannedCode(isbn or "", likely[0] if len(likely) == 1 else None, likely or items, items)
