"""Amounts and order numbers, as people read and type them."""

import pytest

from utils.domain.order_number import order_number, position_of
from utils.text.money_text import display_amount, parse_amount


@pytest.mark.parametrize(
    ("currency", "locale", "shown"),
    [
        ("GBP", "en", "£1,234.56"),
        ("JPY", "en", "¥123,456"),
        ("KWD", "en", "KWD123.456"),
        ("EUR", "de-DE", "1.234,56\xa0€"),
        # Babel would round these to whole units.
        ("RSD", "en", "RSD1,234.56"),
        ("IQD", "en", "IQD123.456"),
    ],
)
def test_an_amount_is_shown_with_the_decimals_of_iso_4217(currency: str, locale: str, shown: str) -> None:
    assert display_amount(123_456, currency, locale) == shown


@pytest.mark.parametrize(
    ("text", "currency", "cents"),
    [
        ("12.50", "EUR", 1_250),
        (" 12,5 ", "EUR", 1_250),
        ("12", "GBP", 1_200),
        ("1250.00", "JPY", 1_250),
        ("1.5", "KWD", 1_500),
    ],
)
def test_a_typed_amount_is_read(text: str, currency: str, cents: int) -> None:
    assert parse_amount(text, currency) == cents


@pytest.mark.parametrize(
    ("text", "currency"),
    [("1,250", "EUR"), ("1.000", "JPY"), ("12.5", "JPY"), ("-1", "EUR"), ("", "EUR"), ("1e3", "EUR")],
)
def test_an_ambiguous_or_impossible_amount_is_refused(text: str, currency: str) -> None:
    with pytest.raises(ValueError, match=f"write an amount in {currency} like"):
        parse_amount(text, currency)


def test_an_order_number_is_read_as_people_write_it() -> None:
    assert order_number(104) == "001-041"
    assert {position_of(text) for text in ("001-041", "#001 041", "1041")} == {104}
    assert position_of(order_number(123_456_789)) == 123_456_789


def test_a_mistyped_order_number_is_not_the_number_of_another_order() -> None:
    digits = order_number(58_213).replace("-", "")
    wrong = {digits[:at] + digit + digits[at + 1 :] for at in range(6) for digit in "0123456789"}
    swapped = {digits[:at] + digits[at + 1] + digits[at] + digits[at + 2 :] for at in range(5)}
    assert {position_of(text) for text in (wrong | swapped) - {digits}} == {None}
