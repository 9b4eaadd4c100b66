"""Validates the format of a card or bank account (event C of an order's verification).

Error messages never include the card or account number. This module does no I/O.
"""

import re
from collections.abc import Iterator
from datetime import date, datetime, timedelta, timezone
from typing import Final

from stdnum import iban, luhn

from utils.domain.order import (
    TEST_CARDS,
    BankAccount,
    PaymentCard,
    PaymentInstrument,
    PaymentMethod,
    Reason,
)
from utils.domain.spelling import compact

# The pattern uses [0-9] because int() and \d also accept non-ASCII digits.
_CARD_NUMBER = re.compile(r"[0-9]{12,19}")
# Accepts month then year, with or without a separator, which is how cards print it and browsers autofill it. Also
# accepts year then month, if the year has four digits.
_EXPIRY = (
    re.compile(r"(?P<month>0?[1-9]|1[0-2])\s*[/.\s-]\s*(20)?(?P<year>[0-9]{2})"),
    re.compile(r"(?P<month>0[1-9]|1[0-2])(20)?(?P<year>[0-9]{2})"),
    re.compile(r"20(?P<year>[0-9]{2})\s*[/.\s-]?\s*(?P<month>0[1-9]|1[0-2])"),
)
_COUNTING_UP: Final = "0123456789" * 3
# Each day ends last in UTC-12.
_LAST_TIME_ZONE: Final = timezone(timedelta(hours=-12))

# The ISO/IEC 7812 number ranges of common card brands. The first match wins.
_BRANDS: Final = {
    "visa": re.compile(r"4([0-9]{12}|[0-9]{15}|[0-9]{18})"),
    "mastercard": re.compile(r"(5[1-5][0-9]{2}|222[1-9]|22[3-9][0-9]|2[3-6][0-9]{2}|27[01][0-9]|2720)[0-9]{12}"),
    "amex": re.compile(r"3[47][0-9]{13}"),
    "diners": re.compile(r"3(0[0-5]|[689][0-9])[0-9]{11}"),
    "jcb": re.compile(r"35(2[89]|[3-8][0-9])[0-9]{12}"),
    "discover": re.compile(r"6(011|5[0-9]{2}|4[4-9][0-9])[0-9]{12}"),
    "unionpay": re.compile(r"62[0-9]{14,17}"),
    "maestro": re.compile(r"(50|5[6-8]|6[0-9])[0-9]{10,17}"),
}

_NUMBER_FIELD = "/creditCard/number"
_EXPIRY_FIELD = "/creditCard/expirationDate"
_CVV_FIELD = "/creditCard/cvv"
_IBAN_FIELD = "/bankAccount/iban"


def date_for_cards(now: datetime) -> date:
    """Returns the current date in UTC-12, so that a card is accepted until its last day has ended everywhere."""
    return now.astimezone(_LAST_TIME_ZONE).date()


def check_card(card: PaymentCard, today: date) -> Iterator[Reason]:
    number = compact(card.number)
    if not number:
        yield Reason("card_number_missing", "Tell us the number of your card.", _NUMBER_FIELD)
    elif is_made_up(number):
        message = "We suspect fraud: no card has this number."
        yield Reason("fraud_card_number", message, _NUMBER_FIELD)
    elif not is_card_number(number):
        yield Reason("card_number_invalid", "This is not a valid card number. Please check its digits.", _NUMBER_FIELD)
    yield from _check_expiry(card.expiration_date.strip(), today)
    yield from _check_cvv(card.cvv.strip(), brand_of(number))


def check_bank_account(account: BankAccount) -> Iterator[Reason]:
    number = compact(account.iban)
    if not number:
        yield Reason("iban_missing", "Tell us the IBAN of your bank account.", _IBAN_FIELD)
    # Check only the format and the check digits, because national bank registries are often out of date.
    elif not number.isascii() or not number.isalnum() or not iban.is_valid(number, check_country=False):
        yield Reason("iban_invalid", "This is not a valid IBAN. Please check it.", _IBAN_FIELD)


def is_card_number(number: str) -> bool:
    """Checks the length and the Luhn digit. UnionPay is exempt from Luhn, because some of its cards fail it."""
    return _CARD_NUMBER.fullmatch(number) is not None and (brand_of(number) == "unionpay" or luhn.is_valid(number))


def is_made_up(number: str) -> bool:
    """Returns whether the digits are all equal or consecutive. Such a number is made up, not mistyped."""
    return _CARD_NUMBER.fullmatch(number) is not None and (len(set(number)) == 1 or number in _COUNTING_UP)


def brand_of(number: str) -> str:
    """Returns "visa", "mastercard" and so on, or "" if the brand is not known."""
    return next((brand for brand, form in _BRANDS.items() if form.fullmatch(number)), "")


def card_instrument(card: PaymentCard) -> PaymentInstrument:
    """Returns the only card details that the shop stores: the brand and the last four digits."""
    number = compact(card.number)
    return PaymentInstrument(PaymentMethod.CARD, TEST_CARDS.get(number) or brand_of(number), number[-4:])


def bank_instrument(account: BankAccount) -> PaymentInstrument:
    """Returns the only account detail that the shop stores: the last four characters of the IBAN."""
    return PaymentInstrument(PaymentMethod.BANK_TRANSFER, "", compact(account.iban).upper()[-4:])


def _check_expiry(text: str, today: date) -> Iterator[Reason]:
    if not text:
        yield Reason("card_expiry_missing", "Tell us when your card expires.", _EXPIRY_FIELD)
        return
    match = next((match for form in _EXPIRY if (match := form.fullmatch(text))), None)
    if match is None:
        yield Reason("card_expiry_invalid", "Write the expiry date as MM/YY, as on the card.", _EXPIRY_FIELD)
        return
    # A card is valid through the last day of its expiry month. Two-digit years mean 20YY.
    if (2000 + int(match["year"]), int(match["month"])) < (today.year, today.month):
        yield Reason("card_expired", "This card has expired.", _EXPIRY_FIELD)


def _check_cvv(text: str, brand: str) -> Iterator[Reason]:
    digits = 4 if brand == "amex" else 3
    if not text:
        yield Reason("card_cvv_missing", "Tell us the security code of your card.", _CVV_FIELD)
    elif re.fullmatch(rf"[0-9]{{{digits}}}", text) is None:
        yield Reason("card_cvv_invalid", f"The security code of this card has {digits} digits.", _CVV_FIELD)
