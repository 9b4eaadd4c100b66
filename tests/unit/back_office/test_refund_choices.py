"""Which book a refund is for, and whether it returns to stock. An ISBN needs the back office's catalogue."""

import pytest

from bookstore.shop.books import catalogue
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.sales import refunds
from tests.support.back_office.local_office import LocalOffice
from utils.domain.order import PricedItem

ITEMS = (
    PricedItem("orwell", 1, 1, "1984 (Paperback, Used - Good)"),
    PricedItem("notes", 1, 1, "Notes on 1984", sku="3"),
    PricedItem("bradbury", 1, 1, "Fahrenheit 451", sku="LINE-1"),
    PricedItem("heller", 1, 1, "Catch-22", sku="10042"),
)


@pytest.mark.parametrize(
    ("book", "key"),
    [
        ("1984", "orwell"),
        ("451", "bradbury"),
        ("10042", "heller"),
        ("2", "notes"),
        ("line 1", "orwell"),
        ("line3", "bradbury"),
    ],
)
def test_a_number_can_be_a_title_an_sku_or_a_line(book: str, key: str) -> None:
    assert refunds.find_item(ITEMS, book).book_key == key


@pytest.mark.parametrize(("book", "problem"), [("3", "several books"), ("22", "no book"), ("line 451", "no book")])
def test_an_unclear_number_is_refused_with_the_way_out(book: str, problem: str) -> None:
    with pytest.raises(InvalidInputError, match=f'{problem}.*line 4: Catch-22. Name a line like this: "line 1"'):
        refunds.find_item(ITEMS, book)


def test_a_book_is_refunded_by_its_isbn(office: LocalOffice) -> None:
    book = catalogue.add_book(office.shop, "Fiasco", isbn="9780441172719", price="5", copies="1")
    number = office.queue.paid_order(items=(*ITEMS, PricedItem(book.key, 1, 500)))
    order_id = office.queue.record(number).order_id
    refunds.refund_part(office.shop, order_id, operator="ada", reason="Torn.", copies=[("0-441-17271-7", 1)])
    assert [refund.copies for refund in office.queue.bill(number).refunds] == [{book.key: 1}]


def test_an_unpaid_order_is_not_restocked_against_the_owners_wish(office: LocalOffice) -> None:
    number, cause = office.queue.order(), "always returns its copies to stock. Nothing was changed."
    assert cause in office.queue.run("refund", number, "--reason", "Damaged.", "--no-restock")[1]
    version = office.get(f"/office/orders/{number}").value("version")
    assert cause in office.post(f"/office/orders/{number}/refund", version=version, extent="whole", reason="Torn.").text
    assert office.queue.bill(number).state is BillState.DUE
