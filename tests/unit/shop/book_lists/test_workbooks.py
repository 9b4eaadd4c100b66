"""Cells read from a workbook include the currency, percent sign or error that the spreadsheet displays."""

import io
import zipfile
from decimal import Decimal
from pathlib import Path

import openpyxl
import pytest

from bookstore.shop.book_lists.tables import BrokenCell, Cell, FileTables, read_tables
from bookstore.shop.book_lists.workbooks import sheets, xlsx
from bookstore.shop.errors import InvalidInputError

# LibreOffice 7.4 saved these files.
SAVED = Path(__file__).with_name("workbooks")
SHEET = "xl/worksheets/sheet1.xml"
ERROR = "is a spreadsheet error: correct the formula, or type the value"
NO_VALUE = BrokenCell("=…", "is a formula without a value: recalculate the workbook and save it again")


def workbook(value: object, number_format: str = "General", at: str = "B3") -> bytes:
    book = openpyxl.Workbook()
    cell = book.create_sheet("Books")[at]
    book.remove(book.worksheets[0])
    cell.value, cell.number_format = value, number_format
    content = io.BytesIO()
    book.save(content)
    return content.getvalue()


def with_part(data: bytes, name: str, text: str) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(data)) as old, zipfile.ZipFile(content, "w") as new:
        for each in old.namelist():
            new.writestr(each, text if each == name else old.read(each))
    return content.getvalue()


def with_rows(rows: str) -> bytes:
    """Returns a workbook in which style 1 formats a cell as a price in pounds."""
    return with_part(workbook(1, '"£"0.00'), SHEET, f"<worksheet><sheetData>{rows}</sheetData></worksheet>")


def read(data: bytes) -> FileTables:
    return read_tables(io.BytesIO(data))


@pytest.mark.parametrize(
    ("number_format", "cell"),
    [
        ("[$£-809]#,##0.00", "£1234.50"),
        ('"$"#,##0.00_);[Red]\\("$"#,##0.00\\)', "$1234.50"),
        ('_-"£"* #,##0.00_-;\\-"£"* #,##0.00_-;_-"£"* "-"??_-;_-@_-', "£1234.50"),
        ("£0", "£1234.50"),
        ("#,##0.00\\ [$CHF-807]", "CHF 1234.50"),
        ('#,##0.00" SEK"', "SEK 1234.50"),
        ("#,##0.00\\ \\k\\r", "kr 1234.50"),
        ('#,##0.00\\ "zł"', "zł 1234.50"),
        ("0.0%", "123450%"),
        ("0%", "123450%"),
        ('0.0"%"', "1234.5%"),
        ("#,##0.00\\ [$€-407]", Decimal("1234.5")),
        ('#,##0.00\\ "€"', Decimal("1234.5")),
        ("[$EUR]\\ 0.00", Decimal("1234.5")),
        ("[$-409]0.00", Decimal("1234.5")),
        ("#,##0.00\\ _k_r;[Red]\\-#,##0.00\\ _$", Decimal("1234.5")),
        ('0" pcs"', Decimal("1234.5")),
        ("0.00E+00", Decimal("1234.5")),
    ],
)
def test_a_number_keeps_the_unit_of_its_format_unless_that_is_the_euro(number_format: str, cell: Cell) -> None:
    found = read(workbook(1234.5, number_format))
    assert (found.tables[0].rows[2][1], found.notes) == (cell, [])


def test_text_in_a_currency_format_stays_unchanged() -> None:
    assert read(workbook("Price", '"£"0.00')).tables[0].rows[2][1] == "Price"


def test_a_currency_format_that_names_no_currency_gives_a_note() -> None:
    # Openpyxl saves this number format as built-in format 7, so the file has no format string and no currency symbol.
    found = read(workbook(12.5, '"$"#,##0.00_);("$"#,##0.00)'))
    assert found.tables[0].rows[2][1] == Decimal("12.5")
    assert "does not name its currency" in found.notes[0]


