"""Book details that the shopkeeper enters. They are stored in the replicated database, beside prices and stock.

Readers reload the details only when the version of the key DETAILS_CHANGED has increased. A writer must therefore write
that key last, so that readers see all of its changes together.
"""

import hashlib
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from utils.catalogue import CatalogueBook
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import DETAILS_CHANGED, DETAILS_PREFIX
from utils.formats import FormatTooNewError
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError

log = get_logger()

VERSION: Final = 2
# The attributes of a book besides its title. They have the same names in imported lists, BookDetails and CatalogueBook.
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
    # The number of copies that the most recent import stated. It lets a later import recognise an outdated count.
    counted: int | None = None


_DECODER: Final = msgspec.json.Decoder(BookDetails)


class DetailsReader:
    """Caches the book details, and reloads them when they change. Use it from one event loop."""

    def __init__(self, database: DatabaseClient) -> None:
        self._database = database
        # The version that the key DETAILS_CHANGED had just before the last load. None until the first load.
        self._seen: int | None = None
        self._details: Mapping[str, BookDetails] = {}

    @property
    def is_known(self) -> bool:
        """Whether the details have been loaded from a primary at least once."""
        return self._seen is not None

    async def read(self, *, timeout_s: float) -> Mapping[str, BookDetails]:
        """Returns the details by title, from the cache if no primary is available. Raises ServiceError."""
        changes = await self._database.read_all_stale(DETAILS_CHANGED, timeout_s=timeout_s)
        changed = max((entry.version for entry in changes.entries), default=0)
        if self._seen is None or changed > self._seen:
            try:
                # Read from the primary: another replica may lag behind the node that reported the change.
                entries = await self._database.read_all(DETAILS_PREFIX, timeout_s=timeout_s)
            except ServiceError as error:
                log.warning("new details of books cannot be read yet", error=error.message)
                return self._details
            self._details = read_details({entry.key: str(entry.value) for entry in entries})
            self._seen = changed
        return self._details


def encode(details: BookDetails) -> str:
    return msgspec.json.encode(msgspec.structs.replace(details, version=VERSION)).decode()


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


def read_details(texts: Mapping[str, str]) -> dict[str, BookDetails]:
    """Decodes JSON values by database key into details by book key. Skips unreadable values."""
    decoded = ((key.removeprefix(DETAILS_PREFIX), decode(key, text)) for key, text in texts.items())
    return {key: details for key, details in decoded if details is not None}


def catalogue_with(samples: Sequence[CatalogueBook], details: Mapping[str, BookDetails]) -> tuple[CatalogueBook, ...]:
    """Returns all books for sale: first those that the shopkeeper added, then the samples with any edits applied."""
    keys = {sample.key for sample in samples}
    books = [book_of(key, entered) for key, entered in details.items() if key not in keys and not entered.removed]
    for sample in samples:
        if (entered := details.get(sample.key)) is None:
            books.append(sample)
        elif not entered.removed:
            books.append(book_of(sample.key, entered, sample))
    return tuple(books)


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
