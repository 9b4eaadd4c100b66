"""Tests the cells that identify and describe a book.

An invalid optional field is an error if the user typed it, but only produces a note if it came from an imported file.
"""

from decimal import Decimal

import pytest

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import BrokenCell, Cell, FileTable, FileTables
from bookstore.shop.book_lists.rows import BookRow, BookRows, read_fields, read_rows
from bookstore.shop.errors import InvalidInputError
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import read, values
from utils.catalogue.attributes import DETAIL_FIELDS
from utils.catalogue.details import BookDetails, encode

BROKEN = BrokenCell("#REF!", "is an error")


def sheet(**cells: Cell) -> BookRows:
    cells = {"Title": "Kelp", "Price": Decimal(9)} | cells
    return read_rows(FileTables([FileTable([list(cells), list(cells.values())], "Sheet")]))


@pytest.mark.parametrize(
    ("cell", "text"),
    [
        ("<p>A <b>harbour</b> story.<br/>Salt &amp; debt.</p>", "A harbour story.\nSalt & debt."),
        ("<ul><li>One</li><li>Two&nbsp;&lt;3</li></ul>", "One\n\nTwo <3"),
        ("<p>One\nline.</p>\n<p>Two.</p>", "One line.\n\nTwo."),
        ("<b>One.</b>\r\n\r\nTwo.", "One.\n\nTwo."),
        ("One. \r\n\r\n \r\n- a\r\n'- b\n", "One.\n\n- a\n'- b"),
        ('<style>p {color: red}</style><script>x()</script><!-- y --><a href="/">Link</a>', "Link"),
        ("&lt;p&gt;Escaped twice.&lt;/p&gt;", "Escaped twice."),
        ("It&#8217;s plain.", "It’s plain."),
        ("If a<b and c>d, use vector<int> for R&D, cut&copy.", "If a<b and c>d, use vector<int> for R&D, cut&copy."),
    ],
)
def test_html_in_a_description_becomes_text(cell: str, text: str) -> None:
    assert values(sheet(Description=cell), "description") == [(text,)]


def test_entities_are_decoded_before_subjects_are_split_and_merged() -> None:
    found = sheet(Title="<i>Salt</i> &amp; Debt", Categories="Fiction > Ships &amp; Harbours", Subjects="Sea; Fiction")
    assert values(found, "title", "subjects") == [("Salt & Debt", ("Fiction", "Ships & Harbours", "Sea"))]


@pytest.mark.parametrize(
    "cells",
    [
        {"ISBN": Decimal("99990016.0")}, {"ISBN": "99990016"}, {"ISBN": "[0099990016]"}, {"GTIN": "09780099990017"},
        {"ISBN": "9.780099990017E+12"}, {"ISBN": "0099990016", "ISBN13": "9.7801E+12"},
        {"Barcode": "0012345000010", "ISBN": "0-09-999001-6"},
    ],
)  # fmt: skip
def test_an_isbn_is_restored_if_all_its_digits_are_known(cells: dict[str, Cell]) -> None:
    assert values(sheet(**cells), "isbn") == [("9780099990017",)]


@pytest.mark.parametrize(
    ("heading", "cell", "name", "value", "note"),
    [
        ("Year", "n.d.", "year", None, "is not a clear year"),
        ("Year", "03/05/99", "year", None, "is not a clear year"),
        ("Subjects", ";".join("abcdefghijkl"), "subjects", tuple("abcdefgh"), "names more than 8 subjects"),
        ("Subjects", f"sea; {'x' * 61}", "subjects", ("sea",), "more than 60 characters"),
        ("Description", "x" * 5_001, "description", "x" * 4_999 + "…", "more than 5,000 characters"),
        ("Author", "x" * 201, "author", "x" * 199 + "…", "more than 200 characters"),
        ("Publisher", "Gull\x07Press", "publisher", "", "has control characters"),
        ("Barcode", "883412345678", "isbn", "", "is not an ISBN"),
        ("Author", BROKEN, "author", "", "“#REF!” is an error"),
        ("Shelf", BROKEN, "location", "", "“#REF!” is an error"),
        ("Margin", BROKEN, "title", "Kelp", "These columns are not used: Margin."),
    ],
    ids=lambda value: str(value)[:12],
)
def test_a_flaw_in_an_optional_field_is_a_note(heading: str, cell: Cell, name: str, value: object, note: str) -> None:
    found = sheet(**{heading: cell})
    assert values(found, name) == [(value,)]
    assert [note in each for each in found.notes] == [True]


@pytest.mark.parametrize("heading", ["Title", "Price", "Currency", "Copies", "ISBN", "Barcode", "SKU", "Status"])
def test_a_broken_cell_in_an_essential_field_is_rejected(heading: str) -> None:
    broken = BrokenCell("#N/A", "is an error")
    assert list(map(str, sheet(**{heading: broken}).problems)) == [f"row 2, {heading}: “#N/A” is an error"]


def test_notes_of_one_kind_are_counted() -> None:
    notes = read("Title,Year", *(f"Book {number},n.d." for number in range(1_200))).notes
    assert notes == [Containing("Row 2, Year", "“n.d.”", "left out", "1,199 more rows (3, 4, 5, 6, 7, …)")]


def test_typed_fields_are_taken_literally_and_any_flaw_is_an_error() -> None:
    typed = {"description": "<b> &amp;", "sku": "k1", "location": "A 3", "received": 5, "status": "sold", "id": "emma"}
    assert read_fields(typed) == BookRow(
        1, description="<b> &amp;", sku="k1", location="A 3", copies_added=5, for_sale=False, book_id="emma"
    )
    with pytest.raises(InvalidInputError, match=r"year: “n\.d\.” is not a clear year"):
        read_fields({"year": "n.d."})
    with pytest.raises(InvalidInputError, match=r"format: .* has more than 60 characters"):
        read_fields({"format": "x" * 61})


def test_the_longest_details_fit_in_one_database_value() -> None:
    longest = {name: '"' * length for name, length in texts.LENGTHS_MAX.items() if name in (*DETAIL_FIELDS, "title")}
    subjects = ('"' * texts.SUBJECT_LENGTH_MAX,) * texts.SUBJECTS_MAX
    details = BookDetails(**longest, subjects=subjects, year=-2100, isbn="9" * 13, cover="f" * 64, counted=10_000)
    assert len(encode(details)) < 16_384


@pytest.mark.parametrize(
    ("cell", "author"),
    [
        ("Gull & Tern Society", "Gull & Tern Society"),
        ("Ida & Tom Falk; Ann Vale", "Ida & Tom Falk, Ann Vale"),
        ("Falk, Ida & Tom", "Falk, Ida & Tom"),
        ("Falk, Ida & Vale, Ann", "Ida Falk, Ann Vale"),
    ],
)
def test_an_ampersand_separates_only_inverted_names(cell: str, author: str) -> None:
    assert values(read("Title|Author", f"Kelp|{cell}"), "author") == [(author,)]


def test_a_person_with_one_name_does_not_become_the_given_name_of_another() -> None:
    assert values(read("Title|Author", "Kelp|Ann Vale; so-bin"), "author") == [("Ann Vale; so-bin",)]
