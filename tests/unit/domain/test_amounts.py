"""The arithmetic of an order's amounts. test_charges.py covers delivery prices and tax rates."""

import pytest
from msgspec.structs import replace

from tests.support.order_queue import words
from utils.domain.amounts import AmountLine, Amounts
from utils.domain.money import format_cents

ADJUSTMENTS = (AmountLine("discount", "Spring sale", -205), AmountLine("wrapping", "Gift wrapping", 115))
AMOUNTS = Amounts.of(2_000, ADJUSTMENTS, 490, "20")


def test_adjustments_change_the_total_and_the_tax() -> None:
    assert (AMOUNTS.total_cents, AMOUNTS.tax_cents) == (2_400, 400)
    lines = [(line.label, format_cents(line.cents)) for line in AMOUNTS.lines]
    assert lines == [("Books", "20.00"), ("Spring sale", "-2.05"), ("Gift wrapping", "1.15"), ("Delivery", "4.90")]


def test_an_order_returns_the_amounts_that_it_was_given() -> None:
    assert replace(words.order(1), **AMOUNTS.order_fields()).amounts == AMOUNTS


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        ({"adjustments": ()}, "must be the sum"),
        ({"tax_cents": 2_401}, "must not exceed"),
        ({"adjustments": (AmountLine("books", "Sale", -90),)}, "a kind of its own"),
        ({"adjustments": (AmountLine("discount", "Sale", 400 - 2**62),), "shipping_cents": 2**62}, "must be at most"),
    ],
)
def test_amounts_that_do_not_add_up_are_refused(wrong: dict[str, object], message: str) -> None:
    AMOUNTS.check(2_000)
    with pytest.raises(ValueError, match=message):
        replace(AMOUNTS, **wrong).check(2_000)
