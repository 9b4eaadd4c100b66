"""Exports books as CSV, TSV, Excel or JSON."""

from collections.abc import Sequence
from decimal import Decimal
from operator import itemgetter
from typing import Final

from stdnum import isbn as isbn_numbers

from bookstore.shop.errors import InvalidInputError
from bookstore.shop.shop_book import ShopBook
from utils.catalogue.attributes import ATTRIBUTES
from utils.domain.money import CURRENCY_CODE, decimals
from utils.text.table_files import Value, Verbatim, delimited, json_objects, workbook

# Other programs may read the columns by position, so the column of any other attribute goes at the end.
COLUMNS: Final = (
    "Title", "Author", "ISBN", "Price", "Copies", "Year", "Subjects", "Description",
    "Book id", "SKU", "Format", "Condition", "Publisher", "Language", "Location", "Copies at export",
)  # fmt: skip
_HEADERS: Final = {name: attribute.headers.partition(",")[0] for name, attribute in ATTRIBUTES.items()}


def export_books(books: Sequence[ShopBook], suffix: str) -> bytes:
    """Exports the books in the format of a file name suffix such as ".csv". The result can be imported again."""
    # An export without a currency column is in euros, as it was before shops had other currencies.
    currency = ["Currency"] if any(book.currency != CURRENCY_CODE for book in books) else []
    columns = list(dict.fromkeys((*COLUMNS, *currency, *_HEADERS.values(), "On hand")))
    rows = map(itemgetter(*columns), map(_cells, books))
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


def _cells(book: ShopBook) -> dict[str, Value]:
    typed, isbn = book.as_typed(), book.details.isbn
    return {
        **{header: Verbatim(typed[name]) for name, header in _HEADERS.items()},
        # The hyphens keep a spreadsheet from treating the ISBN as a number. Other barcodes have no hyphens.
        "ISBN": isbn_numbers.format(isbn) if isbn.startswith(("978", "979")) else Verbatim(isbn),
        "Year": book.details.year or "",
        "Book id": Verbatim(book.book_id),
        "Price": Decimal(book.price_cents) / 10 ** decimals(book.currency),
        "Currency": book.currency,
        # The stock is exported twice, so that a later import can tell whether the user edited the Copies column.
        **dict.fromkeys(("Copies", "Copies at export"), book.copies),
        # The owner fills this in during a stocktake. An exported number would be imported as a count that nobody made.
        "On hand": "",
    }
