"""Book details that the shopkeeper enters. They are stored in the replicated database, beside prices and stock."""

import hashlib
from typing import Final

import msgspec

from utils.catalogue import CatalogueBook
from utils.formats import FormatTooNewError
from utils.observe.logging import get_logger

log = get_logger()

VERSION: Final = 2
# Lists a book's attributes other than its title. Imported lists, BookDetails and CatalogueBook all use these names.
DETAIL_FIELDS: Final = (
    "author", "year", "subjects", "description", "isbn", "sku", "format", "condition", "publisher", "language",
    "location",
)  # fmt: skip


class BookDetails(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """A stored format (see docs/formats.md). An empty string, or the year 0, means unknown."""

    author: str = ""
    year: int = 0
    subjects: tuple[str, ...] = ()
    description: str = ""
    isbn: str = ""
    # True if the book is no longer sold. Existing orders may still refer to it.
    removed: bool = False
    # The version of this format. It is omitted from the JSON when it is 1.
    version: int = 1
    # Empty if the title equals the book's key.
    title: str = ""
    sku: str = ""
    # Free text, such as "Paperback" and "Used - Good".
    format: str = ""
    condition: str = ""
    publisher: str = ""
    language: str = ""
    # The shelf location. Customers never see it.
    location: str = ""
    # The digest that identifies the cover image, which is stored outside the replicated database.
    cover: str = ""
    # The stock count in the book's most recent import. A later import uses this value to recognise an outdated count.
    counted: int | None = None


_DECODER: Final = msgspec.json.Decoder(BookDetails)


def encode(details: BookDetails) -> str:
    """A reader of version 1 ignores the newer fields, but skips a whole record of version 2.

    Version 2 is therefore written only where that reader would list a book under the wrong title. A removal is always
    written as version 1, so that an orchestrator that is not upgraded yet stops selling the book.
    """
    version = VERSION if details.title and not details.removed else 1
    return msgspec.json.encode(msgspec.structs.replace(details, version=version)).decode()


def decode(key: str, text: str) -> BookDetails | None:
    """Decodes the details of the book with this key. Logs the error and returns None if they are unreadable."""
    try:
        details = _DECODER.decode(text)
        if details.version > VERSION:
            raise FormatTooNewError("a book's details", details.version, VERSION, key)
    except (msgspec.DecodeError, FormatTooNewError) as error:
        log.warning("the details of a book cannot be read", key=key, error=str(error))
        return None
    return details


def details_of(book: CatalogueBook) -> BookDetails:
    title = "" if book.title == book.key else book.title
    return BookDetails(title=title, cover=book.cover, **{name: getattr(book, name) for name in DETAIL_FIELDS})


def book_of(key: str, details: BookDetails, sample: CatalogueBook | None = None) -> CatalogueBook:
    """Builds the book with this key. Pass the sample book that has the same key, if the shop sells one."""
    fields = {name: getattr(details, name) for name in DETAIL_FIELDS}
    fields |= {"key": key, "title": details.title or key, "cover": details.cover}
    if sample is not None:
        return msgspec.structs.replace(sample, **fields)
    return CatalogueBook(own_book_id(key), price_cents=0, stock=0, **fields)


def own_book_id(key: str) -> str:
    """Returns the id of a book that is not a sample book."""
    return f"own-{hashlib.sha256(key.encode()).hexdigest()[:24]}"
