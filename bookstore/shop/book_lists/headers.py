"""Finds the header row of a book list and maps its columns to book fields."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from bookstore.shop.book_lists.numbers import foreign_currency
from bookstore.shop.book_lists.tables import FileTable, Row
from bookstore.shop.errors import InvalidInputError
from utils.domain import spelling

# The header need not be the first row: headings and notes may precede it.
ROWS_SEARCHED: Final = 30

_NAMES: Final[Mapping[str, str]] = {
    "title": "title, book title, book name, name, book, title of book, product name, titel, titre, titulo, pealkiri",
    "author": "author, authors, author name, author names, writer, writers, by, written by, author 1, author 2, "
    "author 3, autor, autoren, auteur",
    "isbn": "isbn, isbn 13, isbn 10, isbn no, isbn number, isbn code, ean, ean 13, barcode, isbn ean",
    "price": "price, retail price, selling price, sale price, unit price, list price, price each, price eur, "
    "price euro, price euros, price in eur, price in euro, price in euros, price incl vat, rrp, preis, prix, hind, "
    "regular price",
    "price_cents": "price cents, price in cents",
    "copies": "copies, qty, quantity, stock, in stock, on hand, qty on hand, quantity on hand, qty in stock, "
    "quantity in stock, number of copies, no of copies, copies in stock, count, units, inventory, available, "
    "stock quantity, stock level, bestand, anzahl, quantite, kogus",
    "year": "year, published, publication year, year published, pub year, year of publication, publication date, "
    "date published, pub date, publish date, release date, release year, jahr, annee, aasta",
    "subjects": "subjects, subject, genre, genres, category, categories, topic, topics, tags",
    "description": "description, summary, blurb, synopsis, about, about the book",
}
_FIELDS: Final = {spelling.key(name): field for field, names in _NAMES.items() for name in names.split(",")}
# Matches the bracketed part of "Price (€)" or "Author(s)".
_BRACKETED: Final = re.compile(r"[(\[].*?[)\]]")
_REPEATABLE: Final = ("author", "isbn")


class Column(msgspec.Struct, frozen=True):
    index: int
    name: str


class Header(msgspec.Struct, frozen=True):
    """`row` is 1-based. `columns` maps each book field to its columns; `unused` lists the unrecognized headings."""

    row: int
    columns: dict[str, list[Column]]
    unused: list[str]


def find_table(tables: Sequence[FileTable], sheet: str | None) -> tuple[FileTable, Header]:
    """Returns the table that contains the books, and its header. Raises InvalidInputError."""
    if sheet is not None:
        tables = [table for table in tables if table.name.casefold() == sheet.casefold()]
        if not tables:
            raise InvalidInputError(f"there is no sheet {sheet!r}")
    found: list[tuple[FileTable, Header]] = []
    failure: InvalidInputError | None = None
    for table in tables:
        try:
            if header := _find_header(table.rows):
                found.append((table, header))
        except InvalidInputError as error:
            failure = error
    if not found:
        raise failure or InvalidInputError(
            "no header row found: add one with title, author, price and copies (or title and copies)"
        )
    if found[0][0].name and len(found) > 1:
        names = ", ".join(table.name for table, _ in found)
        raise InvalidInputError(f"several sheets have books ({names}): choose one", argument="sheet")
    table, header = max(found, key=lambda each: len(each[1].columns))
    _check(header)
    return table, header


def _find_header(rows: Sequence[Row]) -> Header | None:
    best: Header | None = None
    for number, row in enumerate(rows[:ROWS_SEARCHED], 1):
        columns: dict[str, list[Column]] = {}
        unused = []
        for index, cell in enumerate(row):
            name = " ".join(str(cell).split())
            if field := _FIELDS.get(spelling.key(_BRACKETED.sub("", name))):
                columns.setdefault(field, []).append(Column(index, name))
            elif name:
                unused.append(name)
        has_books = len(columns) > 1 and columns.keys() & {"title", "isbn"}
        if has_books and (best is None or len(columns) > len(best.columns)):
            best = Header(number, columns, unused)
    return best


def _check(header: Header) -> None:
    for field, columns in header.columns.items():
        if len(columns) > 1 and field not in _REPEATABLE:
            names = " and ".join(f"{column.name!r}" for column in columns)
            raise InvalidInputError(
                f"row {header.row}: the columns {names} both look like the {field}: rename one of them"
            )
    for column in header.columns.get("price", ()):
        if currency := foreign_currency(column.name):
            raise InvalidInputError(
                f"row {header.row}, {column.name}: the shop's prices are in euros, not in {currency}"
            )
