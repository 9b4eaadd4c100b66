"""Reads the sheets of an Excel or OpenDocument workbook."""

import datetime as dt
import functools
import io
import zipfile
import zlib
from decimal import Decimal
from typing import Any, Final
from xml.parsers.expat import ExpatError

import python_calamine

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import Cell, FileTable, FileTables, check_size
from bookstore.shop.book_lists.currencies import shop_currency
from bookstore.shop.book_lists.workbooks import ods, xls, xlsx
from bookstore.shop.book_lists.workbooks.marks import PasswordError, SheetMarks

_ZIP: Final = b"PK\x03\x04"
SIGNATURES: Final = (_ZIP, b"\xd0\xcf\x11\xe0")
# Guards against zip bombs: a small workbook can unpack to a huge size.
UNPACKED_BYTES_MAX: Final = 1024 * 1024 * 1024
_SHARED_CELLS: Final = 16_384

_DAMAGE: Final = (
    python_calamine.CalamineError, zipfile.BadZipFile, zlib.error, ExpatError, EOFError, LookupError, ValueError,
    OverflowError, RuntimeError,
)  # fmt: skip
_NOT_SCANNED: Final = (
    "Currency formats and error cells cannot be detected in this kind of workbook. "
    "Check the prices, or save the file as .xlsx."
)
_LOCAL_CURRENCY: Final = "Some cells have a currency format that does not name its currency. Their amounts are read as"


def read_workbook(data: bytes) -> FileTables:
    """Raises InvalidInputError."""
    try:
        # Scan first to enforce the size limits, because calamine allocates memory for a sheet's whole cell range.
        marks = _scan(data)
        check_size(0, sum(sheet.height * sheet.width for sheet in marks.values()))
        with python_calamine.load_workbook(io.BytesIO(data)) as workbook:
            tables = [
                _table(
                    workbook.get_sheet_by_name(sheet.name, load_merged_cells=False), marks.get(sheet.name, SheetMarks())
                )
                for sheet in workbook.sheets_metadata
                if sheet.typ == python_calamine.SheetTypeEnum.WorkSheet
            ]
    except PasswordError:
        raise InvalidInputError("the workbook has a password: save it without one") from None
    except BaseException as error:
        # Some damaged files make calamine panic. The panic's exception class cannot be imported, so compare its name.
        if not isinstance(error, _DAMAGE) and type(error).__name__ != "PanicException":
            raise
        raise InvalidInputError(f"the workbook cannot be read ({error}): save it again as .xlsx or .csv") from error
    notes = [_NOT_SCANNED] if any(table.name not in marks for table in tables) else []
    if any(sheet.has_local_currency for sheet in marks.values()):
        notes.append(f"{_LOCAL_CURRENCY} {shop_currency().name}.")
    return FileTables(tables, notes=notes)


def _scan(data: bytes) -> dict[str, SheetMarks]:
    if not data.startswith(_ZIP):
        return xls.scan(data)
    with zipfile.ZipFile(io.BytesIO(data)) as archive:
        if sum(part.file_size for part in archive.infolist()) > UNPACKED_BYTES_MAX:
            raise InvalidInputError(f"the workbook unpacks to more than {UNPACKED_BYTES_MAX >> 20:,} MB")
        return ods.scan(archive) if ods.CONTENT in archive.namelist() else xlsx.scan(archive)


def _table(sheet: python_calamine.CalamineSheet, marks: SheetMarks) -> FileTable:
    last_row, last_column = sheet.end or (0, 0)
    check_size(last_row + 1, (last_row + 1) * (last_column + 1))
    rows: list[list[Any]] = sheet.to_python(skip_empty_area=False)
    # Equal cells, such as prices and publishers, share one object.
    shared = functools.lru_cache(_SHARED_CELLS, typed=True)(_cell)
    for row in rows:
        row[:] = map(shared, row)
    marks.apply(rows)
    return FileTable(rows, sheet.name)


def _cell(value: object) -> Cell:
    match value:
        case str():
            # Calamine decodes escaped control characters, but leaves these two Unicode noncharacters escaped.
            return value.replace("_xFFFE_", "\ufffe").replace("_xFFFF_", "\uffff") if "_xFFF" in value else value
        case bool():
            return str(value).lower()
        case int() | float():
            return Decimal(repr(value))
        case dt.datetime():
            return value.date()
        case dt.date():
            return value
    return str(value)
