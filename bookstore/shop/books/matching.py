"""Finds the book that a row refers to: by its id, then its SKU, then its ISBN, then its title and author."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from typing import Literal

from bookstore.shop.book_lists import names, similar_titles
from bookstore.shop.book_lists.remarks import is_withdrawing
from bookstore.shop.book_lists.rows import BookRow
from bookstore.shop.shop_book import ShopBook, describe_books
from utils.catalogue.works import author_key


class MatchError(Exception):
    """A row is ambiguous or contradicts the catalogue. The message is shown after the row's number."""


class MatchIndex:
    """An index for matching the given rows to books. The cost of matching a row does not grow with the catalogue."""

    def __init__(self, books: Sequence[ShopBook], rows: Sequence[BookRow]) -> None:
        ids = {row.book_id for row in rows if row.book_id}
        self._keys_by_id = {book.book_id: book.key for book in books if ids and book.book_id in ids}
        self._states_conditions = any(row.condition and not _has_status_as_condition(row) for row in rows)
        self.by_key: dict[str, ShopBook] = {}
        self._by_sku: dict[str, ShopBook] = {}
        # Books are grouped by the identifiers they have: an SKU, an ISBN, both or neither. A row with a new SKU cannot
        # match a book that has a different SKU, so the row skips those groups. The same holds for ISBNs. Matching thus
        # stays fast even if many copies share a title.
        self._buckets: dict[str, list[ShopBook]] = {}
        for book in books:
            self.put(book)
        # Several rows can have one former title, so each book that is found by it goes to the rows of one title.
        self._titles_by_key = self._claims(rows)
        self._stored_keys = set(self.by_key) if any(row.former_title for row in rows) else set()

    def put(self, book: ShopBook) -> None:
        """Adds the book, or replaces the book that has the same key."""
        if old := self.by_key.get(book.key):
            self._by_sku.pop(names.sku_key(old.details.sku), None)
            for bucket in _buckets_of(old):
                self._buckets[bucket].remove(old)
        self.by_key[book.key] = book
        if book.details.sku:
            self._by_sku[names.sku_key(book.details.sku)] = book
        for bucket in _buckets_of(book):
            self._buckets.setdefault(bucket, []).append(book)

    def find(self, row: BookRow) -> ShopBook | None:
        """Returns the book that the row refers to, or None if the row is a new item. Raises MatchError."""
        return self._find_by_id(row) or self._find_by_sku(row) or self._find_by_description(row)

    def similar(self, row: BookRow) -> ShopBook | None:
        """Returns any book with the row's ISBN or title."""
        return next(self._books([*_isbn_keys(row.isbn), *_title_keys(row)]), None)

    def _find_by_id(self, row: BookRow) -> ShopBook | None:
        key = self._keys_by_id.get(row.book_id)
        if not key:
            return None
        with_sku = self._by_sku.get(names.sku_key(row.sku))
        if with_sku and with_sku.key != key:
            raise MatchError(f"has the SKU of {with_sku.describe()}: give each item its own SKU")
        return self.by_key[key]

    def _find_by_sku(self, row: BookRow) -> ShopBook | None:
        book = self._by_sku.get(names.sku_key(row.sku))
        if book is None:
            return None
        is_same_book = _fits_title(row, book) if row.title else _agree(row.isbn, book.details.isbn)
        if not is_same_book:
            raise _contradiction("SKU", book)
        return book

    def _find_by_description(self, row: BookRow) -> ShopBook | None:
        """Unlike an id or an SKU, an ISBN or a title can belong to several items, such as a new and a used copy."""
        self._check_title_of_isbn(row)
        closest = _closest(row, self._possible_matches(row))
        if closest and row.former_title:
            self._titles_by_key.setdefault(closest.key, names.title_key(row.title))
        if closest and not _has_condition(row, closest) and _may_be_new_copy(row, closest):
            raise MatchError(
                f"could be a new copy, or {closest.describe()}: add the condition “New”, or that copy's condition"
            )
        return closest

    def _check_title_of_isbn(self, row: BookRow) -> None:
        isbn = _isbn_keys(row.isbn)
        edition = next(self._books(isbn), None)
        if edition and row.title and not any(_fits_title(row, book) for book in self._books(isbn)):
            raise _contradiction("ISBN", edition)

    def _possible_matches(self, row: BookRow) -> list[ShopBook]:
        """Prefers books in the row's condition, and then books with its ISBN."""
        by_isbn = self._matches_by_isbn(row)
        if not row.title or any(_has_condition(row, book) for book in by_isbn):
            return by_isbn
        by_title = self._matches_by_title(row) or self._matches_by_former_title(row)
        in_same_condition = [book for book in by_title if _has_condition(row, book)]
        return in_same_condition or by_isbn or by_title

    def _matches_by_isbn(self, row: BookRow) -> list[ShopBook]:
        books = self._books(_isbn_keys(row.isbn), without_sku=bool(row.sku))
        return [book for book in books if self._may_be(row, book) and (not row.title or _fits_title(row, book))]

    def _matches_by_title(self, row: BookRow) -> list[ShopBook]:
        books = self._books(_title_keys(row), without_sku=bool(row.sku), without_isbn=bool(row.isbn))
        fitting = (book for book in books if self._may_be(row, book) and _fits_author(row, book))
        return [book for book in fitting if not similar_titles.are_other_volumes(row.title, book.title)]

    def _matches_by_former_title(self, row: BookRow) -> list[ShopBook]:
        if not row.former_title:
            return []
        title = names.title_key(row.title)
        stored = (book for book in self._matches_by_title(row.as_former()) if book.key in self._stored_keys)
        return [book for book in stored if self._titles_by_key.get(book.key, title) == title]

    def _claims(self, rows: Sequence[BookRow]) -> dict[str, str]:
        """Returns the normalized title by book key, for the books that one row names and another row used to name."""
        former = {names.title_key(row.former_title) for row in rows if row.former_title}
        claims: dict[str, str] = {}
        for row in rows if former else ():
            if (title := names.title_key(row.title)) in former:
                claims |= {book.key: title for book in self._matches_by_title(row)}
        return claims

    def _may_be(self, row: BookRow, book: ShopBook) -> bool:
        if not _agree(names.format_key(row.format), names.format_key(book.details.format)):
            return False
        if _has_condition(row, book) or _has_status_as_condition(row):
            return True
        # A row without a condition means a new copy. If the list has no conditions at all, it can also mean a used one.
        return not self._states_conditions and not _is_new_stock(row, book)

    def _books(self, keys: list[str], *, without_sku: bool = False, without_isbn: bool = False) -> Iterator[ShopBook]:
        for key, has_sku, has_isbn in product(keys, (False, True), (False, True)):
            if not (has_sku and without_sku) and not (has_isbn and without_isbn):
                yield from self._buckets.get(_bucket(key, has_sku, has_isbn), ())


