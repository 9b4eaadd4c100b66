"""Tests the payment checks (event C): card numbers, expiry dates in various formats, security codes and IBANs."""

from datetime import UTC, date, datetime

import pytest
from hypothesis import given, strategies as st

from transaction_verification.payment_rules import (
    bank_instrument,
    brand_of,
    card_instrument,
    check_bank_account,
    check_card,
    date_for_cards,
)
from utils.domain.order import BankAccount, PaymentCard, PaymentInstrument, PaymentMethod

TODAY = date(2026, 6, 15)
VISA = "4111111111111111"


def card_reasons(number: str = VISA, expiry: str = "12/30", cvv: str = "123", today: date = TODAY) -> list[str]:
    return [reason.code for reason in check_card(PaymentCard(number, expiry, cvv), today)]


@pytest.mark.parametrize(
    ("number", "brand"),
    [
        ("4111111111111111", "visa"), ("4222222222222", "visa"), ("5555555555554444", "mastercard"),
        ("2223003122003222", "mastercard"), ("378282246310005", "amex"), ("30569309025904", "diners"),
        ("3530111333300000", "jcb"), ("6011111111111117", "discover"), ("6200000000000005", "unionpay"),
        ("6759649826438453", "maestro"), ("9792030000000000", ""), ("6212345678901234", "unionpay"),
    ],
)  # fmt: skip
def test_cards_of_every_brand_pass(number: str, brand: str) -> None:
    assert brand_of(number) == brand
    assert card_reasons(number, cvv="1234" if brand == "amex" else "123") == []


@pytest.mark.parametrize(
    "number",
    [
        "4111 1111 1111 1111",
        "4111-1111-1111-1111",
        " 4111 1111-11111111 ",
        "4111\u00a01111 11111111",
        "4111.1111.1111.1111",
    ],
)
def test_spaces_and_dashes_are_ignored(number: str) -> None:
    assert card_reasons(number) == []
    assert card_instrument(PaymentCard(number, "", "")) == PaymentInstrument(
        PaymentMethod.CARD, "test-approved", "1111"
    )


@pytest.mark.parametrize(
    "number",
    [
        "4111111111111112", "41111111111", "4111x11111111111", "٤١١١١١١١١١١١١١١١", "４１１１１１１１１１１１１１１１",
        "4" * 200, "-",
    ],
)  # fmt: skip
def test_malformed_card_numbers_are_refused(number: str) -> None:
    assert card_reasons(number) == ["card_number_missing" if number == "-" else "card_number_invalid"]


@pytest.mark.parametrize(
    "number", ["0000000000000000", "000000000000", "1234567890123456", "0123 4567 8901 2345", "5" * 16]
)
def test_a_made_up_number_is_suspected_fraud(number: str) -> None:
    [reason] = check_card(PaymentCard(number, "12/30", "123"), TODAY)
    assert (reason.code, reason.field) == ("fraud_card_number", "/creditCard/number")
    assert "fraud" in reason.message


@pytest.mark.parametrize(
    ("number", "brand"),
    [
        ("4111 1111 1111 1111", "test-approved"), ("4000000000000002", "test-declined"), ("4539578763621486", "visa"),
    ],
)  # fmt: skip
def test_the_brand_marks_test_cards(number: str, brand: str) -> None:
    assert card_instrument(PaymentCard(number, "", "")).brand == brand


@pytest.mark.parametrize(
    "expiry",
    [
        "06/26", "6/26", "12/99", "07/2026", " 06 / 26 ", "06-26", "0626", "062026", "2026-06", "202606", "06 26",
        "06.26", "06/ 2026", "2026/12",
    ],
)  # fmt: skip
def test_a_card_is_valid_until_the_last_day_of_its_month(expiry: str) -> None:
    assert card_reasons(expiry=expiry) == []
    assert card_reasons(expiry="06/26", today=date(2026, 6, 30)) == []
    assert card_reasons(expiry="06/26", today=date(2026, 7, 1)) == ["card_expired"]


