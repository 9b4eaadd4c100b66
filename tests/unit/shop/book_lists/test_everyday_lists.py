"""Tests typical lists from booksellers and suppliers. The importer either reads a list as intended or asks the user."""

import re
from pathlib import Path

import pytest

from bookstore.shop.book_lists.rows import read_rows
from bookstore.shop.book_lists.tables import read_tables
from bookstore.shop.errors import InvalidInputError
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import read, values


@pytest.mark.parametrize(
    ("headings", "cells"),
    [
        ("Cost Price;Sell Price;Qty", "6;12.50;3"), ("Retail;SOH", "12.50;3"),
        ("EK;VK;Bestand", "6;12,50;3"), ("RRP;Our price;Qty", "15;12.50;3"),
        ("Price (inc. tax);Copies (in shop)", "12.50;3"), ("Price;Qty", "12.50;3 pcs"),
        ("Price;Qty;Units", "12.50;3;pcs"), ("Price;System qty;Counted qty", "12.50;9;3"),
        ("Price;Discount;Price band;Qty;Safety stock;Stock notes", "12.50;0.00%;B;3;1;top shelf"),
        ("Price;Currency;Qty", "12.50;EUR (€);3"), ("Price;Stock;Invoice no", "12.50;3;17"),
        ("Price;Qty;Last order date", "12.50;3;2024-05-01"),
    ],
)  # fmt: skip
def test_the_price_and_the_stock_are_found_among_other_columns(headings: str, cells: str) -> None:
    assert values(read(f"Title;{headings}", f"Kelp;{cells}"), "price_cents", "copies") == [(1250, 3)]


@pytest.mark.parametrize(
    ("heading", "cell", "for_sale"),
    [
        ("Notes", "SOLD", False), ("Notes", "Incomplete", None),
        ("Online", "see website", None), ("Location", "SOLD", False), ("On hold", "Y", False),
        ("Sold to", "J. Smith", False), ("Live", "FALSE", False),
        ("State", "draft", False), ("is_deleted", "1", False), ("Online", "no", False), ("Status", "Ended", False),
    ],
)  # fmt: skip
def test_a_book_is_withdrawn_outside_a_status_column(heading: str, cell: str, for_sale: bool | None) -> None:
    assert values(read(f"Title;Price;{heading}", f"Kelp;9;{cell}"), "for_sale") == [(for_sale,)]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("Lieferschein-Nr.;Titel;Menge\n17;Kelp;5", "has a column “Lieferschein-Nr.”, so “Menge” may not be the stock"),
        ("Order date,Title,Quantity\n2024-05-01,Kelp,1", "has a column “Order date”"),
        ("Returns note\nTitle,Qty\nKelp,2", 'copies="" to import no quantities'),
        ("Invoice 17\nTitle,Received,Price\nKelp,5,7.50", "“Price” may not be your selling price"),
        ("Title,Delivered,Unit price\nKelp,5,7.50", "“Unit price” may be the price that you paid"),
        ("Title,Qty Ordered,Qty Shipped\nKelp,6,5", 'received="Qty Shipped" to add'),
        ("Title,Price,Special offer\nKelp,15,12", "“Special offer” may change the price"),
        ("Title,Price,% off\nKelp,15,20", "“% off” may change the price"),
        ("Title,Price,VAT included\nKelp,15,no", "“VAT included” may change the price"),
        ("Title,Qty,Reserved\nKelp,3,1", "“Reserved” may change the copies"),
        ("Title,On hand,Physical count\nKelp,3,5", "both look like the copies"),
        ("Title,New title,Price\nKlep,Kelp,9", "both look like the title"),
        ("All prices in RON\nTitle,Price\nKelp,9", "headed “All prices in RON”"),
    ],
)
def test_a_list_that_may_mean_something_else_causes_a_question(text: str, message: str) -> None:
    with pytest.raises(InvalidInputError, match=re.escape(message)):
        read(text)


def test_the_name_of_a_file_can_mark_a_delivery(tmp_path: Path) -> None:
    file = tmp_path / "delivery-2024-05.csv"
    file.write_text("Title,Qty,RRP\nKelp,5,12.50")
    with pytest.raises(
        InvalidInputError, match=re.escape("called “delivery-2024-05.csv”, so “Qty” may not be the stock")
    ):
        read_rows(read_tables(file))
    found = read_rows(read_tables(file), columns={"received": "Qty"})
    assert values(found, "copies_added", "price_cents") == [(5, 1250)]


def test_a_location_in_the_shops_own_export_is_not_a_status() -> None:
    assert values(read("Book id,Location", "own-1f,Reserved"), "for_sale") == [(None,)]


