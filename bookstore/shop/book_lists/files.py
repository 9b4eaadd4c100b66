"""Writes the shop's books to a file that can be imported again."""

import csv
import io
from collections.abc import Iterable, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Final

import msgspec
from openpyxl import Workbook
from openpyxl.cell import WriteOnlyCell
from stdnum import isbn as isbn_numbers

from bookstore.shop.book_lists.changes import ShopBook
from bookstore.shop.book_lists.problems import ListError

COLUMNS: Final = ("Title", "Author", "ISBN", "Price", "Copies", "Year", "Subjects", "Description")
_FORMULA: Final = ("=", "+", "-", "@", "\t", "\r")

Value = str | int | Decimal


def write_books(books: Sequence[ShopBook], path: Path) -> None:
    """The ending of the file's name says the format. Raises ListError."""
    rows = [_row(book) for book in books]
    match path.suffix.lower():
        case ".csv":
            content = _separated(rows, ",")
        case ".tsv" | ".txt":
            content = _separated(rows, "\t")
        case ".xlsx":
            content = workbook("Books", COLUMNS, rows)
        case ".json":
            content = msgspec.json.format(
                msgspec.json.Encoder(decimal_format="number").encode(
                    [dict(zip(COLUMNS, row, strict=True)) for row in rows]
                )
            )
        case _:
            raise ListError(f"{path}: the name should end in .csv, .tsv, .xlsx or .json")
    try:
        path.write_bytes(content)
    except OSError as error:
        raise ListError(f"{path} cannot be written: {error.strerror}") from error


def _row(book: ShopBook) -> tuple[Value, ...]:
    details = book.details
    return (
        book.title,
        details.author,
        # The hyphens keep a spreadsheet from treating the ISBN as a number and dropping its last digits.
        isbn_numbers.format(details.isbn) if details.isbn else "",
        Decimal(book.price_cents) / 100,
        book.copies,
        details.year or "",
        "; ".join(details.subjects),
        details.description,
    )


def _separated(rows: Sequence[tuple[Value, ...]], separator: str) -> bytes:
    text = io.StringIO(newline="")
    writer = csv.writer(text, delimiter=separator)
    writer.writerow(COLUMNS)
    writer.writerows([as_text(value) for value in row] for row in rows)
    # The byte order mark tells Excel that the file is UTF-8.
    return text.getvalue().encode("utf-8-sig")


def as_text(value: Value) -> Value:
    """Prefixes an apostrophe to text that a spreadsheet would otherwise evaluate as a formula."""
    return f"'{value}" if isinstance(value, str) and value.lstrip("'").startswith(_FORMULA) else value


def workbook(name: str, columns: Sequence[str], rows: Iterable[Sequence[Value]]) -> bytes:
    """Returns an Excel workbook with one sheet. Strings are stored as text, never as formulas."""
    book = Workbook(write_only=True)
    sheet = book.create_sheet(name)
    sheet.append(columns)
    for row in rows:
        cells = [WriteOnlyCell(sheet, value) for value in row]
        for cell, value in zip(cells, row, strict=True):
            if isinstance(value, str):
                cell.data_type = "s"
        sheet.append(cells)
    content = io.BytesIO()
    book.save(content)
    return content.getvalue()