def names_of(row: BookRow) -> list[str]:
    """Returns every name by which MatchIndex may find a book for the row."""
    return [row.book_id, names.sku_key(row.sku), row.isbn, *_titles(row), *_titles(row.as_former())]


def corrected_title(row: BookRow, book: ShopBook) -> str:
    """Returns the title that the matched book should have after the row is imported."""
    if row.title and row.book_id == book.book_id:
        return row.title
    # A row with the book's original title comes from before the title was corrected, so keep the corrected title.
    known_titles = _past_and_present_titles(book)
    is_known = not row.title or any(names.title_key(title) in known_titles for title in (row.title, row.former_title))
    return row.title if not is_known and similar_titles.is_typo(row.title, book.title) else book.title


def _closest(row: BookRow, books: Iterable[ShopBook]) -> ShopBook | None:
    """Returns the book that best matches the row.

    A matching condition counts most, followed by a matching format and a matching author. Among equal matches, a book
    on sale wins.
    """

    def rank(book: ShopBook) -> tuple[bool, ...]:
        details = book.details
        shared = (bool(row.format and details.format), bool(row.author and details.author))
        return _has_condition(row, book), *shared, not details.removed

    found = list({book.key: book for book in books}.values())
    best = max(map(rank, found), default=None)
    closest = [book for book in found if rank(book) == best]
    if len(closest) > 1:
        raise MatchError(f"could be {describe_books(closest, ' or ')}: add the author, ISBN, SKU or Book id")
    return next(iter(closest), None)


