"""The shop's catalogue: sample books from a data file, and the books that the shopkeeper adds (see `details`)."""

from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Annotated, Final

import msgspec

from utils.catalogue.attributes import AddedAttributes
from utils.config import from_environment, variable
from utils.domain.order import QUANTITY_MAX, TITLE_LENGTH_MAX, Book

__all__ = ["BOOKS_FILE", "CatalogueBook", "load_catalogue", "placeholders", "sample_books"]

BOOKS_FILE: Final = Path(__file__).with_name("books.json")

_Line = Annotated[str, msgspec.Meta(min_length=1, max_length=TITLE_LENGTH_MAX, pattern=r"^\S(.*\S)?$")]


class CatalogueBook(AddedAttributes, frozen=True, forbid_unknown_fields=True):
    """A book for sale. For a sample book, `price_cents` and `stock` are its initial price and stock level.

    `key` and `book_id` never change. Stock levels, prices and orders identify the book by `key`, while the REST API
    uses `book_id`.

    The field constraints are enforced only when the data file is loaded. A book that the shopkeeper added may have no
    author, subjects or description, and its year may be 0 (unknown).
    """

    book_id: Annotated[str, msgspec.Meta(max_length=64, pattern=r"^[a-z0-9]+(-[a-z0-9]+)*$")]
    title: _Line
    author: _Line
    year: Annotated[int, msgspec.Meta(ge=-3000, le=2100)]
    price_cents: Annotated[int, msgspec.Meta(ge=1, le=1_000_000)]
    stock: Annotated[int, msgspec.Meta(ge=0, le=QUANTITY_MAX)]
    subjects: Annotated[tuple[_Line, ...], msgspec.Meta(min_length=1, max_length=8)]
    description: Annotated[str, msgspec.Meta(min_length=40, max_length=600)]
    # Alternative titles of the same book, such as the full title with its subtitle.
    also_called: tuple[_Line, ...] = ()
    # 13 digits, or empty.
    isbn: str = ""
    # The book's permanent identifier (see `utils.db_client.keys`). Defaults to the title.
    key: str = ""
    # See BookDetails for the remaining fields.
    sku: str = ""
    format: str = ""
    condition: str = ""
    publisher: str = ""
    language: str = ""
    location: str = ""
    cover: str = ""

    def __post_init__(self) -> None:
        if not self.key:
            msgspec.structs.force_setattr(self, "key", self.title)

    @property
    def book(self) -> Book:
        """The fields that identify this book in an order or a suggestion."""
        return Book(self.book_id, self.title, self.author)


@dataclass(frozen=True)
class _Samples:
    wanted: str = variable("SAMPLE_BOOKS", default="on", choices=("on", "off"))


def sample_books() -> tuple[CatalogueBook, ...]:
    """Returns the books of the data file, or none if SAMPLE_BOOKS is off. Raises ConfigError."""
    return load_catalogue() if from_environment(_Samples).wanted == "on" else ()


def load_catalogue() -> tuple[CatalogueBook, ...]:
    """Returns every book in the order of the data file. Raises msgspec.ValidationError, which names the wrong field."""
    return msgspec.json.decode(BOOKS_FILE.read_bytes(), type=tuple[CatalogueBook, ...])


@cache
def placeholders() -> frozenset[Book]:
    """Returns the made-up sample books, Book A to Book F, which the course's clients order.

    A shop's own book never equals one of them, because it has another id. Nor does a sample with a new title or author.
    """
    return frozenset(sample.book for sample in load_catalogue() if "sampler" in sample.subjects)


def is_sample(book: Book) -> bool:
    """Returns False for a sample with a new title or author, which the shop has made its own."""
    return book in _samples()


@cache
def _samples() -> frozenset[Book]:
    return frozenset(sample.book for sample in load_catalogue())
