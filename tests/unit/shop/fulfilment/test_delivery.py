"""Correcting an order's address, and erasing a customer, through the shop library."""

from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import InvalidInputError, RefusedError, UnavailableError
from bookstore.shop.fulfilment import delivery
from bookstore.shop.fulfilment.packing import mark_shipped
from bookstore.shop.fulfilment.privacy import erase_customer, erase_order
from bookstore.shop.sales.orders import get_order
from tests.support.bookstore.local_queue import ADA, KEY, LocalQueue
from utils.domain.delivery import Delivery, DeliveryOption
from utils.domain.order import Address
from utils.settings.schema import ShopSettings, Tax

SETTINGS = ShopSettings(
    tax=Tax("0", {"DE": "7", "PR": "10"}),
    delivery=(DeliveryOption("Standard", ("US", "CA", "DE"), 290), DeliveryOption("Standard", ("AU",), 900)),
)
MOVED = replace(ADA.address, street="2 Elm St")


class Order:
    """A paid order, as it was when the owner opened its page."""

    def __init__(self, shop: Shop, queue: LocalQueue) -> None:
        self.shop, self.queue = shop, queue
        self.place(ADA)

    def place(self, details: Delivery) -> None:
        record = self.queue.record(self.queue.paid_order(delivery=details))
        self.id, self.seen = record.order_id, record.delivery

    def correct(self, address: Address, recipient: str = "") -> None:
        delivery.correct_address(self.shop, self.id, recipient, address, before=self.seen, operator="olga")

    @property
    def delivery(self) -> Delivery | None:
        return CustomerData(KEY).delivery(get_order(self.shop, self.id))


@pytest.fixture
def order(tmp_path: Path) -> Iterator[Order]:
    queue = LocalQueue(tmp_path)
    with (
        mock.patch("bookstore.connection.ClusterChannel", return_value=queue),
        mock.patch.object(delivery, "read_settings", return_value=SETTINGS),
        Shop(queue_nodes=["127.0.0.1:1"], customers=CustomerData(KEY)) as shop,
    ):
        yield Order(shop, queue)


def test_a_correction_changes_only_where_the_parcel_goes(order: Order) -> None:
    order.correct(replace(MOVED, zip=" ７８７０１ "), " Bob ")
    assert order.delivery == replace(ADA, recipient="Bob", address=MOVED, billing_address=ADA.address)


def test_a_correction_can_be_repeated_but_a_stale_one_is_refused(order: Order) -> None:
    order.queue.lose = "CorrectAddress"
    with pytest.raises(UnavailableError):
        order.correct(MOVED)
    order.correct(MOVED)
    with pytest.raises(RefusedError, match="was changed in the meantime"):
        order.correct(replace(MOVED, street="3 Oak St"))
    assert order.delivery.address == MOVED


@pytest.mark.parametrize(
    ("typed", "argument", "message"),
    [
        ({"street": " "}, "street", "The shipping address has no street."),
        ({"city": "x" * 501}, "city", "The city should have at most 500 characters."),
        ({"zip": "\0"}, "zip", "The postal code should be one line"),
        ({"zip": "ABC"}, "zip", "Enter a valid postal code for United States"),
        ({"zip": "I-00184"}, "zip", "belongs to Italy"),
        ({"zip": "00901"}, "zip", "belongs to Puerto Rico"),
        ({"country": "France", "zip": "75001"}, "country", "The shop does not offer Standard delivery to this"),
        ({"country": "Australia", "zip": "2000"}, "country", "The delivery price is different for this country."),
        ({"country": "Germany", "zip": "10115"}, "country", "The tax is different for this country."),
        ({"country": "Atlantis"}, "country", "This country is not known."),
    ],
)
def test_an_address_that_cannot_be_used_names_its_field(
    order: Order, typed: dict[str, str], argument: str, message: str
) -> None:
    with pytest.raises(InvalidInputError, match=message) as raised:
        order.correct(replace(MOVED, **typed))
    assert (raised.value.argument, order.delivery) == (argument, ADA)


def test_a_parcel_can_go_to_another_country_that_costs_the_same(order: Order) -> None:
    toronto = Address("1 King St", "Toronto", "ON", "M5H 1A1", "Canada")
    order.correct(toronto)
    assert order.delivery.address == toronto


def test_an_order_that_was_accepted_for_a_territory_can_stay_there(order: Order) -> None:
    order.place(replace(ADA, address=replace(ADA.address, zip="00901")))
    order.correct(replace(MOVED, zip="00902"))
    assert order.delivery.address.zip == "00902"


def test_an_order_that_needs_no_address_says_why(order: Order) -> None:
    with pytest.raises(RefusedError, match="Ship or refund it"):
        erase_order(order.shop, order.id)
    mark_shipped(order.shop, order.id, operator="olga")
    with pytest.raises(RefusedError, match="it is already shipped"):
        order.correct(MOVED)
    erase_order(order.shop, order.id)
    with pytest.raises(RefusedError, match="its customer's data was erased"):
        order.correct(MOVED)
    order.place(replace(ADA, collect=True))
    with pytest.raises(RefusedError, match="the customer collects it in the shop"):
        order.correct(MOVED)


@pytest.mark.parametrize("contact", ["", " ", "bob@example.com"])
def test_erasing_a_blank_or_unknown_contact_erases_nobody(order: Order, contact: str) -> None:
    mark_shipped(order.shop, order.id, operator="olga")
    assert (erase_customer(order.shop, contact), order.delivery) == ([], ADA)
