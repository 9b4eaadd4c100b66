"""Tests the Books pages as the owner uses them."""

import io
from typing import Any

import pytest

from bookstore.back_office.pages import books
from bookstore.shop.books import catalogue
from tests.support.back_office.book_pages import kelp, png, store_covers, stored
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.stocking import HOBBIT
from tests.support.bookstore.local_database import import_text, lose_response
from tests.support.wording import Containing

MARKUP = '"><script>alert(1)</script>'


def test_a_sold_used_copy_is_not_shown_as_a_title_that_is_sold_out(office: LocalOffice) -> None:
    rows = ("Momo,Ende,,,5,3", "Momo,Ende,Used - Good,,4,0", "Momo,Ende,,Hardback,9,0", "Eden,Lem,Used - Fair,,2,0")
    for title, author, condition, book_format, price, copies in (row.split(",") for row in rows):
        fields: Any = {"author": author, "condition": condition, "format": book_format, "sku": price}
        catalogue.add_book(office.shop, title, price=price, copies=copies, **fields)
    others = "This title has 3 other copies in stock."
    assert f"Momo Ende · Used - Good · SKU 4 {others} €4.00 Sold " in office.get("/office/books", q="4").text
    assert "Sold out" not in office.get("/office/books", q="4").text
    low = office.get("/office/books", show="low").text
    assert f"Momo Ende · Hardback · SKU 9 {others} €9.00 Sold out 1 book" in low


