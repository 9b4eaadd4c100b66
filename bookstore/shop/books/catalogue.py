"""Lists, adds, edits and removes books, and adjusts their stock.

The `name` of a book is its id, SKU, ISBN or title. An unknown name raises NotFoundError. A name that fits several books
raises InvalidInputError, whose message lists them.

The parser of book lists is slow to import, so only the functions that read or match typed fields import it.
"""

import contextlib
import itertools
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, TypedDict, Unpack

from msgspec.structs import replace

from bookstore.connection import TIMEOUT_S
from bookstore.shop import storage
from bookstore.shop.book_lists import names
from bookstore.shop.book_lists.book_row import BookRow
from bookstore.shop.books import candidates, catalogue_cache
from bookstore.shop.books.browsing import low_stock
from bookstore.shop.books.lookup import find_book, search
from bookstore.shop.books.stock import StockChange, adjust_stock
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError
from bookstore.shop.shop_book import BookChange, ShopBook
from bookstore.shop.storage import retry_conflicts
from utils.catalogue.attributes import DETAIL_FIELDS, TEXT_FIELDS
from utils.catalogue.details import BookDetails, own_book_id
from utils.db_client.client import BOOK_NAMES_MAX
from utils.domain.movements import MovementKind

__all__ = [
    "BOOKS_MAX", "EDITABLE", "BookFields", "StockChange", "add_book", "change_stock", "check_limit", "edit_book",
    "get_book", "list_books", "low_stock", "remove_book", "restore_book", "retry_conflicts", "search", "set_covers",
    "take_copies",
]  # fmt: skip

# The sample books do not count towards this limit. Each book uses up to four of the database's 1,000,000 keys.
BOOKS_MAX: Final = 200_000
# The fields of `add_book` and `edit_book`, in the order of the command's flags and output.
EDITABLE: Final = ("price", "copies", "author", "isbn", "sku", *TEXT_FIELDS, "year", "subjects", "description")


class BookFields(TypedDict, total=False):
    """Holds values as a person types them, such as price="12,50 €". The values are parsed like imported cells."""

    price: str
    copies: str
    author: str
    isbn: str
    sku: str
    format: str
    condition: str
    publisher: str
    language: str
    location: str
    year: str
    subjects: str
    description: str


class StaleEditError(RefusedError):
    """Someone else changed `fields` of the book after the editor had read it. The edit had no effect."""

    def __init__(self, book: ShopBook, fields: Sequence[str]) -> None:
        super().__init__(f"the {' and '.join(fields)} of “{book.title}” changed while you were editing")
        self.book = book
        self.fields = fields


def list_books(shop: Shop, *, include_removed: bool = False) -> list[ShopBook]:
    """Returns the books, sorted by title."""
    books = (book for book in catalogue_cache.read_inventory(shop).books if include_removed or not book.details.removed)
    return sorted(books, key=lambda book: book.title)


def get_book(shop: Shop, name: str, *, include_removed: bool = False) -> ShopBook:
    """Finds a book by id, SKU, ISBN or title. If none of those match, looks for a title that contains `name`."""
    book = _find(shop, name, partial=True)
    return book if include_removed else _on_sale(book)


def add_book(shop: Shop, title: str, *, operator: str = "", **fields: Unpack[BookFields]) -> ShopBook:
    """Adds a book, which needs `price` and `copies`. Raises RefusedError if the shop already sells it."""
    from bookstore.shop.books.comparison import Comparison  # noqa: PLC0415

    currency, row = _read_fields(shop, {"title": title, **fields})
    # Default to the condition "New". Otherwise the book could match a used copy that is already in the catalogue.
    stated = replace(row, condition=row.condition or "New")

    def add() -> ShopBook:
        inventory = read_for_rows(shop, [row])
        _check_currency(inventory, currency)
        # If the new book has an SKU, never match it to a book without one. An import would match the two and assign the
        # SKU to the existing book, but here the user wants a separate item.
        books = [book for book in inventory.books if book.details.sku or not row.sku]
        taken = {*inventory.other_keys, *(book.key for book in inventory.books)}
        compared = Comparison([stated], books, other_keys=taken, again=True, restore=True, currency=currency)
        if compared.problems:
            raise InvalidInputError(f"“{title}” {compared.problems[0].message}")
        change = next(iter(compared.changes), None)
        if change is None or not change.is_new:
            sold = change.before.describe() if change and change.before else f"“{title}”"
            raise RefusedError(f"the shop already sells {sold}: a separate item needs its own SKU, condition or format")
        change = replace(change, after=change.after.with_details(condition=row.condition))
        check_limit(inventory.books, [change])
        _write(shop, inventory, change, MovementKind.DELIVERY, operator)
        return change.after

    return retry_conflicts(add)