def _contradiction(identifier: str, book: ShopBook) -> MatchError:
    return MatchError(
        f"has the {identifier} of {book.describe()}, but names a different book: "
        "correct the row, or correct the shop's book with `books edit`"
    )


def _fits_title(row: BookRow, book: ShopBook) -> bool:
    if row.title == book.title or not _past_and_present_titles(book).isdisjoint(_title_keys(row)):
        return True
    if row.former_title and _fits_title(row.as_former(), book):
        return True
    return any(
        fits(row.title, book.title)
        for fits in (similar_titles.is_same_work, similar_titles.lacks_series, similar_titles.is_typo)
    )


def _fits_author(row: BookRow, book: ShopBook) -> bool:
    return _agree(author_key(row.author), author_key(book.details.author))


def _has_condition(row: BookRow, book: ShopBook) -> bool:
    return names.condition_key(row.condition) == names.condition_key(book.details.condition)


def _has_status_as_condition(row: BookRow) -> bool:
    """Returns whether a word such as "sold" has replaced the condition, which is therefore unknown."""
    return row.for_sale is False and is_withdrawing(row.condition)


def _is_new_stock(row: BookRow, used: ShopBook) -> bool:
    """Returns whether the row is a delivery, is from a price list, or has more copies than a count would find."""
    if row.for_sale is False:
        return False
    is_price_only = _stated(row, "price_cents") is not None and _stated(row, "copies") is None and not row.copies
    return is_price_only or row.copies_added is not None or (row.copies or 0) > max(used.copies, 1)


def _may_be_new_copy(row: BookRow, used: ShopBook) -> bool:
    """Returns whether the row's price casts doubt on its match with the used book.

    A lower price for the same stock is a markdown. Any other change of price could as well describe a new copy.
    """
    price_cents = _stated(row, "price_cents")
    if row.for_sale is False or price_cents is None or price_cents == used.price_cents:
        return False
    has_same_stock = _stated(row, "copies") == used.copies and not used.details.removed
    return not has_same_stock or price_cents > used.price_cents


def _stated(row: BookRow, field: Literal["price_cents", "copies"]) -> int | None:
    return None if field in row.defaulted else getattr(row, field)


def _agree(value: str, other: str) -> bool:
    return not value or not other or value == other


def _title_keys(row: BookRow) -> list[str]:
    return [names.title_key(title) for title in _titles(row)]


def _titles(row: BookRow) -> list[str]:
    """Returns the titles under which the row's book may be indexed.

    Earlier versions of the shop stored a book as "Title (Author)" or "Title (ISBN)" if its plain title was taken.
    """
    return [row.title, *(f"{row.title} ({more})" for more in (row.author, row.isbn) if more)]


def _past_and_present_titles(book: ShopBook) -> set[str]:
    return {names.title_key(title) for title in {book.title, book.original_title}}


def _indexed_titles(book: ShopBook) -> set[str]:
    """Returns the normalized titles under which to index the book.

    If the title was corrected, the old title is included, so that importing an older list creates no duplicate.
    """
    title, original = book.title, book.original_title
    is_corrected = title != original and (
        similar_titles.is_same_work(title, original) or similar_titles.is_typo(title, original)
    )
    return _past_and_present_titles(book) if is_corrected else {names.title_key(title)}


def _isbn_keys(isbn: str) -> list[str]:
    # The colon keeps the key apart from a normalized title that consists of the same digits.
    return [f"isbn:{isbn}"] if isbn else []


def _buckets_of(book: ShopBook) -> list[str]:
    sku, isbn = book.details.sku, book.details.isbn
    return [_bucket(key, bool(sku), bool(isbn)) for key in (*_isbn_keys(isbn), *_indexed_titles(book))]


def _bucket(key: str, has_sku: bool, has_isbn: bool) -> str:
    return f"{has_sku:d}{has_isbn:d}:{key}"
