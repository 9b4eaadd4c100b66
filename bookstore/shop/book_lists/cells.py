"""The cells and tables that every file format is read into."""

import datetime as dt
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final

import msgspec

from bookstore.shop.errors import InvalidInputError

# The limit on the rows below the header. It leaves room for empty rows, totals and the image rows of shop exports.
ROWS_MAX: Final = 250_000
# The header and any headings above it do not count as rows of books.
_HEADING_ROWS: Final = 32
# This limit bounds the memory of a table that has very many columns.
CELLS_MAX: Final = 25_000_000


class BrokenCell(msgspec.Struct, frozen=True, gc=False):
    """A cell that has no usable value, such as #REF!. `reason` is written to follow `text` in one sentence."""

    text: str
    reason: str

    def __str__(self) -> str:
        return self.text


# A cell is a Decimal or a date only if the file format stores it with that type.
Cell = str | Decimal | dt.date | BrokenCell
Row = Sequence[Cell]


class FileTable(msgspec.Struct, frozen=True):
    """`rows` includes empty rows, so that row numbers match the file. `name` is the sheet's name, if any."""

    rows: Sequence[Row]
    name: str = ""


class FileTables(msgspec.Struct, frozen=True):
    """One table per sheet or per candidate separator. `warning` is set if the encoding was guessed."""

    tables: Sequence[FileTable]
    warning: str = ""
    # The name of the format, if the format determines the columns, such as "ONIX".
    layout: str = ""
    # Remarks about the file, which the preview shows.
    notes: Sequence[str] = ()


def is_empty(row: Iterable[Cell]) -> bool:
    return not any(cell if not isinstance(cell, str) else cell.strip() for cell in row)


def check_size(rows: int, cells: int) -> None:
    """Raises InvalidInputError if a table exceeds the limits. Readers call it as they go, so that they stop early."""
    if rows > ROWS_MAX + _HEADING_ROWS:
        raise InvalidInputError(f"the file has more than {ROWS_MAX:,} rows: import it in parts")
    if cells > CELLS_MAX:
        raise InvalidInputError(f"the file has more than {CELLS_MAX:,} cells: delete unused columns, or split the file")
