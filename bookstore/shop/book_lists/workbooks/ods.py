"""Finds the errors, uncalculated formulas and units (see marks.py) in an OpenDocument spreadsheet."""

import itertools
import zipfile
from typing import Final
from xml.parsers import expat

from bookstore.shop.book_lists.workbooks.marks import (
    NO_VALUE,
    Mark,
    PasswordError,
    SheetMarks,
    Unit,
    error_cell,
    parse_xml,
    unit_in_text,
    unit_of_currency,
)

CONTENT: Final = "content.xml"
_MANIFEST: Final = "META-INF/manifest.xml"
_CELLS: Final = ("table:table-cell", "table:covered-table-cell")


def scan(archive: zipfile.ZipFile) -> dict[str, SheetMarks]:
    """Returns the marks by sheet name."""
    if _MANIFEST in archive.namelist() and b":encryption-data" in archive.read(_MANIFEST):
        raise PasswordError
    scanner, parser = _Scanner(), expat.ParserCreate()
    parser.EndElementHandler, parser.CharacterDataHandler = scanner.end, scanner.text
    with archive.open(CONTENT) as file:
        parse_xml(file, parser, scanner.start)
    return scanner.sheets


class _Scanner:
    def __init__(self) -> None:
        self.sheets: dict[str, SheetMarks] = {}
        self._marks = SheetMarks()
        # One element can stand for a run of equal rows or cells.
        self._rows = self._columns = range(0)
        self._cell: dict[str, str] = {}
        self._shown: list[str] = []
        self._has_paragraph = False

    def start(self, name: str, attributes: dict[str, str]) -> None:
        if name in _CELLS:
            self._cell, self._shown, self._has_paragraph = attributes, [], False
            self._columns = _following(self._columns, attributes.get("table:number-columns-repeated"))
        elif name == "text:p":
            self._has_paragraph = True
        elif name == "table:table-row":
            self._rows, self._columns = _following(self._rows, attributes.get("table:number-rows-repeated")), range(0)
        elif name == "table:table":
            self._marks, self._rows = self.sheets.setdefault(attributes.get("table:name", ""), SheetMarks()), range(0)

    def text(self, text: str) -> None:
        self._shown.append(text)

    def end(self, name: str) -> None:
        if name == "office:annotation":
            self._shown = []
        elif name in _CELLS and ("office:value-type" in self._cell or "table:formula" in self._cell):
            self._marks.include(self._rows.stop - 1, self._columns.stop - 1)
            if (mark := self._mark("".join(self._shown).strip())) is not None:
                for row, column in itertools.product(self._rows, self._columns):
                    self._marks.add(row, column, mark)

    def _mark(self, shown: str) -> Mark | None:
        is_formula = "table:formula" in self._cell
        if self._cell.get("calcext:value-type") == "error" or (is_formula and shown.startswith(("#", "Err:"))):
            return error_cell(shown)
        match self._cell.get("office:value-type"):
            case None:
                # If a formula's result is an empty string, LibreOffice writes a cell with an empty paragraph and no
                # type.
                return None if self._has_paragraph else NO_VALUE
            case "percentage":
                return Unit("%", 100)
            case "currency" if currency := self._cell.get("office:currency"):
                return unit_in_text(shown) or unit_of_currency(currency)
            case "currency" | "float":
                return unit_in_text(shown)
        return None


def _following(previous: range, repeated: str | None) -> range:
    return range(previous.stop, previous.stop + int(repeated or 1))
