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

VERSION: Final = 1
# The descriptive fields of a book. They have the same names in imported lists, BookDetails and CatalogueBook.
DETAIL_FIELDS: Final = ("author", "year", "subjects", "description", "isbn")


class BookDetails(msgspec.Struct, frozen=True, omit_defaults=True):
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


def read_details(texts: Mapping[str, str]) -> dict[str, BookDetails]:
    """Decodes JSON values by database key into details by title. Logs and skips those that it cannot decode."""
    details = {}
    for key, text in texts.items():
        try:
            found = msgspec.json.decode(text, type=BookDetails)
            if found.version > VERSION:
                raise FormatTooNewError("a book's details", found.version, VERSION, key)
        except (msgspec.DecodeError, FormatTooNewError) as error:
            log.warning("the details of a book cannot be read", key=key, error=str(error))
            continue
        details[key.removeprefix(DETAILS_PREFIX)] = found
    return details


def catalogue_with(samples: Sequence[CatalogueBook], details: Mapping[str, BookDetails]) -> tuple[CatalogueBook, ...]:
    """Returns all books for sale: first those that the shopkeeper added, then the samples with any edits applied."""
    own = dict(details)
    edited = [(sample, own.pop(sample.title, None)) for sample in samples]
    books = [_edited(_new(title), entered) for title, entered in own.items() if not entered.removed]
    for sample, entered in edited:
        if entered is None:
            books.append(sample)
        elif not entered.removed:
            books.append(_edited(sample, entered))
    return tuple(books)


def details_of(book: CatalogueBook) -> BookDetails:
    return BookDetails(**{name: getattr(book, name) for name in DETAIL_FIELDS})


def _edited(book: CatalogueBook, details: BookDetails) -> CatalogueBook:
    return msgspec.structs.replace(book, **{name: getattr(details, name) for name in DETAIL_FIELDS})


def _new(title: str) -> CatalogueBook:
    """Returns a blank book. Its real price and stock are stored under separate database keys."""
    book_id = f"own-{hashlib.sha256(title.encode()).hexdigest()[:24]}"
    return CatalogueBook(book_id, title, author="", year=0, price_cents=0, stock=0, subjects=(), description="")