def edit_book(
    shop: Shop,
    name: str,
    *,
    title: str | None = None,
    seen: Mapping[str, str] | None = None,
    operator: str = "",
    **fields: Unpack[BookFields],
) -> BookChange:
    """Changes the given fields of a book. An empty value clears an optional field. `copies` are the available ones.

    As in `get_book`, a part of the title suffices. The result has `after == before` if no value differs.

    `seen` is the `ShopBook.as_typed` that the editor started from. Raises StaleEditError if the edit would overwrite a
    newer value.
    """
    given: Mapping[str, object] = fields if title is None else {"title": title, **fields}
    filled = {field: text for field, text in given.items() if str(text).strip()}
    currency, row = _read_fields(shop, filled)
    values = _new_values(row, given, filled)

    def edit() -> BookChange:
        inventory = candidates.read_for_name(shop, name, sku=row.sku)
        _check_currency(inventory, currency)
        book = catalogue_cache.cached_book(shop, name) or find_book(inventory.books, name, partial=True)
        _check_sku_is_free(row.sku, book, inventory.books)
        change = BookChange(book, _edited(book, values, currency))
        if seen:
            _check_not_stale(book, change.after, seen, fields=given)
        if change.after != book:
            _write(shop, inventory, change, operator=operator)
        return change

    return retry_conflicts(edit)


def remove_book(shop: Shop, name: str) -> ShopBook:
    """Stops selling a book. Existing orders still refer to it. Raises NotFoundError if it is already removed."""
    book = _on_sale(_find(shop, name))
    _set_details(shop, [(book, {"removed": True})])
    return book.with_details(removed=True)


def restore_book(shop: Shop, name: str) -> ShopBook:
    """Puts a removed book back on sale, with its price and stock.

    Raises RefusedError if it is already on sale, or if its price is in an earlier currency of the shop.
    """

    def restore() -> ShopBook:
        inventory = candidates.read_for_name(shop, name)
        book = catalogue_cache.cached_book(shop, name) or find_book(inventory.books, name, prefer_removed=True)
        if not book.details.removed:
            raise RefusedError(f"“{book.title}” is already on sale")
        if objection := book.why_not_restorable(inventory.currency):
            raise RefusedError(f"{objection}: edit its price first")
        change = BookChange(book, book.with_details(removed=False))
        _write(shop, inventory, change)
        return change.after

    return retry_conflicts(restore)


def set_covers(shop: Shop, covers: Sequence[tuple[ShopBook, str]]) -> None:
    """Sets each book's cover to the given digest, or clears it for "". Pass books from `get_book` or `list_books`."""
    _set_details(shop, [(book, {"cover": digest}) for book, digest in covers])


def change_stock(
    shop: Shop, name: str, difference: int, *, reference: str = "", kind: MovementKind | None = None, operator: str = ""
) -> StockChange:
    """Adds or removes copies atomically. Raises RefusedError if there are too few unreserved copies to remove.

    A change with a `reference`, such as the number of a delivery note, is applied to the book at most once, so it is
    safe to retry after UnavailableError.
    """
    return adjust_stock(shop, _find(shop, name), difference, reference=reference, kind=kind, operator=operator)


def take_copies(shop: Shop, title: str, copies: int) -> int:
    """Atomically lowers the stock, and returns how many copies remain.

    `title` is a book's id, SKU, ISBN or title. It can also be the database key of stock that has no catalogue entry.
    Raises RefusedError if too few unreserved copies exist.
    """
    with contextlib.suppress(NotFoundError):
        title = _find(shop, title).key
    return shop.run(shop.database.decrement_stock, title, copies, timeout_s=TIMEOUT_S)


def read_for_rows(shop: Shop, rows: Sequence[BookRow], book_ids: Iterable[str] = ()) -> storage.Inventory:
    """Returns at least the books with these ids, and those that Comparison and `check_limit` need for the rows."""
    from bookstore.shop.books import matching  # noqa: PLC0415

    if len(rows) <= BOOK_NAMES_MAX:
        wanted = itertools.chain(book_ids, *map(matching.names_of, rows))
        inventory = candidates.read_named(shop, wanted, free_keys=(row.title for row in rows))
        # Only the whole catalogue shows whether it is really full.
        if not inventory.unread_max or len(inventory.books) + inventory.unread_max + len(rows) <= BOOKS_MAX:
            return inventory
    return catalogue_cache.read_inventory(shop)


