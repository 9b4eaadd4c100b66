"""Exports books and other tables as CSV, TSV, Excel or JSON."""

import csv
import io
import re
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Any, Final

import msgspec
from openpyxl import Workbook
from openpyxl.cell import WriteOnlyCell
from stdnum import isbn as isbn_numbers

from bookstore.shop.book_lists.shop_book import ShopBook
from bookstore.shop.errors import InvalidInputError
from utils.domain.money import CURRENCY_CODE, decimals

# New columns go at the end, because other programs may read the columns by position.
COLUMNS: Final = (
    "Title", "Author", "ISBN", "Price", "Copies", "Year", "Subjects", "Description",
    "Book id", "SKU", "Format", "Condition", "Publisher", "Language", "Location", "Copies at export",
)  # fmt: skip
_FORMULA: Final = ("=", "+", "-", "@", "\t", "\r")
# A spreadsheet turns codes such as 00123, 1E5, 3-4 and MAR1 into numbers or dates. It keeps a short integer intact.
_LOOKS_NUMERIC: Final = re.compile(
    r"(?![1-9]\d{0,10}\Z)(\d|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[\de .,:/+-]*(?<=\d)",
    re.IGNORECASE | re.ASCII,
)
# No Unicode encoding can store half of a surrogate pair.
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
# Matches the characters that XML forbids. Also matches an underscore that looks like the start of an _xHHHH_ escape.
_NEEDS_ESCAPE: Final = re.compile("[\x00-\x08\x0b-\x1f\ufffe\uffff]|_(?=x[0-9A-Fa-f]{4}_)")

Value = str | int | Decimal


class _Code(str):
    """An identifier, which must keep its exact characters even if it looks like a number."""

    __slots__ = ()


def export_books(books: Sequence[ShopBook], suffix: str) -> bytes:
    """Exports the books in the format of a file name suffix such as ".csv". The result can be imported again."""
    # An export without a currency column is in euros, as it was before shops had other currencies.
    names_currency = any(book.currency != CURRENCY_CODE for book in books)
    columns = (*COLUMNS, "Currency") if names_currency else COLUMNS
    rows = ((*_row(book), book.currency) if names_currency else _row(book) for book in books)
    match suffix.lower():
        case ".csv":
            return delimited(columns, rows, ",")
        case ".tsv" | ".txt":
            return delimited(columns, rows, "\t")
        case ".xlsx":
            return workbook("Books", columns, rows)
        case ".json":
            objects = [dict(zip(columns, map(_encodable, row), strict=True)) for row in rows]
            return msgspec.json.format(msgspec.json.Encoder(decimal_format="number").encode(objects))
    raise InvalidInputError("the file name must end in .csv, .tsv, .xlsx or .json")


def _row(book: ShopBook) -> tuple[Value, ...]:
    details = book.details
    return (
        book.title,
        details.author,
        # The hyphens keep a spreadsheet from treating the ISBN as a number. Other barcodes have no hyphens.
        isbn_numbers.format(details.isbn) if details.isbn.startswith(("978", "979")) else _Code(details.isbn),
        Decimal(book.price_cents) / 10 ** decimals(book.currency),
        book.copies,
        details.year or "",
        "; ".join(details.subjects),
        details.description,
        _Code(book.book_id),
        _Code(details.sku),
        details.format,
        details.condition,
        details.publisher,
        details.language,
        _Code(details.location),
        # The stock is exported twice, so that a later import can tell whether the user edited the Copies column.
        book.copies,
    )


def _encodable(value: Value) -> Value:
    if not isinstance(value, str):
        return value
    return str(value) if value.isascii() else _SURROGATE.sub("\ufffd", str(value))


def delimited(columns: Sequence[str], rows: Iterable[Iterable[Value]], separator: str) -> bytes:
    content = io.BytesIO()
    # The byte order mark tells Excel that the file is UTF-8.
    with io.TextIOWrapper(content, "utf-8-sig", newline="") as text:
        writer = csv.writer(text, delimiter=separator)
        writer.writerow(columns)
        writer.writerows(map(_delimited_cell, row) for row in rows)
        text.flush()
        return content.getvalue()


def _delimited_cell(value: Value) -> Value:
    """Protects text that a spreadsheet would otherwise convert to a number or evaluate as a formula."""
    if isinstance(value, _Code) and _LOOKS_NUMERIC.fullmatch(value):
        return f'="{value}"'
    return _encodable(f"'{value}" if isinstance(value, str) and value.lstrip("'").startswith(_FORMULA) else value)


def workbook(name: str, columns: Sequence[str], rows: Iterable[Sequence[Value]]) -> bytes:
    """Returns an Excel workbook with one sheet. Strings are stored as text, never as formulas or errors."""
    book = Workbook(write_only=True)
    sheet = book.create_sheet(name)
    sheet.append(columns)
    for row in rows:
        sheet.append([_workbook_cell(sheet, _encodable(value)) for value in row])
    content = io.BytesIO()
    book.save(content)
    return content.getvalue()


def _workbook_cell(sheet: Any, value: Value) -> object:
    if not isinstance(value, str):
        return value
    # ECMA-376 writes a character that XML forbids as _xHHHH_.
    text = _NEEDS_ESCAPE.sub(lambda found: f"_x{ord(found[0]):04X}_", value)
    if not text.startswith(("=", "#")):
        return text or None
    cell = WriteOnlyCell(sheet, text)
    cell.data_type = "s"
    return cell
