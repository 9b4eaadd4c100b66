"""Messy variants of a book list parse to the same books. Ambiguous cells are rejected with their row and column."""

import io
import re
from decimal import Decimal

import msgspec
import openpyxl
import pytest

from bookstore.shop.book_lists import tables
from bookstore.shop.book_lists.rows import BookRow, BookRows, read_rows
from bookstore.shop.books.imports import read_list
from bookstore.shop.errors import InvalidInputError

CLEAN = """Title,Author,ISBN,Price,Copies,Year
Jane Eyre,Charlotte Brontë,9780141441146,7.50,4,1847
Les Misérables,Victor Hugo,9780140444308,1214.00,1200,1862
Good Omens,"Neil Gaiman, Terry Pratchett",9780060853983,10.99,0,1990
"""
GERMAN = """Unsere Bücher;;;;;;
;;;;;;
Autor;Titel;;Preis (€);Anzahl;ISBN-13;Jahr
Charlotte Brontë;Jane Eyre;;7,50 €;4;978-0-14-144114-6;1847
;;;;;;
Victor Hugo;Les Misérables;;1.214,00 €;1.200;978-0-14-044430-8;1862
Gaiman, Neil; Pratchett, Terry;Good Omens;;10,99 €;0;978-0-06-085398-3;1990
"""
BOOKS = [
    BookRow(0, "Jane Eyre", "Charlotte Brontë", "9780141441146", 750, 4, 1847),
    BookRow(0, "Les Misérables", "Victor Hugo", "9780140444308", 121_400, 1_200, 1862),
    BookRow(0, "Good Omens", "Neil Gaiman, Terry Pratchett", "9780060853983", 1_099, 0, 1990),
]


def workbook(text: str) -> bytes:
    """Converts the list to a workbook that has numeric cells, and a title line above the column headers."""
    book = openpyxl.Workbook()
    sheet = book.active
    assert sheet is not None
    sheet.append(["Our books"])
    sheet.append([])
    for line in text.replace('"Neil Gaiman, Terry Pratchett"', "Neil Gaiman; Terry Pratchett").splitlines():
        sheet.append([float(cell) if cell.replace(".", "").isdigit() else cell for cell in line.split(",")])
    content = io.BytesIO()
    book.save(content)
    return content.getvalue()


VARIANTS: dict[str, bytes] = {
    "UTF-8": CLEAN.encode(),
    "UTF-8 with a BOM and Windows line ends": CLEAN.replace("\n", "\r\n").encode("utf-8-sig"),
    "old Mac line ends": CLEAN.replace("\n", "\r").encode(),
    "UTF-16, as Excel saves Unicode text": CLEAN.encode("utf-16"),
    "UTF-16 without a BOM": CLEAN.encode("utf-16-le"),
    "combining accents": CLEAN.replace("ë", "e\u0308").encode(),
    "a sep= line": b"sep=,\n" + CLEAN.encode(),
    "ISBNs wrapped as formulas": re.sub(r"(97[\d-]+)", r'="\1"', CLEAN).encode(),
    "a total below": CLEAN.encode() + b"Total,,,1232.49,1204,\n",
    "other names of columns": CLEAN.replace(
        "Title,Author,ISBN,Price,Copies", "Book name,Author(s),ISBN-13,Retail price,Qty"
    ).encode(),
    "German, with titles, empty columns and rows": GERMAN.replace(
        "Gaiman, Neil; Pratchett, Terry", '"Gaiman, Neil; Pratchett, Terry"'
    ).encode(),
    "a workbook": workbook(CLEAN),
    "JSON": msgspec.json.encode(
        [
            {
                "title": book.title,
                "authors": book.author.split(", "),
                "isbn": book.isbn,
                "price_cents": book.price_cents,
            }
            | {"stock": book.copies, "year": book.year}
            for book in BOOKS
        ]
    ),
}


def read(content: bytes | str) -> BookRows:
    return read_list(io.BytesIO(content if isinstance(content, bytes) else content.encode()))


@pytest.mark.parametrize("variant", VARIANTS)
def test_messy_variants_give_the_same_books(variant: str) -> None:
    found = read(VARIANTS[variant])
    assert not found.problems
    assert [msgspec.structs.replace(book, row=0) for book in found.rows] == BOOKS


@pytest.mark.parametrize(
    ("cell", "year"),
    [
        ("1862", 1862),
        ("1,862", 1862),
        ("1.862", 1862),
        ("2.000", 2000),
        ("2005.0", 2005),
        ("1\xa0862", 1862),
        ("c1999", 1999),
        ("20190314", 2019),
        ("-", None),
        ("N/A", None),
    ],
)
def test_years_as_people_write_them(cell: str, year: int | None) -> None:
    (book,) = read(f"title\tyear\tauthor\tISBN\nSolaris\t{cell}\t–\tn/a\n").rows
    assert (book.year, book.author, book.isbn) == (year, "", "")


@pytest.mark.parametrize(
    ("price", "cents"),
    [
        ("12", 1200), ("12.5", 1250), ("12,50", 1250), ("€ 12.50", 1250), ("12.50 EUR", 1250), ("1,234.50", 123_450),
        ("1.234,50", 123_450), ("1 234,50", 123_450), ("1\u202f234,50", 123_450), ("1'234.50", 123_450),
        ("１２.５０", 1250), ("1.25E1", 1250), ("0.99", 99), (".99", 99),
        ("12,-", 1200), ("1.299,– €", 129_900), ("EUR 12.50", 1250), ("12.50euro", 1250),
    ],
)  # fmt: skip
def test_prices_as_people_write_them(price: str, cents: int) -> None:
    (book,) = read(f"title\tprice\nSolaris\t{price}\n").rows
    assert book.price_cents == cents


