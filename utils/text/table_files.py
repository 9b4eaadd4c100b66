"""Writes a table as CSV, TSV, Excel or JSON, so that a spreadsheet neither changes nor evaluates its cells."""

import codecs
import csv
import functools
import io
import re
import shutil
import tempfile
import zipfile
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import IO, Any, Final

import msgspec
from babel import Locale

_FORMULA: Final = ("=", "+", "-", "@", "\t", "\r")
# A spreadsheet reads dates and truth values in the language of its user.
_LANGUAGES: Final = ("en", "da", "de", "es", "et", "fi", "fr", "it", "nb", "nl", "pl", "pt", "sv")
_TRUTH_VALUES: Final = "true|false|wahr|falsch|vrai|faux|verdadero|verdadeiro|vero|falso|waar|onwaar"
# No Unicode encoding can store half of a surrogate pair.
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
# Matches the characters that XML forbids. Also matches an underscore that looks like the start of an _xHHHH_ escape.
_NEEDS_ESCAPE: Final = re.compile("[\x00-\x08\x0b-\x1f\ufffe\uffff]|_(?=x[0-9A-Fa-f]{4}_)")
# A container's /tmp is small, and openpyxl needs it too.
_IN_MEMORY_BYTES_MAX: Final = 4 * 1024 * 1024

Value = str | int | Decimal


class Verbatim(str):
    """Text that must keep its exact characters even if it looks like a number or a date."""

    __slots__ = ()


def _encodable(value: Value) -> Value:
    if not isinstance(value, str):
        return value
    return str(value) if value.isascii() else _SURROGATE.sub("\ufffd", str(value))


def json_objects(columns: Sequence[str], rows: Iterable[Iterable[Value]]) -> bytes:
    objects = [dict(zip(columns, map(_encodable, row), strict=True)) for row in rows]
    return msgspec.json.format(msgspec.json.Encoder(decimal_format="number").encode(objects))


def delimited(columns: Sequence[str], rows: Iterable[Iterable[Value]], separator: str) -> bytes:
    content = io.BytesIO()
    write_delimited(content, columns, rows, separator)
    return content.getvalue()


def write_delimited(file: IO[bytes], columns: Sequence[str], rows: Iterable[Iterable[Value]], separator: str) -> None:
    """Writes each row as it arrives."""
    # The byte order mark tells Excel that the file is UTF-8.
    text = codecs.getwriter("utf-8-sig")(file)
    writer = csv.writer(text, delimiter=separator)
    writer.writerow(columns)
    writer.writerows(map(_delimited_cell, row) for row in rows)


def _delimited_cell(value: Value) -> Value:
    """Protects text that a spreadsheet would otherwise convert to a number or evaluate as a formula."""
    if isinstance(value, str) and value.lstrip("'").startswith(_FORMULA):
        return _encodable(f"'{value}")
    return f'="{value}"' if isinstance(value, Verbatim) and _convertible().fullmatch(value) else _encodable(value)


@functools.cache
def _convertible() -> re.Pattern[str]:
    """Matches text such as 007, 1E5, 50%, 10/19 or March 1921, but not a short integer, which stays intact."""
    names = {
        name.rstrip(".").lower()
        for locale in map(Locale.parse, _LANGUAGES)
        for table in (
            locale.months["format"]["wide"],
            locale.months["format"]["abbreviated"],
            locale.days["format"]["wide"],
        )
        for name in table.values()
    }
    word = rf"(?:{'|'.join(map(re.escape, sorted(names)))}|sept|mrz|am|pm)(?![^\W\d])|(?<=[\d.])[et](?=[\d+-])"
    return re.compile(
        rf"{_TRUTH_VALUES}|(?![1-9][0-9]{{0,10}}\Z)(?=.{{0,64}}\Z)(?=.*\d)(?:[\d .,:/+()%$€£¥-]|{word})+", re.IGNORECASE
    )


def workbook(name: str, columns: Sequence[str], rows: Iterable[Sequence[Value]]) -> bytes:
    """Returns an Excel workbook with one sheet. Strings are stored as text, never as formulas or errors."""
    content = io.BytesIO()
    write_workbook(content, name, columns, rows)
    return content.getvalue()


def write_workbook(file: IO[bytes], name: str, columns: Sequence[str], rows: Iterable[Sequence[Value]]) -> None:
    """Writes what `workbook` returns. The rows pass through temporary files, so they do not stay in memory."""
    from openpyxl import Workbook  # noqa: PLC0415 - it imports numpy, which would slow down every command

    book = Workbook(write_only=True)
    sheet = book.create_sheet(name)
    sheet.append(columns)
    with tempfile.SpooledTemporaryFile(_IN_MEMORY_BYTES_MAX) as saved:
        try:
            for row in rows:
                sheet.append([_workbook_cell(sheet, _encodable(value)) for value in row])
        finally:
            # Only saving makes openpyxl delete its own temporary file.
            book.save(saved)
        _copy_without_times(saved, file)


def _copy_without_times(saved: IO[bytes], file: IO[bytes]) -> None:
    """Removes the time of writing from a workbook's properties and ZIP headers, so equal tables give equal files."""
    from openpyxl.xml.constants import ARC_CORE, COREPROPS_NS  # noqa: PLC0415

    with zipfile.ZipFile(saved) as source, zipfile.ZipFile(file, "w") as target:
        for name in source.namelist():
            header = zipfile.ZipInfo(name)
            header.compress_type = zipfile.ZIP_DEFLATED
            if name == ARC_CORE:
                target.writestr(header, f'<cp:coreProperties xmlns:cp="{COREPROPS_NS}"/>')
                continue
            with source.open(name) as original, target.open(header, "w") as copy:
                shutil.copyfileobj(original, copy)


def _workbook_cell(sheet: Any, value: Value) -> object:
    if not isinstance(value, str):
        return value
    # ECMA-376 writes a character that XML forbids as _xHHHH_.
    text = _NEEDS_ESCAPE.sub(lambda found: f"_x{ord(found[0]):04X}_", value)
    if not text.startswith(("=", "#")):
        return text or None
    from openpyxl.cell import WriteOnlyCell  # noqa: PLC0415

    cell = WriteOnlyCell(sheet, text)
    cell.data_type = "s"
    return cell
