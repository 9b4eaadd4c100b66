"""The cells and tables that every file format is read into."""

import datetime as dt
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import Final

import msgspec

# The limit on the rows below the header. It leaves room for empty rows, totals and the image rows of shop exports.
ROWS_MAX: Final = 250_000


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
