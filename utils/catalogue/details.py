"""Book details that the shopkeeper enters. They are stored in the replicated database, beside prices and stock."""

import hashlib
from typing import Final

import msgspec

from utils.catalogue import CatalogueBook
from utils.catalogue.attributes import DETAIL_FIELDS, AddedAttributes
from utils.observe.logging import get_logger
from utils.storage.formats import FormatTooNewError

log = get_logger()

VERSION: Final = 2


class BookDetails(AddedAttributes, frozen=True, omit_defaults=True, gc=False):
    """A book's attributes as stored in the database. An empty string or year 0 means unknown."""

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
    # The shelf location. Customers see it only on their packing slip.
    location: str = ""
    # The digest that identifies the cover image, which is stored outside the replicated database.
    cover: str = ""
    # This book's stock count in the most recent import. If the next import repeats this count, the count probably
    # misses the sales since then, so the stock level is kept.
    counted: int | None = None


_DECODER: Final = msgspec.json.Decoder(BookDetails)


def encode(details: BookDetails) -> str:
    """Encodes the details as JSON, using format version 1 whenever possible.

    Older readers ignore unknown fields in a version 1 record, but skip a version 2 record entirely. Version 2 is needed
    only if the title differs from the key, because an older reader would then show the wrong title. A removed book is
    always written as version 1, so that older orchestrators also stop selling it.
    """
    version = VERSION if details.title and not details.removed else 1
    return msgspec.json.encode(msgspec.structs.replace(details, version=version)).decode()


def decode(key: str, text: str) -> BookDetails | None:
    """Decodes the details of the book with this key. Logs the error and returns None if they are unreadable."""
    try:
        details = _DECODER.decode(text)
        if details.version > VERSION:
            raise FormatTooNewError("a book's details", details.version, VERSION, key)
    except (msgspec.DecodeError, RecursionError, FormatTooNewError) as error:
        log.warning("the details of a book cannot be read", key=key, error=str(error))
        return None
    return details


def details_of(book: CatalogueBook) -> BookDetails:
    title = "" if book.title == book.key else book.title
    return BookDetails(title=title, cover=book.cover, **{name: getattr(book, name) for name in DETAIL_FIELDS})


def book_of(key: str, details: BookDetails, sample: CatalogueBook | None = None) -> CatalogueBook:
    """Builds a book from its stored details. If the shop sells a sample book with this key, pass it as `sample`."""
    fields = {name: getattr(details, name) for name in DETAIL_FIELDS}
    fields |= {"key": key, "title": details.title or key, "cover": details.cover}
    if sample is not None:
        return msgspec.structs.replace(sample, **fields)
    return CatalogueBook(own_book_id(key), price_cents=0, stock=0, **fields)


def own_book_id(key: str) -> str:
    """Returns the `book_id` for a book that the shopkeeper added. Sample books get their ids from the data file."""
    return f"own-{hashlib.sha256(key.encode()).hexdigest()[:24]}"