def test_the_list_is_searched_filtered_and_paged(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "Add your first books" in office.get("/office/books").text
    monkeypatch.setattr(books, "PAGE_BOOKS", 2)
    import_text(office.shop, "Title,Author,Price,Copies\nEden,Lem,5,9\nFiasco,Lem,6,9\nSolaris,Lem,7,0\nDune,,8,9")
    page = office.get("/office/books", q="lem", page=2)
    assert "Solaris Lem €7.00 Sold out 3 to 3 of 3 books Previous" in page.text
    assert "Sold out 1 book" in office.get("/office/books", show="low").text
    assert office.get("/office/books/export.csv").html.count("Lem") == 3


def test_an_invalid_book_keeps_what_was_typed_and_markup_stays_text(office: LocalOffice) -> None:
    texts = dict.fromkeys(("title", "author", "sku", "format", "condition", "publisher", "location"), MARKUP)
    form = office.get("/office/books/new")
    page = office.submit(form, "Add book", **texts, price="cheap", isbn="9780261102218", description="One.\r\n\r\nTwo.")
    assert (page.status, page.value("title"), page.value("price")) == (422, MARKUP, "cheap")
    assert 'id="price-error"' in page.html
    assert 'id="isbn-error"' in page.html
    page = office.submit(page, "Add book", price="12,50", isbn=HOBBIT)
    assert (page.value("price"), page.value("description")) == ("12.50", "One.\n\nTwo.")
    assert office.activity() == [f"Added “{MARKUP}”, with 1 in stock."]
    for shown in (page, office.get("/office/books"), office.get("/office/counter", code="script")):
        assert MARKUP in shown.text
        assert "<script>alert" not in shown.html


def test_a_stale_form_keeps_a_sale_and_a_change_to_another_field(office: LocalOffice) -> None:
    page = kelp(office)
    office.database.sell("Kelp")
    catalogue.edit_book(office.shop, "Kelp", price="9")
    page = office.submit(page, "Save", author="Ada", copies="8")
    assert page.text == Containing("Saved “Kelp”", "Author", "+3", "7 in stock")
    assert [page.value(name) for name in ("author", "price", "copies")] == ["Ada", "9.00", "7"]


def test_a_newer_value_of_the_same_field_is_replaced_only_on_purpose(office: LocalOffice) -> None:
    page = kelp(office)
    catalogue.edit_book(office.shop, "Kelp", price="9", author="Ada")
    page = office.submit(page, "Save", price="11", copies="6")
    assert "Price was changed to “9.00” while you were editing" in page.text
    assert (page.status, stored(office)["price"], stored(office)["copies"]) == (409, "9.00", "5")
    office.submit(page, "Save")
    assert [stored(office)[name] for name in ("price", "copies", "author")] == ["11.00", "6", "Ada"]


def test_saving_again_after_a_lost_response_changes_the_stock_once(office: LocalOffice) -> None:
    page = kelp(office)
    office.database.faults = [lose_response]
    page = office.submit(page, "Save", copies="8")
    assert page.status == 503
    assert office.submit(page, "Save").value("copies") == "8"


def test_a_refused_stock_change_says_which_fields_were_saved(office: LocalOffice) -> None:
    page = kelp(office)
    catalogue.change_stock(office.shop, "Kelp", 2)
    page = office.submit(page, "Save", author="Ada", copies="1")
    assert page.text == Containing("Saved “Kelp”", "Author", "changed to 7")
    assert (page.value("copies"), office.activity()) == ("1", ["Saved “Kelp”: Author."])


def test_the_page_says_whether_a_book_counts_as_a_childrens_book(office: LocalOffice) -> None:
    page = kelp(office)
    assert "This does not count as a children's book." in page.text
    assert "This counts as a children's book" in office.submit(page, "Save", subjects="Sea; Ages 5-8").text


def test_a_book_is_removed_and_put_back(office: LocalOffice) -> None:
    page = office.submit(kelp(office), "Remove from sale")
    assert catalogue.list_books(office.shop) == []
    assert "Kelp" in office.get("/office/books", show="removed").text
    assert "Kelp On sale" in office.submit(page, "Put back on sale").text


def test_a_cover_is_uploaded_shown_and_removed(office: LocalOffice) -> None:
    images, stale = store_covers(office), kelp(office)
    page = office.submit(office.get(stale.path), "Upload cover", image=(io.BytesIO(b"<svg/>"), "a.svg"))
    assert "is not a JPEG, PNG" in page.text
    page = office.submit(page, "Upload cover", image=png())
    (digest,) = images
    assert office.get(f"/office/books/covers/{digest}.webp").response.data == images[digest]
    assert "The cover has changed" in office.submit(stale, "Upload cover", image=(io.BytesIO(b"x"), "b.png")).text
    assert digest not in office.submit(page, "Remove cover").html


@pytest.mark.parametrize("copies", ["12", "3"])
def test_two_tabs_do_not_both_change_the_stock(office: LocalOffice, copies: str) -> None:
    stale = kelp(office)
    office.submit(office.get(stale.path), "Save", copies=copies, price="9")
    page = office.submit(stale, "Save", copies=copies)
    assert (page.status, stored(office)["copies"]) == (409, copies)
    assert f"was changed to {copies} while you were editing" in page.text
    assert office.submit(page, "Save", copies="7").value("copies") == "7"


def test_a_delivery_since_the_form_was_opened_is_not_counted_twice(office: LocalOffice) -> None:
    page = kelp(office)
    catalogue.change_stock(office.shop, "Kelp", 7)
    assert (office.submit(page, "Save", copies="12").status, stored(office)["copies"]) == (409, "12")


def test_after_too_few_copies_the_typed_number_is_the_new_stock(office: LocalOffice) -> None:
    page = kelp(office)
    catalogue.change_stock(office.shop, "Kelp", -2)
    page = office.submit(page, "Save", copies="0")
    assert page.text == Containing("stock", "changed to 3")
    assert office.submit(page, "Save", copies="3").value("copies") == "3"


@pytest.mark.parametrize("corrected", ["9", "5"])
def test_a_number_can_be_corrected_after_a_lost_response(office: LocalOffice, corrected: str) -> None:
    page = kelp(office)
    office.database.faults = [lose_response]
    page = office.submit(office.submit(page, "Save", copies="8"), "Save", copies=corrected)
    assert (page.status, stored(office)["copies"]) == (200, corrected)
