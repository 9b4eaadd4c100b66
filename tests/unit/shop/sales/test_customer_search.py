"""Finding orders by a customer's name, postcode or phone number, and what `erase` accepts."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from bookstore.shop.customer_matching import mentions
from bookstore.shop.rules.phones import has_phone
from tests.support.bookstore.local_queue import ADA, LocalQueue
from tests.support.wording import Containing
from tests.unit.shop.order_output import listed
from utils.domain.delivery import Delivery
from utils.domain.order import Customer

GIFT = replace(
    ADA,
    customer=Customer("Zoë van der Berg-O'Neill", "zoe@example.com"),
    recipient="山田太郎",
    address=replace(ADA.address, zip="OX1 4AH"),
    billing_address=replace(ADA.address, zip="78701-1234"),
)


def with_phone(number: str, country: str) -> Delivery:
    return replace(ADA, customer=Customer("Ada", number), address=replace(ADA.address, country=country))


def shipped(queue: LocalQueue, delivery: Delivery) -> str:
    queue.output("ship", number := queue.paid_order(delivery=delivery))
    return number


@pytest.fixture
def queue(tmp_path: Path) -> LocalQueue:
    return LocalQueue(tmp_path)


@pytest.mark.parametrize(
    "text",
    ["BERG, zoe", "vanderberg", "oneill", "O’Neill Zo", "太郎", "ox14ah", "OX1 4AH", "OX1", "78701", "787011234"],
)
def test_names_and_postcodes_are_found_as_people_type_them(text: str) -> None:
    assert mentions(GIFT, text)


@pytest.mark.parametrize("text", ["Zoe Smith", "erg", "Zoe 太郎", "OX1 4AB", "OX", "1234", "%", ""])
def test_other_names_and_postcodes_are_not_found(text: str) -> None:
    assert not mentions(GIFT, text)


@pytest.mark.parametrize(
    ("stored", "country", "typed", "is_same"),
    [
        ("+44 20 7946 0000", "US", "020 7946 0000", True),
        ("+44 (0)20 7946 0000", "GB", "0044 20 7946 0000", True),
        ("020 7946 0000", "United Kingdom", "+442079460000", True),
        ("020 7946 0000", "US", "+44 20 7946 0000", True),
        ("(608) 271-1234", "US", "+1 608 271 1234", True),
        ("+39 02 1234 5678", "IT", "02 12345678", True),
        ("020 7946 0000", "GB", "+49 20 7946 0000", False),
        ("+44 20 7946 0000", "GB", "7946 0000", False),
        ("+44 20 7946 0000", "GB", "0161 946 0000", False),
        ("+44 20 7946 0000 x11", "GB", "020 7946 0000", False),
        ("02079460000@example.com", "GB", "020 7946 0000", False),
    ],
)
def test_a_phone_number_matches_in_national_and_international_form(
    stored: str, country: str, typed: str, is_same: bool
) -> None:
    assert has_phone(with_phone(stored, country), typed) is is_same


def test_the_list_finds_a_name_but_erase_does_not(queue: LocalQueue) -> None:
    number, _ = shipped(queue, GIFT), queue.order()
    for text in (GIFT.customer.name, "OX1 4AH"):
        assert listed(queue, "--customer", text) == [number]
        assert queue.run("erase", text)[1] == Containing("No order was erased", "email address")
    assert queue.record(number).delivery


def test_erase_finds_a_national_number_and_fails_when_nothing_is_left(queue: LocalQueue) -> None:
    number = shipped(queue, with_phone("+44 20 7946 0000", "GB"))
    queue.output("erase", "020 7946 0000")
    assert not queue.record(number).delivery
    assert "expected if you have erased this customer before" in queue.run("erase", "020 7946 0000")[1]


@pytest.mark.parametrize("typed", ["+372 5123 4567", "5123 4567"])
def test_erase_refuses_a_national_number_that_two_countries_have(queue: LocalQueue, typed: str) -> None:
    estonian, danish = shipped(queue, with_phone(typed, "EE")), shipped(queue, with_phone("51234567", "DK"))
    assert "country code: +372 or +45" in queue.run("erase", "5123 4567")[1]
    queue.output("erase", "+45 5123 4567")
    assert [bool(queue.record(number).delivery) for number in (estonian, danish)] == [True, False]
