"""Exports books as CSV, TSV, Excel or JSON."""

from collections.abc import Sequence
from decimal import Decimal
from typing import Final

from stdnum import isbn as isbn_numbers

from bookstore.shop.errors import InvalidInputError
from bookstore.shop.shop_book import ShopBook
from bookstore.shop.table_files import Value, Verbatim, delimited, json_objects, workbook
from utils.domain.money import CURRENCY_CODE, decimals

# New columns go at the end, because other programs may read the columns by position.
COLUMNS: Final = (
    "Title", "Author", "ISBN", "Price", "Copies", "Year", "Subjects", "Description",
    "Book id", "SKU", "Format", "Condition", "Publisher", "Language", "Location", "Copies at export",
)  # fmt: skip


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
            return json_objects(columns, rows)
    raise InvalidInputError("the file name must end in .csv, .tsv, .xlsx or .json")


def _row(book: ShopBook) -> tuple[Value, ...]:
    details = book.details
    return (
        Verbatim(book.title),
        Verbatim(details.author),
        # The hyphens keep a spreadsheet from treating the ISBN as a number. Other barcodes have no hyphens.
        isbn_numbers.format(details.isbn) if details.isbn.startswith(("978", "979")) else Verbatim(details.isbn),
        Decimal(book.price_cents) / 10 ** decimals(book.currency),
        book.copies,
        details.year or "",
        *map(Verbatim, ("; ".join(details.subjects), details.description, book.book_id, details.sku, details.format)),
        *map(Verbatim, (details.condition, details.publisher, details.language, details.location)),
        # The stock is exported twice, so that a later import can tell whether the user edited the Copies column.
        book.copies,
    )