def test_the_name_of_a_shop_is_not_a_currency() -> None:
    assert values(read("RON'S BOOKS in Paris FR", "Title,Price", "Kelp,9"), "price_cents") == [(900,)]


@pytest.mark.parametrize("heading", ["", "Unit"])
def test_a_currency_beside_the_price_needs_no_header(heading: str) -> None:
    (problem,) = read(f"Title,Price,{heading},Qty", "Kelp,9,USD,3").problems
    assert "“USD” is not the shop's currency" in problem.message


def test_repeated_rows_of_a_delivery_add_up() -> None:
    found = read("SKU,Supplied", "k1,2", "k2,1", "k1,3")
    assert values(found, "sku", "copies_added") == [("k1", 5), ("k2", 1)]
    assert "added to the same book in row 2" in found.notes[0]


def test_a_second_hand_list_is_read_as_its_writer_meant() -> None:
    found = read(
        "Book No.,Title,Author first name,Author surname,ISBN,Cond.,Publish Year",
        "101,Kelp,Mara,Quill,978-1-9999001-1-3 (pbk.),Fair,2019",
        "102,Eden,,Homer,pre-ISBN,Good,1923",
    )
    assert values(found, "sku", "author", "isbn", "condition", "year") == [
        ("101", "Mara Quill", "9781999900113", "Fair", 2019),
        ("102", "Homer", "", "Good", 1923),
    ]


def test_a_number_in_a_series_is_not_an_sku() -> None:
    assert values(read("Title,Series,Book #,Price", "Kelp,Tides,1,9"), "sku") == [("",)]


def test_shopifys_inventory_export_gives_the_new_count_or_else_the_available_copies() -> None:
    found = read(
        "Handle,Title,Option1 Value,SKU,Available (not editable),On hand (current),On hand (new)",
        "kelp,Kelp,Default Title,k1,4,5,",
        "eden,Eden,Default Title,e1,4,4,7",
    )
    assert values(found, "copies") == [(4,), (7,)]


def test_a_librarything_wishlist_is_not_for_sale() -> None:
    found = read("Title;Primary Author;ISBN;Collections", "Kelp;;;Your library", "Eden;;;To read, Wishlist")
    assert values(found, "for_sale") == [(None,), (False,)]


def test_empty_rows_with_an_unticked_checkbox_are_skipped() -> None:
    found = read("Title,Price,Checked", "Kelp,9,FALSE", ",,FALSE", "No,,FALSE", ",9,FALSE")
    assert ([row.title for row in found.rows], [each.row for each in found.problems]) == (["Kelp", "No"], [5])


def test_a_list_with_a_row_for_each_copy_is_added_up() -> None:
    found = read("Title,Price,Bought", "Kelp,5,2026-01-03", "Kelp,5,2026-02-11", defaults={"copies": "1"})
    assert values(found, "copies") == [(2,)]


@pytest.mark.parametrize("cells", ["La citt\ufffd,Riva", "Sale,Niccol\ufffd Riva"])
def test_a_name_with_a_replacement_character_is_refused(cells: str) -> None:
    found = read("Title,Author", cells)
    assert (found.rows, ["damaged character" in each.message for each in found.problems]) == ([], [True])


def test_an_attribute_without_a_field_is_reported() -> None:
    found = read("Type,Name,Published,Regular price,Attribute 1 name,Attribute 1 value(s)", "simple,Kelp,1,9,Wear,Used")
    assert Containing("Row 2", "“Wear”", "“Used”", "not imported") in found.notes


@pytest.mark.parametrize("heading", ["ISBN", "Barcode"])
@pytest.mark.parametrize("zeros", ["0", "0.0", "0-00-000000-0", "0000000000000"])
def test_zeros_mean_that_a_book_has_no_isbn(heading: str, zeros: str) -> None:
    found = read(f"Title,{heading},Price,Copies", f"Old One,{zeros},4,1", f"Older One,{zeros},5,1")
    assert values(found, "title", "isbn") == [("Old One", ""), ("Older One", "")]


def test_a_status_in_place_of_the_condition_takes_the_book_off_sale() -> None:
    found = read(
        "Title,Price,Copies,Condition",
        "Hazel,5,1,sold",
        "Rowan,6,1,Good",
        "Ash,7,1,Sold as seen",
        columns={"condition": "Condition"},
    )
    assert values(found, "title", "for_sale") == [("Hazel", False), ("Rowan", None), ("Ash", None)]
    assert found.notes[-1] == Containing("“Sold as seen”", "not for sale")
