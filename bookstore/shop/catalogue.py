"""Lists, adds, edits and removes books, and adjusts their stock."""

import asyncio
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, TypedDict, Unpack

from msgspec.structs import replace

from bookstore.shop import storage
from bookstore.shop.book_lists.changes import Change, Comparison, ShopBook, merged
from bookstore.shop.book_lists.problems import CellError
from bookstore.shop.book_lists.rows import BookRow, read_fields, read_isbn
from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError
from utils.catalogue.details import encode
from utils.db_client import keys
from utils.db_client.client import DatabaseClient
from utils.domain import spelling
from utils.rpc.errors import PermissionDenied, Unimplemented

# Each book uses three of the database's 100,000 keys.
BOOKS_MAX: Final = 30_000
_BULK_TIMEOUT_S: Final = 30.0
# A book has at most 3,000 characters of text, so a batch stays below the request limit of 1 MiB.
_BATCH_BOOKS: Final = 40
_CONCURRENT_BATCHES: Final = 4
_MATCHES_NAMED: Final = 20


class BookFields(TypedDict, total=False):
    """Values as a person types them, such as price="12,50 €". They are parsed like the cells of an imported file."""

    price: str
    copies: str
    author: str
    isbn: str
    year: str
    subjects: str
    description: str


def list_books(shop: Shop, *, include_removed: bool = False) -> list[ShopBook]:
    """Returns the books, sorted by title."""
    books = storage.read_inventory(shop).books
    return [book for book in books if include_removed or not book.details.removed]


def search(books: Sequence[ShopBook], query: str) -> list[ShopBook]:
    """Returns the books whose title, author and ISBN together contain every word of the query."""
    # Splitting at dots lets "J.R.R." match "J. R. R.".
    words = [isbn] if (isbn := _isbn(query)) else re.split(r"[\s.-]+", spelling.without_accents(query).casefold())
    texts = (spelling.without_accents(f"{b.title} {b.details.author} {b.details.isbn}").casefold() for b in books)
    return [book for book, text in zip(books, texts, strict=True) if all(word in text for word in words)]


def get_book(shop: Shop, name: str) -> ShopBook:
    """Finds a book by title, ISBN or part of its title. Raises NotFoundError, or InvalidInputError if several match."""
    books, isbn = list_books(shop), _isbn(name)
    found = [book for book in books if name == book.title or isbn == book.details.isbn]
    found = found or [book for book in books if spelling.key(name) in spelling.key(book.title)]
    if not found:
        raise NotFoundError(f"no book is called “{name}”")
    if len(found) > 1:
        raise InvalidInputError(f"several books match: {', '.join(f'“{b.title}”' for b in found[:_MATCHES_NAMED])}")
    return found[0]


def add_book(shop: Shop, title: str, **fields: Unpack[BookFields]) -> ShopBook:
    """Adds a book, which needs `price` and `copies`. Raises RefusedError if the shop already sells it."""
    compared = compare(shop, [read_fields({"title": title, **fields})])
    if compared.problems:
        raise InvalidInputError(f"“{title}” {compared.problems[0].message}")
    if not any(change.is_new for change in compared.changes):
        raise RefusedError(f"the shop already sells “{title}”")
    write_changes(shop, compared.changes)
    return compared.changes[0].after


def edit_book(shop: Shop, name: str, **fields: Unpack[BookFields]) -> Change:
    """Applies the non-empty fields to the book from `get_book`. The result has `after == before` if none differ."""
    book = get_book(shop, name)
    # Pass a placeholder title: `read_fields` requires a title, but `merged` ignores it.
    change = Change(book, merged(book, read_fields({"title": "unused", **fields})))
    if change.after != book:
        write_changes(shop, [change])
    return change


def remove_book(shop: Shop, name: str) -> ShopBook:
    """Stops selling the book that `get_book` finds. Existing orders still refer to it."""
    book = get_book(shop, name)
    write_changes(shop, [Change(book, replace(book, details=replace(book.details, removed=True)))])
    return book


def set_covers(shop: Shop, covers: Sequence[tuple[ShopBook, str]]) -> None:
    """Gives each book the cover with that digest, or no cover for "". Pass books from `get_book` or `list_books`."""
    changes = {book.key: Change(book, book.with_details(cover=digest)) for book, digest in covers}
    for batch in storage.batches(change for change in changes.values() if change.after != change.before):
        storage.Writer(shop).write(batch, storage.PUBLISH)


def take_copies(shop: Shop, title: str, copies: int) -> int:
    """Atomically lowers the stock and returns the rest. Raises RefusedError if too few unreserved copies exist."""
    return shop.run(shop.database.decrement_stock, title, copies, timeout_s=TIMEOUT_S)


def compare(shop: Shop, rows: Sequence[BookRow]) -> Comparison:
    """Returns what the rows would change. Raises RefusedError if the catalogue would exceed BOOKS_MAX."""
    books = list_books(shop, include_removed=True)
    compared = Comparison(rows, books)
    if len(books) + sum(change.before is None for change in compared.changes) > BOOKS_MAX:
        raise RefusedError(f"this would exceed the shop's limit of {BOOKS_MAX:,} books")
    return compared


def write_changes(shop: Shop, changes: Sequence[Change], on_progress: Callable[[int], None] = lambda _: None) -> None:
    """Writes in batches, and reports the number of books written so far. After an error, a retry writes the rest."""
    batches = [changes[start : start + _BATCH_BOOKS] for start in range(0, len(changes), _BATCH_BOOKS)]
    for start in range(0, len(batches), _CONCURRENT_BATCHES):
        values = [dict(_changed_values(batch)) for batch in batches[start : start + _CONCURRENT_BATCHES]]
        shop.run(lambda group: asyncio.gather(*(_write(shop.database, batch) for batch in group)), values)
        on_progress(min(len(changes), (start + _CONCURRENT_BATCHES) * _BATCH_BOOKS))
    # Services reload book details only when DETAILS_CHANGED is written, so all new books appear together.
    shop.run(shop.database.write, keys.DETAILS_CHANGED, 1, timeout_s=_BULK_TIMEOUT_S)


async def _write(database: DatabaseClient, values: Mapping[str, int | str]) -> None:
    try:
        await database.write_all(values, timeout_s=_BULK_TIMEOUT_S)
    except (Unimplemented, PermissionDenied):
        # During a rolling upgrade, the primary may still run a version without WriteAll.
        for key, value in values.items():
            await database.write(key, value, timeout_s=_BULK_TIMEOUT_S)


def _changed_values(changes: Sequence[Change]) -> Iterator[tuple[str, int | str]]:
    for before, after in ((change.before, change.after) for change in changes):
        if before is None or before.details != after.details:
            yield keys.details_key(after.title), encode(after.details)
        if before is None or before.copies != after.copies:
            yield keys.stock_key(after.title), after.copies
        if before is None or before.price_cents != after.price_cents:
            yield keys.price_key(after.title), after.price_cents


def _isbn(text: str) -> str | None:
    try:
        return read_isbn(text)
    except CellError:
        return None
