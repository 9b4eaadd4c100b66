"""An export is a valid file for any book text, and importing the export gives back the same text."""

import io
from decimal import Decimal

import openpyxl
import pytest

from bookstore.shop.book_lists.tables import read_tables
from bookstore.shop.books.exports import COLUMNS, export_books
from bookstore.shop.shop_book import ShopBook
from utils.catalogue.details import BookDetails
from utils.text.table_files import workbook

SUFFIXES = (".csv", ".tsv", ".xlsx", ".json")


def book(**fields: object) -> ShopBook:
    return ShopBook("Kelp", BookDetails(), 1_250, 3).with_details(**fields)


def read_back(exported: ShopBook, suffix: str) -> dict[str, str]:
    tables = read_tables(io.BytesIO(export_books([exported], suffix))).tables
    header, row = tables[2 if suffix == ".tsv" else 0].rows
    return dict(zip(map(str, header), map(str, row), strict=True))


def test_the_attributes_follow_the_first_eight_columns() -> None:
    kelp = book(title="Kelp Harvest", author="Ann Reed", isbn="9780141441146", year=2019, subjects=("sea", "food"))
    kelp = kelp.with_details(description="Wet.", sku="K1", format="Hardback", condition="Fine", publisher="Tide")
    assert export_books([kelp.with_details(language="English", location="B2")], ".csv").decode().splitlines() == [
        (
            "\ufeffTitle,Author,ISBN,Price,Copies,Year,Subjects,Description,"
            "Book id,SKU,Format,Condition,Publisher,Language,Location,Copies at export,On hand"
        ),
        (
            "Kelp Harvest,Ann Reed,978-0-14-144114-6,12.5,3,2019,sea; food,Wet.,"
            f"{kelp.book_id},K1,Hardback,Fine,Tide,English,B2,3,"
        ),
    ]


@pytest.mark.parametrize("suffix", SUFFIXES)
@pytest.mark.parametrize("sku", ["00123", "1E5", "123", "1,5"])
def test_codes_keep_their_characters(sku: str, suffix: str) -> None:
    found = read_back(book(sku=sku, isbn="4006381333931"), suffix)
    assert (found["SKU"], found["ISBN"]) == (sku, "4006381333931")


@pytest.mark.parametrize(
    ("sku", "cell"),
    [("00123", '"=""00123"""'), ("1E5", '"=""1E5"""'), ("3-4", '"=""3-4"""'), ("MAR1", '"=""MAR1"""'),
     ("123456789012", '"=""123456789012"""'), ("123", "123"), ("B-12", "B-12"), ('1"&A1&"1', '"1""&A1&""1"')],
)  # fmt: skip
def test_a_csv_file_wraps_only_the_codes_that_a_spreadsheet_would_convert(sku: str, cell: str) -> None:
    assert export_books([book(sku=sku)], ".csv").decode().splitlines()[1].split(",")[COLUMNS.index("SKU")] == cell


@pytest.mark.parametrize("suffix", SUFFIXES)
@pytest.mark.parametrize("title", ["A\uffffB\ufffe", "A\x00\x0b\x1fB", "A_x000D_B", "#N/A", '"A" <&> 😀'])
def test_unusual_characters_survive_an_export(title: str, suffix: str) -> None:
    assert read_back(book(title=title), suffix)["Title"] == title


@pytest.mark.parametrize("suffix", SUFFIXES)
def test_a_lone_surrogate_becomes_a_replacement_character(suffix: str) -> None:
    assert read_back(book(title="A\ud800B"), suffix)["Title"] == "A\ufffdB"


def test_any_table_with_characters_that_xml_forbids_is_a_valid_workbook() -> None:
    data = workbook("Orders", ["books", "total"], [["2 × A\uffff\x07\udc00", Decimal(10)]])
    assert list(openpyxl.load_workbook(io.BytesIO(data))["Orders"].values)[1] == ("2 × A_xFFFF__x0007_\ufffd", 10)


@pytest.mark.parametrize("text", ["007", "1.10", "March 1921", "8. März 45", "10/19", "50%", "$5", "5 pm", "True"])
def test_any_text_that_a_spreadsheet_would_convert_is_wrapped(text: str) -> None:
    fields = ("title", "author", "description", "format", "condition", "publisher", "language")
    exported = book(**dict.fromkeys(fields, text), subjects=(text,))
    assert export_books([exported], ".csv").decode().count(f'"=""{text}"""') == 8
    assert list(read_back(exported, ".csv").values()).count(text) == 8


@pytest.mark.parametrize("title", ["1984", "Catch-22", "Fahrenheit 451", "March", "May 1968 in Paris", "1Q84", "E1"])
def test_an_ordinary_title_is_exported_as_it_is(title: str) -> None:
    assert export_books([book(title=title)], ".csv").decode().splitlines()[1].startswith(f"{title},")
