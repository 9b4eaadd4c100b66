"""Defines marks, which hold the information about a cell that the calamine library omits.

A mark describes an error, a formula without a value, or the unit of a number format.
"""

import re
from array import array
from collections.abc import Callable, Mapping
from decimal import Decimal
from typing import IO, Final
from xml.parsers import expat

import msgspec

from bookstore.shop.book_lists.cells import BrokenCell, Cell, check_size
from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency

NO_VALUE: Final = BrokenCell("=…", "is a formula without a value: recalculate the workbook and save it again")

# A number format can display text through a currency tag such as [$£-809], a quoted string or an escaped character.
# Other brackets hold colours and conditions. The character after "_" or "*" only pads the cell.
_FORMAT_PART: Final = re.compile(r'\[\$([^\]-]*)[^\]]*\]|"([^"]*)"|\\(.)|\[[^\]]*\]|[_*].|General|(.)', re.DOTALL)
_WORD: Final = re.compile(r"[^\s\d#?.,()+\-]+")
# Next to a number, these abbreviations name a currency. They are too ambiguous to recognise in a header.
_ABBREVIATIONS: Final = frozenset({"r", "rm", "rp", "kn", "km", "din", "tl", "лв", "р", "руб", "грн"})
_BUILT_IN_PERCENT: Final = (9, 10)
_BUILT_IN_CURRENCY: Final = (5, 6, 7, 8, 42, 44)


class PasswordError(Exception):
    """The workbook is encrypted. Calamine reports only an unknown format when it reads such a file from memory."""


class Unit(msgspec.Struct, frozen=True):
    """The currency or percent sign in a cell's number format. The displayed number is the stored one times `factor`."""

    symbol: str
    factor: int = 1

    def shown(self, number: Decimal) -> str:
        if self.symbol == "%":
            return f"{(number * self.factor).normalize():f}%"
        # Use two decimals, because with three the decimal point could be mistaken for a thousands separator.
        return f"{self.symbol}{' ' if self.symbol[-1].isalpha() else ''}{number:.2f}"


# This unit stands for an unnamed currency. A spreadsheet displays the local currency of the computer that opens the
# file.
LOCAL_CURRENCY: Final = Unit("¤")

# A Unit adds a currency or percent sign to the cell's number. Any other mark replaces the cell's value.
Mark = Unit | BrokenCell | str


class SheetMarks:
    """The marks of one sheet. Rows and columns start at 0."""

    def __init__(self) -> None:
        self.height = 0
        self.width = 0
        self.has_local_currency = False
        # Every cell may have a mark, so use parallel arrays, which take much less memory than a dictionary.
        self._rows = array("I")
        self._columns = array("I")
        self._marks: list[Mark] = []

    def include(self, row: int, column: int) -> None:
        """Records that a cell has content. Raises InvalidInputError if the sheet then exceeds the limits."""
        if row >= self.height or column >= self.width:
            self.height, self.width = max(self.height, row + 1), max(self.width, column + 1)
            check_size(self.height, self.height * self.width)

    def add(self, row: int, column: int, mark: Mark | None) -> None:
        self.include(row, column)
        if mark is LOCAL_CURRENCY:
            self.has_local_currency = True
        elif mark is not None:
            self._rows.append(row)
            self._columns.append(column)
            self._marks.append(mark)

    def apply(self, rows: list[list[Cell]]) -> None:
        for row, column, mark in zip(self._rows, self._columns, self._marks, strict=True):
            rows.extend([] for _ in range(row + 1 - len(rows)))
            cells = rows[row]
            cells.extend([""] * (column + 1 - len(cells)))
            if not isinstance(mark, Unit):
                cells[column] = mark
            elif isinstance(number := cells[column], Decimal):
                cells[column] = mark.shown(number)


def error_cell(text: str) -> BrokenCell:
    return BrokenCell(text or "#VALUE!", "is a spreadsheet error: correct the formula, or type the value")


def unit_of_format(format_id: int, codes: Mapping[int, str]) -> Unit | None:
    """Returns the unit that an Excel number format displays, or None for the shop's currency or no unit.

    `codes` holds the workbook's custom formats.
    """
    if format_id not in codes:
        if format_id in _BUILT_IN_PERCENT:
            return Unit("%", 100)
        return LOCAL_CURRENCY if format_id in _BUILT_IN_CURRENCY else None
    shown = ""
    for tag, quoted, escaped, plain in _FORMAT_PART.findall(codes[format_id]):
        if plain == "%":
            return Unit("%", 100)
        if currency := tag.strip():
            return unit_of_currency(currency)
        shown += quoted + escaped + plain.replace(";", " ")
    return unit_in_text(shown)


def unit_of_currency(currency: str) -> Unit | None:
    return None if shop_currency().pattern.fullmatch(currency) else Unit(currency)


def unit_in_text(shown: str) -> Unit | None:
    """Returns the unit in a numeric cell's displayed text. A word such as "pcs" does not count as a unit."""
    for word in _WORD.findall(shown):
        if word == "%":
            return Unit("%")
        if foreign_currency(word) or word.casefold() in _ABBREVIATIONS:
            return unit_of_currency(word)
    return None


def parse_xml(
    file: IO[bytes],
    parser: expat.XMLParserType,
    start: Callable[[str, dict[str, str]], None],
    skipped: re.Pattern[bytes] | None = None,
) -> None:
    """Streams one XML part of a workbook through the parser. Raises ExpatError for invalid XML or declared entities.

    `skipped` matches whole elements that the parser need not see. It may miss a few.
    """

    def refuse_entity(*_: object) -> None:
        raise expat.ExpatError("it declares XML entities")

    parser.EntityDeclHandler = refuse_entity
    parser.StartElementHandler = start
    while chunk := file.read(1 << 20):
        parser.Parse(skipped.sub(b"", chunk) if skipped else chunk)
    parser.Parse(b"", True)
