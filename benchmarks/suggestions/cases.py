"""The two sets of books, with their queries. A language model wrote them without seeing any ranking."""

from pathlib import Path
from typing import Any, Final

import msgspec

from utils.catalogue import CatalogueBook, load_catalogue

# The kinds of queries that describe a book, rather than name it, start with this word.
MEANING: Final = "meaning"


class Query(msgspec.Struct, frozen=True):
    kind: str
    query: str
    expected: list[str]


class Cases(msgspec.Struct, frozen=True):
    books: list[CatalogueBook]
    queries: list[Query]
    # Queries for which a bookshop should find nothing.
    off_topic: list[str]


def english() -> Cases:
    """Returns the cases for the sample books."""
    return msgspec.convert({**_read("expected.json"), "books": load_catalogue()}, Cases)


def multilingual() -> Cases:
    """Returns well-known German, French and Spanish books, described and searched for in their own languages."""
    cases = _read("multilingual.json")
    books = [{**book, "year": 0, "price_cents": 1_000, "stock": 1} for book in cases["books"]]
    return msgspec.convert({**cases, "books": books}, Cases)


def _read(name: str) -> Any:
    return msgspec.json.decode(Path(__file__).with_name(name).read_bytes())