@pytest.mark.parametrize("suffix", ["xlsx", "xls", "ods"])
def test_each_file_format_reports_currencies_and_errors(suffix: str) -> None:
    found = read_tables(SAVED / f"prices.{suffix}")
    assert not found.notes
    assert {row[0]: row[1] for row in found.tables[0].rows[1:]} == {
        "Pounds": "£12.50",
        "Francs": "CHF 1200.00",
        "Euros": Decimal("12.5"),
        "Percent": "12.5%",
        "Error": BrokenCell("#DIV/0!", ERROR),
        "Formula": "$12.50",
        "Empty": "",
        "Constant": BrokenCell("#N/A", ERROR),
    }


@pytest.mark.parametrize(
    ("xml", "cell"),
    [
        ('<c t="e"><v>#REF!</v></c>', BrokenCell("#REF!", ERROR)),
        ("<c><f>A1*2</f><v/></c>", NO_VALUE),
        ('<c t="str"><f>A1</f></c>', NO_VALUE),
        # The workbook requests a recalculation when it is opened, so this zero is a placeholder.
        ("<c><f>A1*2</f><v>0</v></c>", NO_VALUE),
        ("<c><f>A1*2</f><v>14</v></c>", Decimal(14)),
        ('<c t="str"><f>""</f><v></v></c>', ""),
        ('<x:c xmlns:x="urn:x" s="1"><x:v>2</x:v></x:c>', "£2.00"),
    ],
)
def test_errors_and_formulas_are_found_even_in_cells_without_an_address(xml: str, cell: Cell) -> None:
    assert read(with_rows(f"<row/><row><c><v>7</v></c>{xml}</row>")).tables[0].rows[1] == [7, cell]


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (workbook(1, at="A300000"), "more than 250,000 rows"),
        (workbook(1, at="XFD200000"), "more than 25,000,000 cells"),
        (with_rows("<row>"), "cannot be read"),
        (with_rows('<row><c r="7"><v>1</v></c></row>'), "cannot be read"),
        (with_part(workbook(1), SHEET, '<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>'), "declares XML entities"),
        (with_part((SAVED / "prices.ods").read_bytes(), "META-INF/manifest.xml", "<m:encryption-data/>"), "password"),
        ((SAVED / "prices.xls").read_bytes()[:1_000], "cannot be read"),
    ],
    ids=["rows", "cells", "syntax", "address", "entities", "password", "truncated"],
)
def test_an_oversized_or_damaged_workbook_is_refused(data: bytes, message: str) -> None:
    with pytest.raises(InvalidInputError, match=message):
        read(data)


def test_a_code_from_a_csv_export_survives_being_saved_as_xls() -> None:
    assert read_tables(SAVED / "codes.xls").tables[0].rows == [["Title", "SKU"], ["Kelp", "00123"]]


def test_a_workbook_that_unpacks_to_too_much_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sheets, "UNPACKED_BYTES_MAX", 1 << 20)
    with pytest.raises(InvalidInputError, match="unpacks to more than 1 MB"):
        read(with_rows(" " * (1 << 20)))


def test_formatted_empty_cells_do_not_count_towards_the_limits() -> None:
    data = with_rows('<row><c><v>7</v></c></row><row r="1048576"><c r="XFD1048576" s="1"/></row>')
    assert read(data).tables[0].rows == [[7]]


def test_rows_of_formatted_empty_cells_are_not_scanned_one_by_one(monkeypatch: pytest.MonkeyPatch) -> None:
    scanned, start = [], xlsx._SheetScanner._start
    monkeypatch.setattr(xlsx._SheetScanner, "_start", lambda *args: scanned.append(start(*args)))
    empty = "".join(f'<row r="{n}" spans="1:2"><c r="A{n}" s="1"/><c r="B{n}" s="1"/></row>' for n in range(1, 1_000))
    found = read(with_rows(f'{empty}<row><c s="1"><v>5</v></c></row>')).tables[0].rows
    assert (len(found), found[-1]) == (1_000, ["£5.00"])
    assert len(scanned) < 20