@pytest.mark.parametrize(
    ("column", "cell", "message"),
    [
        ("Price", "1.234", "is ambiguous: write 1234"),
        ("Price", "1,234", "is ambiguous: write 1234"),
        ("Copies", "1.000", "is ambiguous: write 1000"),
        ("Price", "$12.50", "is in $"),
        ("Price", "12.5055", "has more than two decimals"),
        ("Price", "0", "is not a price from 0.01"),
        ("Price", "ask", "is not a number"),
        ("Price", "12€50", "is not a number"),
        ("Copies", "2.5", "is not a number of copies"),
        ("Copies", "-1", "is not a number of copies"),
        ("Copies", "+5", "looks like a delivery"),
        ("ISBN", "9780141441147", "is not a valid ISBN: look for a wrong digit"),
        ("ISBN", "9.78014E+12", "has lost its last digits in a spreadsheet"),
        ("ISBN", "9.78161E+12", "has lost its last digits in a spreadsheet"),
        ("ISBN", "9781610000000", "has lost its last digits in a spreadsheet"),
        ("Barcode", "9,78161E+12", "has lost its last digits in a spreadsheet"),
        ("Barcode", "9780141441147", "is not a valid ISBN"),
        ("SKU", "1.23457E+11", "has lost its last digits in a spreadsheet"),
        ("SKU", "s" * 65, "has more than 64 characters"),
        ("Price", "12.50 CAD", "is in CAD"),
        ("Price", "12.50 Kč", "is in Kč"),
        ("Price (cents)", "12.50", "is not a whole number of cents"),
        ("Status", "at the binder", "is not a known status"),
        ("Status", "(1)", "is not a known status"),
        ("Status", "S", "is not a known status"),
        ("Title", "a" * 201, "has more than 200 characters"),
        ("Author", "Stanis?aw Lem", "a letter that was lost"),
        ("Author", "LEM, STANIS?AW", "a letter that was lost"),
        ("Title", "????? ? ???", "a letter that was lost"),
    ],
)
def test_an_invalid_cell_is_reported_with_its_row_and_column(column: str, cell: str, message: str) -> None:
    other = "Author" if column == "Title" else "Title"
    found = read(f"{other};{column}\nsomething;{cell}\n")
    (problem,) = found.problems
    assert (problem.row, problem.column) == (2, column)
    assert message in problem.message
    assert not found.rows


@pytest.mark.parametrize("title", ["?", "Who?What?", "Quoi ??", "What If?"])
def test_a_title_may_contain_question_marks(title: str) -> None:
    assert [book.title for book in read(f"title;author\n{title};Lem\n").rows] == [title]


def test_other_cells_show_what_an_ambiguous_number_means() -> None:
    found = read("title;price\nA;1.234\nB;7,50\n")
    assert [book.price_cents for book in found.rows] == [123_400, 750]
    assert read("title;price\nA;1.234\nB;7.50\nC;7,50\n").problems[0].row == 2


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("Solaris,Lem,12.50,5\n", "no header row"),
        ("Title,Price,Sale price\nSolaris,12.50,10\n", "both look like the price"),
        ("Title,Regular price,Sale price\nSolaris,12.50,10\n", "both look like the price"),
        ("Title,Price ($)\nSolaris,12.50\n", "not in \\$"),
        ('Title,Price\n"Solaris,12.50\nDune,10\n', "quotation mark"),
        (b"PK\x03\x04 and nothing more", "workbook cannot be read"),
        ('{"title": ', "not valid JSON"),
        ("", "no header row"),
    ],
)
def test_a_file_that_is_not_a_book_list_is_rejected(content: bytes | str, message: str) -> None:
    with pytest.raises(InvalidInputError, match=message):
        read(content)


def test_a_file_beyond_the_limits_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bookstore.shop.book_lists.rows.ROWS_MAX", 2)
    with pytest.raises(InvalidInputError, match="more than 2 rows"):
        read(CLEAN)
    monkeypatch.setattr(tables, "BYTES_MAX", 10)
    with pytest.raises(InvalidInputError, match="exceeds the limit"):
        read(CLEAN)


def test_a_number_in_a_workbook_is_never_ambiguous() -> None:
    sheet = tables.FileTable([["title", "price", "copies"], [Decimal(1984), Decimal("7.5"), Decimal(1000)]], "Sheet")
    (book,) = read_rows(tables.FileTables([sheet])).rows
    assert (book.title, book.price_cents, book.copies) == ("1984", 750, 1000)


def test_a_price_that_a_workbook_has_computed_is_rounded_as_it_is_shown() -> None:
    def read_price(column: str, price: str) -> BookRows:
        return read_rows(tables.FileTables([tables.FileTable([["title", column], ["Emma", Decimal(price)]], "Sheet")]))

    assert [read_price("price", price).rows[0].price_cents for price in ("13.6395", "13.645")] == [1364, 1365]
    assert read_price("price_cents", "12.5").problems