def check_limit(books: Sequence[ShopBook], changes: Sequence[BookChange]) -> None:
    """Raises RefusedError if the changes would take the catalogue beyond BOOKS_MAX."""
    added = sum(change.before is None for change in changes)
    if added and added + sum(not book.sample_id for book in books) > BOOKS_MAX:
        raise RefusedError(f"this would exceed the shop's limit of {BOOKS_MAX:,} books, which includes removed books")


def _read_fields(shop: Shop, fields: Mapping[str, object]) -> tuple[str, BookRow]:
    """Returns the shop's currency, and the fields as read in that currency."""
    from bookstore.shop.book_lists.currencies import prices_in  # noqa: PLC0415
    from bookstore.shop.book_lists.rows import read_fields  # noqa: PLC0415

    currency = storage.read_stored_settings(shop).settings.currency
    with prices_in(currency):
        return currency, read_fields(fields)


def _new_values(row: BookRow, given: Iterable[str], filled: Iterable[str]) -> dict[str, Any]:
    """Returns an edit's value for each given field. Raises InvalidInputError if a required field is empty."""
    values = {field: getattr(row, "price_cents" if field == "price" else field) for field in filled}
    empty = []
    for field in given:
        if field in DETAIL_FIELDS:
            values[field] = values.get(field) or getattr(BookDetails(), field)
        elif values.get(field) in (None, ""):
            empty.append(field)
    if empty:
        raise InvalidInputError(f"a book must have a value for {' and '.join(empty)}")
    return values


def _edited(book: ShopBook, values: Mapping[str, Any], currency: str) -> ShopBook:
    details = {field: value for field, value in values.items() if field not in ("price", "copies")}
    edited = book.with_details(**details).with_available(values.get("copies", book.copies))
    if "price" in values:
        return replace(edited, price_cents=values["price"], currency=currency)
    return edited


def _check_sku_is_free(sku: str, book: ShopBook, books: Iterable[ShopBook]) -> None:
    sku_key = names.sku_key(sku)
    if not sku_key:
        return
    for other in books:
        if names.sku_key(other.details.sku) == sku_key and other.key != book.key:
            raise RefusedError(f"that SKU belongs to {other.describe()}")


def _check_not_stale(book: ShopBook, edited: ShopBook, seen: Mapping[str, str], fields: Iterable[str]) -> None:
    """A field is stale if its current value is neither the one that the editor saw, nor the one that they want."""
    current = book.as_typed()
    wanted = edited.as_typed()
    stale = [field for field in fields if current[field] not in (seen.get(field), wanted[field])]
    if stale:
        raise StaleEditError(book, stale)


def _check_currency(inventory: storage.Inventory, currency: str) -> None:
    if inventory.currency != currency:
        raise RefusedError(f"the shop's currency has just changed from {currency} to {inventory.currency}")


def _write(
    shop: Shop, inventory: storage.Inventory, change: BookChange, kind: MovementKind | None = None, operator: str = ""
) -> None:
    writer = storage.Writer(shop, inventory.identities_version, inventory.settings_version, operator=operator)
    writer.write([change], storage.PUBLISH, kind=kind)


def _find(shop: Shop, name: str, *, partial: bool = False) -> ShopBook:
    if book := catalogue_cache.cached_book(shop, name):
        return book
    books = candidates.read_for_name(shop, name).books
    with_id = (book for book in books if own_book_id(book.key) == name)
    return next(with_id, None) or find_book(books, name, partial=partial)


def _on_sale(book: ShopBook) -> ShopBook:
    if book.details.removed:
        raise NotFoundError(f"“{book.title}” was already removed")
    return book


def _set_details(shop: Shop, updates: Sequence[tuple[ShopBook, Mapping[str, object]]]) -> None:
    """Updates the books' details. If another writer has changed a book in the meantime, rereads it and retries."""
    fields = {book.key: values for book, values in updates}
    planned = {book.key: BookChange(book, book.with_details(**values)) for book, values in updates}

    def write(batch: list[BookChange]) -> None:
        try:
            storage.Writer(shop).write(batch, storage.PUBLISH)
        except storage.ConflictError:
            books = [storage.with_current_details(shop, change.after) for change in batch]
            batch[:] = [BookChange(book, book.with_details(**fields[book.key])) for book in books]
            raise

    for batch in storage.batches(change for change in planned.values() if change.after != change.before):
        retry_conflicts(write, batch)
