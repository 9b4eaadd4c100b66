"""Finds the errors, uncalculated formulas and units (see marks.py) in an Office Open XML workbook (ECMA-376)."""

import functools
import posixpath
import re
import zipfile
from collections.abc import Mapping
from typing import IO, Final
from xml.etree.ElementTree import Element, TreeBuilder
from xml.parsers import expat

from bookstore.shop.book_lists.workbooks.marks import NO_VALUE, SheetMarks, Unit, error_cell, parse_xml, unit_of_format

# A sheet that was formatted as a whole has a million rows of empty cells, which would each cost a call of the scanner.
# Such a row can be skipped if the next row states its own number.
_EMPTY_ROW: Final = re.compile(rb'<row r="[ \w=":.]*(?:/>|>(?:<c [ \w="]*/>)*</row>)(?=<row r=")')


def scan(archive: zipfile.ZipFile) -> dict[str, SheetMarks]:
    """Returns the marks by sheet name. The result is empty for a binary workbook (.xlsb)."""
    package = _Package(archive)
    path = next((path for kind, path in package.related("").values() if kind == "officeDocument"), "xl/workbook.xml")
    if path.endswith(".bin"):
        return {}
    workbook = package.tree(path)
    related = package.related(path)
    styles = next((path for kind, path in related.values() if kind == "styles"), "xl/styles.xml")
    units = _units(package.tree(styles))
    is_uncalculated = any(each.get("fullCalcOnLoad") in ("1", "true") for each in workbook.iter("calcPr"))
    sheets = {}
    for sheet in workbook.iter("sheet"):
        kind, path = related.get(sheet.get("id", ""), ("", ""))
        if kind == "worksheet":
            with package.open(path) as file:
                sheets[sheet.attrib["name"]] = _SheetScanner(units, is_uncalculated).scan(file)
    return sheets


class _Package:
    def __init__(self, archive: zipfile.ZipFile) -> None:
        self._archive = archive
        # Part names are case-insensitive, and some programs write them with backslashes.
        self._names = {name.replace("\\", "/").lower(): name for name in archive.namelist()}

    def open(self, path: str) -> IO[bytes]:
        return self._archive.open(self._names[path.lower()])

    def tree(self, path: str) -> Element:
        """Returns the part's elements, without text or namespace prefixes. A missing part is an empty element."""
        if path.lower() not in self._names:
            return Element("missing")
        builder = TreeBuilder()
        parser = expat.ParserCreate()

        def start(name: str, attributes: dict[str, str]) -> None:
            builder.start(_local(name), {_local(key): value for key, value in attributes.items()})

        parser.EndElementHandler = lambda name: builder.end(_local(name))
        with self.open(path) as file:
            parse_xml(file, parser, start)
        return builder.close()

    def related(self, path: str) -> dict[str, tuple[str, str]]:
        """Returns the relationships of the part at `path`, as {relationship id: (type, path of the target)}."""
        folder, file = posixpath.split(path)
        return {
            each.attrib["Id"]: (
                posixpath.basename(each.get("Type", "")),
                posixpath.normpath(posixpath.join(folder, each.attrib["Target"])).lstrip("/"),
            )
            for each in self.tree(posixpath.join(folder, "_rels", f"{file}.rels")).iter("Relationship")
        }


def _local(name: str) -> str:
    return name.rpartition(":")[2]


def _units(styles: Element) -> dict[str, Unit | None]:
    """Returns the unit of each style, by style index. A cell gives its style index in the attribute `s`."""
    codes = {int(each.attrib["numFmtId"]): each.get("formatCode", "") for each in styles.findall(".//numFmts//numFmt")}
    format_ids = [int(each.get("numFmtId", "0")) for each in styles.findall(".//cellXfs//xf")]
    return {str(index): unit_of_format(format_id, codes) for index, format_id in enumerate(format_ids)}


class _SheetScanner:
    """Scans a sheet's XML. For speed, text and end tags are handled only inside formula cells and error cells."""

    def __init__(self, units: Mapping[str, Unit | None], is_uncalculated: bool) -> None:
        self._units = units
        self._is_uncalculated = is_uncalculated
        self._parser = expat.ParserCreate()
        self._marks = SheetMarks()
        self._row = self._column = -1
        self._cell: dict[str, str] = {}
        self._value: list[str] | None = None

    def scan(self, file: IO[bytes]) -> SheetMarks:
        parse_xml(file, self._parser, self._start, _EMPTY_ROW)
        return self._marks

    def _start(self, name: str, attributes: dict[str, str]) -> None:
        # Cells and values are handled inline, because a method call for each would slow down the scan.
        tag = _local(name) if ":" in name else name
        match tag:
            case "c":
                self._cell = attributes
                self._value = None
                # A reference looks like "B7". A cell without one follows the previous cell.
                reference = attributes.get("r")
                if reference:
                    letters = reference.rstrip("0123456789")
                    self._row = int(reference[len(letters) :]) - 1
                    self._column = _column_number(letters) - 1
                else:
                    self._column += 1
                is_error = attributes.get("t") == "e"
                if is_error:
                    self._parser.EndElementHandler = self._end
            case "v" | "is":
                is_number = self._cell.get("t", "n") == "n"
                unit = self._units.get(self._cell.get("s", "0")) if is_number else None
                self._marks.add(self._row, self._column, unit)
                is_formula_or_error = self._parser.EndElementHandler is not None
                if is_formula_or_error:
                    self._value = []
                    self._parser.CharacterDataHandler = self._value.append
            case "f":
                # A formula may lack its result, which shows only at the end of the cell.
                self._parser.EndElementHandler = self._end
            case "row":
                self._start_row(attributes)

    def _start_row(self, attributes: dict[str, str]) -> None:
        if "r" in attributes:
            self._row = int(attributes["r"]) - 1
        else:
            self._row += 1
        self._column = -1

    def _end(self, name: str) -> None:
        if _local(name) != "c":
            return
        self._parser.EndElementHandler = self._parser.CharacterDataHandler = None
        kind = self._cell.get("t")
        value = "".join(self._value or ()).strip()
        is_empty_text = kind in ("str", "inlineStr") and self._value is not None
        # A library that cannot evaluate formulas stores 0 as the result, and asks the spreadsheet to recalculate when
        # the file is opened.
        is_placeholder = self._is_uncalculated and value == "0"
        if kind == "e":
            self._marks.add(self._row, self._column, error_cell(value))
        elif is_placeholder or not (value or is_empty_text):
            self._marks.add(self._row, self._column, NO_VALUE)


@functools.lru_cache(maxsize=1_024)
def _column_number(letters: str) -> int:
    """Returns 1 for "A" and 27 for "AA". openpyxl can do this too, but importing it loads numpy."""
    if not (letters.isascii() and letters.isalpha() and len(letters) <= len("ZZZ")):
        raise ValueError(f"{letters!r} is not a valid column name")
    number = 0
    for letter in letters.upper():
        number = 26 * number + ord(letter) - ord("A") + 1
    return number
