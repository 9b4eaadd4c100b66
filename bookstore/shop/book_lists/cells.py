"""Defines the cells and tables that the readers of all file formats produce."""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from typing import Final

import msgspec

from bookstore.errors import InvalidInputError

# The maximum number of rows below the header. The limit leaves room for rows that are not books: empty rows, totals,
# and the rows in which shop systems export extra images.
ROWS_MAX: Final = 250_000
# The header and any text above the header do not count towards the row limit.
_HEADING_ROWS: Final = 32
# This limit bounds the memory of a table that has very many columns.
CELLS_MAX: Final = 25_000_000


class BrokenCell(msgspec.Struct, frozen=True, gc=False):
    """A cell without a usable value, such as #REF!. An error message consists of `text` followed by `reason`."""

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
    # The titles that release 2.0 gave the rows of an ONIX file, by row number, where they differ.
    former_titles: Mapping[int, str] = {}


class GuessedEncoding(msgspec.Struct, frozen=True):
    """The likeliest encoding of a file that is not in Unicode. `words` show how it reads the non-ASCII characters."""

    name: str
    words: tuple[str, ...]
    # The whole file, so that it can be read in another encoding.
    data: bytes


class FileTables(msgspec.Struct, frozen=True):
    """The tables of a file: one per sheet in a workbook, or one per candidate separator in a text file."""

    tables: Sequence[FileTable]
    guessed_encoding: GuessedEncoding | None = None
    # The name of a file format that has fixed columns, such as "ONIX". It is empty for other formats.
    layout: str = ""
    # The import preview shows these remarks about the file.
    notes: Sequence[str] = ()
    # The file's name, if known. A name such as "delivery.csv" tells what the quantities mean.
    file_name: str = ""


def is_empty(row: Iterable[Cell]) -> bool:
    return not any(cell if not isinstance(cell, str) else cell.strip() for cell in row)


def check_size(rows: int, cells: int) -> None:
    """Raises InvalidInputError if a table exceeds the limits. Call it while reading, to reject a large file early."""
    if rows > ROWS_MAX + _HEADING_ROWS:
        raise InvalidInputError(f"the file has more than {ROWS_MAX:,} rows: import it in parts")
    if cells > CELLS_MAX:
        raise InvalidInputError(f"the file has more than {CELLS_MAX:,} cells: delete unused columns, or split the file")
