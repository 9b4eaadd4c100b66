"""Reads a CSV, TSV, Excel or JSON file into tables of cells."""

import csv
import datetime as dt
import io
import json
import zipfile
from collections.abc import Callable, Sequence
from decimal import Decimal
from pathlib import Path
from typing import IO, Any, Final

import python_calamine

from bookstore.shop.book_lists.cells import ROWS_MAX, BrokenCell, Cell, FileTable, FileTables, Row, is_empty
from bookstore.shop.book_lists.encodings import decode
from bookstore.shop.errors import InvalidInputError

__all__ = ["BYTES_MAX", "ROWS_MAX", "BrokenCell", "Cell", "FileTable", "FileTables", "Row", "is_empty", "read_tables"]

BYTES_MAX: Final = 64 * 1024 * 1024
# Guards against zip bombs: a small workbook can unpack to a huge size.
UNPACKED_BYTES_MAX: Final = 1024 * 1024 * 1024
# Read extra rows to allow for headings above the books, and to detect a file that exceeds ROWS_MAX.
_ROWS_READ: Final = ROWS_MAX + 32
_WORKBOOK_SIGNATURES: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
_SEPARATORS: Final = ",;\t|"


def read_tables(file: IO[bytes] | Path, encoding: str | None = None) -> FileTables:
    if isinstance(file, Path):
        with file.open("rb") as opened:
            return read_tables(opened, encoding)
    data = file.read(BYTES_MAX + 1)
    if len(data) > BYTES_MAX:
        raise InvalidInputError(f"the file exceeds the limit of {BYTES_MAX >> 20} MB: import it in parts")
    if data.startswith(_WORKBOOK_SIGNATURES):
        return FileTables(_sheets(data))
    text, warning = decode(data, encoding)
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    if text.lstrip()[:1] in ("[", "{"):
        return FileTables([FileTable(_json_rows(text))], warning)
    return FileTables([FileTable(_DelimitedRows(text, separator)) for separator in _SEPARATORS], warning)


class _DelimitedRows(Sequence[Row]):
    """Rows of delimited text, parsed lazily because only one of the candidate separators is right."""

    def __init__(self, text: str, separator: str) -> None:
        self._text = text
        self._separator = separator
        self._rows: list[Row] | None = None

    def __len__(self) -> int:
        return len(self._all())

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice) and self._rows is None and index.stop is not None:
            return self._read(index.stop)[index]
        return self._all()[index]

    def _all(self) -> list[Row]:
        if self._rows is None:
            self._rows = self._read(_ROWS_READ)
        return self._rows

    def _read(self, rows_max: int) -> list[Row]:
        # Without strict mode, a stray quotation mark would swallow all following rows.
        reader = csv.reader(io.StringIO(self._text), delimiter=self._separator, skipinitialspace=True, strict=True)
        has_quoted = '="' in self._text
        rows: list[Row] = []
        try:
            for row in reader:
                rows.append([_unquoted(cell) for cell in row] if has_quoted else row)
                if len(rows) >= rows_max:
                    break
        except csv.Error as error:
            raise InvalidInputError(
                f"row {len(rows) + 1} cannot be read ({error}): does it have an unmatched quotation mark? "
                'Write "" for a quotation mark within quotation marks'
            ) from error
        return rows


def _unquoted(cell: str) -> str:
    """Unwraps ="0141439793", which programs write so that a spreadsheet keeps all digits."""
    return cell[2:-1] if cell.startswith('="') and cell.endswith('"') and len(cell) > 2 else cell


def _sheets(data: bytes) -> list[FileTable]:
    try:
        if zipfile.is_zipfile(io.BytesIO(data)):
            with zipfile.ZipFile(io.BytesIO(data)) as archive:
                if sum(part.file_size for part in archive.infolist()) > UNPACKED_BYTES_MAX:
                    raise InvalidInputError(f"the workbook unpacks to more than {UNPACKED_BYTES_MAX >> 20} MB")
        workbook = python_calamine.load_workbook(io.BytesIO(data))
        sheets = [sheet for sheet in workbook.sheets_metadata if sheet.typ == python_calamine.SheetTypeEnum.WorkSheet]
        return [
            FileTable(
                [
                    [_cell(cell) for cell in row]
                    for row in workbook.get_sheet_by_name(sheet.name).to_python(skip_empty_area=False, nrows=_ROWS_READ)
                ],
                sheet.name,
            )
            for sheet in sheets
        ]
    except python_calamine.PasswordError:
        raise InvalidInputError("the workbook has a password: save it without one") from None
    except (python_calamine.CalamineError, zipfile.BadZipFile) as error:
        raise InvalidInputError(f"the workbook cannot be read ({error}): save it again as .xlsx or .csv") from error


def _json_rows(text: str) -> list[Row]:
    """Converts JSON or JSON Lines to rows, with the keys as the header row."""
    # The standard library's parser can return Decimal, which preserves a number's digits.
    parse: Callable[[str], Any] = json.JSONDecoder(parse_float=Decimal, parse_constant=str).decode
    try:
        found = parse(text)
    except ValueError as error:
        try:
            found = [parse(line) for line in text.splitlines() if line.strip()]
        except ValueError:
            raise InvalidInputError(f"the file is not valid JSON: {error}") from error
    if isinstance(found, dict):
        lists = [value for value in found.values() if isinstance(value, list)]
        found = lists[0] if len(lists) == 1 else [found]
    if not isinstance(found, list) or not all(isinstance(each, dict) for each in found):
        raise InvalidInputError("the JSON should be a list of books, each an object with a title")
    names = list(dict.fromkeys(name for each in found[:_ROWS_READ] for name in each))
    return [names, *([_cell(each.get(name)) for name in names] for each in found[:_ROWS_READ])]


def _cell(value: Any) -> Cell:
    match value:
        case None:
            return ""
        case bool():
            return str(value).lower()
        case int() | float():
            return Decimal(repr(value))
        case dt.datetime():
            return value.date()
        case Decimal() | str() | dt.date():
            return value
        case list():
            return "; ".join(map(_as_text, value))
    return str(value)


def _as_text(value: Any) -> str:
    return str(value.get("name", value)) if isinstance(value, dict) else str(value)