def test_a_card_does_not_expire_before_the_customers_day_is_over() -> None:
    evening_in_hawaii = datetime(2026, 7, 1, 5, tzinfo=UTC)
    assert card_reasons(expiry="06/26", today=date_for_cards(evening_in_hawaii)) == []
    assert card_reasons(expiry="06/26", today=date_for_cards(datetime(2026, 7, 1, 12, tzinfo=UTC))) == ["card_expired"]


@pytest.mark.parametrize("expiry", ["05/26", "12/25", "01/00", "12/2020", "5/26"])
def test_an_expired_card_is_refused(expiry: str) -> None:
    assert card_reasons(expiry=expiry) == ["card_expired"]


@pytest.mark.parametrize(
    "expiry",
    [
        "13/26",
        "00/30",
        "1330",
        "12/",
        "/30",
        "12/300",
        "12/1930",
        "30/12/2030",
        "December 2030",
        "2030-13",
        "12/34/56",
        "１２/３０",
        "12/3０",
        "tomorrow",
    ],
)
def test_malformed_expiry_dates_are_refused(expiry: str) -> None:
    assert card_reasons(expiry=expiry) == ["card_expiry_invalid"]


@given(st.text(max_size=500))
def test_no_text_that_a_customer_types_crashes(text: str) -> None:
    list(check_card(PaymentCard(text, text, text), TODAY))
    list(check_bank_account(BankAccount(text)))
    card_instrument(PaymentCard(text, text, text))


@given(st.text("0123456789/- ", max_size=12), st.dates(date(2000, 1, 1), date(2099, 12, 31)))
def test_no_date_crashes_on_any_day(text: str, today: date) -> None:
    list(check_card(PaymentCard(VISA, text, "123"), today))


@pytest.mark.parametrize(
    ("number", "cvv", "codes"),
    [
        (VISA, "12", ["card_cvv_invalid"]), (VISA, "1234", ["card_cvv_invalid"]), (VISA, "12a", ["card_cvv_invalid"]),
        (VISA, "１２３", ["card_cvv_invalid"]), (VISA, "", ["card_cvv_missing"]), (VISA, " 123 ", []),
        ("378282246310005", "123", ["card_cvv_invalid"]), ("378282246310005", "1234", []),
    ],
)  # fmt: skip
def test_security_codes(number: str, cvv: str, codes: list[str]) -> None:
    assert card_reasons(number, cvv=cvv) == codes


def test_all_card_errors_are_reported_together_without_the_numbers() -> None:
    reasons = list(check_card(PaymentCard("4111111111111112", "01/20", "98765"), TODAY))
    assert [(reason.code, reason.field) for reason in reasons] == [
        ("card_number_invalid", "/creditCard/number"),
        ("card_expired", "/creditCard/expirationDate"),
        ("card_cvv_invalid", "/creditCard/cvv"),
    ]
    output = "".join(reason.message for reason in reasons)
    assert "4111" not in output
    assert "98765" not in output


@pytest.mark.parametrize(
    "iban",
    [
        "EE38 2200 2210 2014 5685",
        "ee382200221020145685",
        "DE89-3704-0044-0532-0130-00",
        "BE68 5390 0754 7034",
    ],
)
def test_ibans_pass(iban: str) -> None:
    assert list(check_bank_account(BankAccount(iban))) == []


@pytest.mark.parametrize(
    "iban",
    ["EE382200221020145686", "XX00", "DE89", "4111111111111111", "EE38220022102014568５", "ＥE382200221020145685"],
)
def test_malformed_ibans_are_refused(iban: str) -> None:
    [reason] = check_bank_account(BankAccount(iban))
    assert (reason.code, reason.field) == ("iban_invalid", "/bankAccount/iban")


def test_an_account_is_needed() -> None:
    [reason] = check_bank_account(BankAccount(" "))
    assert reason.code == "iban_missing"


def test_only_the_last_four_of_an_account_are_kept() -> None:
    instrument = bank_instrument(BankAccount("EE38 2200 2210 2014 5685"))
    assert instrument == PaymentInstrument(PaymentMethod.BANK_TRANSFER, "", "5685")
