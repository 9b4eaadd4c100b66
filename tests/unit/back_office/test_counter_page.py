"""Tests the scans of the Counter page: receiving, writing off, choosing among copies, and undoing."""

import html
import re

import pytest

from bookstore.shop.books import catalogue
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import copies, scan
from tests.support.back_office.stocking import HOBBIT, add, after
from tests.support.bookstore.local_database import lose_response
from tests.support.wording import Containing


def test_a_scan_writes_off_or_receives_and_leaves_the_form_ready_for_the_next(office: LocalOffice) -> None:
    add(office.shop, isbn=HOBBIT)
    assert scan(office, mode="write-off").text == Containing("Wrote off 1", "“Kelp”", "4 in stock")
    page = scan(office, mode="receive", copies="10")
    assert page.text == Containing("Received 10", "“Kelp”", "14 in stock")
    assert [page.value(name) for name in ("mode", "copies", "code")] == ["receive", "1", ""]


def test_a_scan_and_its_undo_each_count_once(office: LocalOffice) -> None:
    add(office.shop, isbn=HOBBIT)
    office.database.faults = [lose_response]
    failed = scan(office, mode="write-off")
    assert (failed.status, failed.value("code")) == (503, HOBBIT)
    office.submit(failed, "Enter")
    page = office.submit(failed, "Enter")
    assert copies(office) == 4
    other_tab = office.get("/office/counter", mode="write-off")
    office.database.faults = [lose_response]
    assert office.submit(page, "Undo Kelp").status == 503
    assert "Undid the loss of 1 copy of “Kelp”" in office.submit(other_tab, "Undo Kelp").text
    assert "already undone" in office.submit(page, "Undo Kelp").text
    assert copies(office) == 5


@pytest.mark.usefixtures("executors")
def test_copies_that_share_an_isbn_are_offered_until_only_one_is_left(office: LocalOffice) -> None:
    add(office.shop, isbn=HOBBIT)
    add(office.shop, isbn=HOBBIT, condition="Good", price="4", copies="1")
    page = scan(office)
    assert "Which copy?" in page.text
    assert "Sold 1 copy for €4.00" in office.submit(office.submit(page, "Add 1 of Kelp, Good"), "Cash").text
    assert "Total €12.50" in scan(office).text
    assert "Add as a separate item" in scan(office, mode="receive").text


def test_a_title_or_a_removed_book_is_never_sold_without_a_choice(office: LocalOffice) -> None:
    add(office.shop, isbn=HOBBIT)
    assert "Books that match “kel”" in scan(office, "kel").text
    catalogue.remove_book(office.shop, "Kelp")
    assert "Kelp Removed" in scan(office).text
    assert "The basket is empty" in office.get("/office/counter").text


def test_an_unknown_isbn_leads_to_adding_the_book_and_back(office: LocalOffice) -> None:
    link = re.search(r'href="([^"]+)">Add this book', scan(office, "0261102214", mode="receive", copies="3").html)
    assert link
    page = office.submit(office.get(html.unescape(link[1])), "Add book", title="Kelp", price="5")
    assert (page.path, page.value("mode"), copies(office)) == ("/office/counter/", "receive", 3)
    assert catalogue.get_book(office.shop, HOBBIT).title == "Kelp"


@pytest.mark.parametrize("website", ["reserves first", "buys first", "comes second"])
def test_a_write_off_and_the_website_never_both_take_the_last_copy(office: LocalOffice, website: str) -> None:
    add(office.shop, isbn=HOBBIT, copies="1")
    database = office.database
    if website == "comes second":
        assert "Wrote off 1 copy" in scan(office, mode="write-off").text
        assert database.reserve("Kelp") is None
        return
    # The order arrives after the counter has seen the copy in stock, and before the counter takes it.
    database.faults = [after(lambda: (database.reserve if website == "reserves first" else database.sell)("Kelp"))]
    page = scan(office, mode="write-off")
    assert (page.status, office.activity()) == (409, [])
    assert "“Kelp” has too few copies" in page.text
    assert copies(office) == (1 if website == "reserves first" else 0)


def test_a_chosen_copy_is_written_off_once_after_a_lost_response(office: LocalOffice) -> None:
    add(office.shop, isbn=HOBBIT)
    add(office.shop, isbn=HOBBIT, condition="Good")
    question = scan(office, mode="write-off")
    office.database.faults = [lose_response]
    page = office.submit(office.submit(question, "Write off 1 of Kelp, Good"), "Try again")
    assert page.text == Containing("Wrote off 1", "“Kelp”", "4 in stock")


def test_a_book_that_is_added_during_a_sale_is_offered_for_that_sale(office: LocalOffice) -> None:
    link = re.search(r'href="([^"]+)">Add this book', scan(office, copies="2").html)
    assert link
    page = office.submit(office.get(html.unescape(link[1])), "Add book", title="Kelp", price="5", copies="3")
    assert "Confirm the scan No book has been chosen yet." in page.text
    assert "Total €10.00" in office.submit(page, "Add 2 of Kelp,").text


def test_each_button_of_a_list_acts_once(office: LocalOffice) -> None:
    add(office.shop, isbn=HOBBIT)
    add(office.shop, isbn=HOBBIT, condition="Good")
    page = scan(office, mode="write-off")
    for buttons, left in (
        (("Write off 1 of Kelp,", "Write off 1 of Kelp, Good"), 4),
        (("Undo Kelp", "Undo Kelp (Good)"), 5),
    ):
        *_, page = [office.submit(page, button) for button in buttons * 2]
        assert [book.copies for book in catalogue.list_books(office.shop)] == [left, left]
