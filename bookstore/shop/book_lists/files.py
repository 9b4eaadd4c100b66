"""Exports books and other tables as CSV, TSV, Excel or JSON."""

import csv
import functools
import io
import re
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Any, Final

import msgspec
from babel import Locale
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
# A spreadsheet reads dates and truth values in the language of its user.
_LANGUAGES: Final = ("en", "da", "de", "es", "et", "fi", "fr", "it", "nb", "nl", "pl", "pt", "sv")
_TRUTH_VALUES: Final = "true|false|wahr|falsch|vrai|faux|verdadero|verdadeiro|vero|falso|waar|onwaar"
# No Unicode encoding can store half of a surrogate pair.
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
# Matches the characters that XML forbids. Also matches an underscore that looks like the start of an _xHHHH_ escape.
_NEEDS_ESCAPE: Final = re.compile("[\x00-\x08\x0b-\x1f\ufffe\uffff]|_(?=x[0-9A-Fa-f]{4}_)")

Value = str | int | Decimal


class _Text(str):
    """Text that must keep its exact characters even if it looks like a number or a date."""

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
        _Text(book.title),
        _Text(details.author),
        # The hyphens keep a spreadsheet from treating the ISBN as a number. Other barcodes have no hyphens.
        isbn_numbers.format(details.isbn) if details.isbn.startswith(("978", "979")) else _Text(details.isbn),
        Decimal(book.price_cents) / 10 ** decimals(book.currency),
        book.copies,
        details.year or "",
        *map(_Text, ("; ".join(details.subjects), details.description, book.book_id, details.sku, details.format)),
        *map(_Text, (details.condition, details.publisher, details.language, details.location)),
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
    if isinstance(value, str) and value.lstrip("'").startswith(_FORMULA):
        return _encodable(f"'{value}")
    return f'="{value}"' if isinstance(value, _Text) and _convertible().fullmatch(value) else _encodable(value)


@functools.cache
def _convertible() -> re.Pattern[str]:
    """Matches text such as 007, 1E5, 50%, 10/19 or March 1921, but not a short integer, which stays intact."""
    names = {
        name.rstrip(".").lower()
        for locale in map(Locale.parse, _LANGUAGES)
        for table in (
            locale.months["format"]["wide"],
            locale.months["format"]["abbreviated"],
            locale.days["format"]["wide"],
        )
        for name in table.values()
    }
    word = rf"(?:{'|'.join(map(re.escape, sorted(names)))}|sept|mrz|am|pm)(?![^\W\d])|(?<=[\d.])[et](?=[\d+-])"
    return re.compile(
        rf"{_TRUTH_VALUES}|(?![1-9][0-9]{{0,10}}\Z)(?=.{{0,64}}\Z)(?=.*\d)(?:[\d .,:/+()%$€£¥-]|{word})+", re.IGNORECASE
    )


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
