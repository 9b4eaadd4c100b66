"""Exports books and other tables as CSV, TSV, Excel or JSON."""

import csv
import io
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final

import msgspec
from openpyxl import Workbook
from openpyxl.cell import WriteOnlyCell
from stdnum import isbn as isbn_numbers

from bookstore.shop.book_lists.changes import ShopBook
from bookstore.shop.errors import InvalidInputError

COLUMNS: Final = ("Title", "Author", "ISBN", "Price", "Copies", "Year", "Subjects", "Description")
_FORMULA: Final = ("=", "+", "-", "@", "\t", "\r")

Value = str | int | Decimal


def export_books(books: Sequence[ShopBook], suffix: str) -> bytes:
    """Exports the books in the format of a file name suffix such as ".csv". The result can be imported again."""
    rows = [_row(book) for book in books]
    match suffix.lower():
        case ".csv":
            return delimited(COLUMNS, rows, ",")
        case ".tsv" | ".txt":
            return delimited(COLUMNS, rows, "\t")
        case ".xlsx":
            return workbook("Books", COLUMNS, rows)
        case ".json":
            objects = [dict(zip(COLUMNS, row, strict=True)) for row in rows]
            return msgspec.json.format(msgspec.json.Encoder(decimal_format="number").encode(objects))
    raise InvalidInputError("the file name must end in .csv, .tsv, .xlsx or .json")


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


def delimited(columns: Sequence[str], rows: Iterable[Iterable[Value]], separator: str) -> bytes:
    text = io.StringIO(newline="")
    writer = csv.writer(text, delimiter=separator)
    writer.writerow(columns)
    writer.writerows([_escape_formula(value) for value in row] for row in rows)
    # The byte order mark tells Excel that the file is UTF-8.
    return text.getvalue().encode("utf-8-sig")


def _escape_formula(value: Value) -> Value:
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
