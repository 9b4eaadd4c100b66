"""Compares a phone number, as people type it, with the contact of an order."""

import re
from typing import Final

import phonenumbers
from phonenumbers import PhoneNumber

from utils.domain import spelling
from utils.domain.delivery import Delivery
from utils.i18n.countries import country_code

# Every way to write a phone number has these last digits. Comparing them first saves parsing most numbers.
_LAST_DIGITS: Final = 4


def has_phone(delivery: Delivery, text: str) -> bool:
    """Returns whether the customer has this phone number. Either number can be in national or international form."""
    contact, typed = delivery.customer.contact, spelling.key(spelling.code(text))
    if "@" in contact or not typed or typed[-_LAST_DIGITS:] not in spelling.key(contact):
        return False
    if typed == spelling.key(contact):
        return True
    stored = phone_of(delivery)
    if (wanted := _parsed(text, None)) is None:
        return stored is not None and stored == _parsed(text, _region_of(stored))
    if stored is None or not phonenumbers.is_valid_number(stored):
        # A national number that does not exist in the customer's country must be from another one.
        stored = _parsed(contact, _region_of(wanted))
    return stored == wanted


def phone_of(delivery: Delivery) -> PhoneNumber | None:
    """A number in national form is taken to be from the country of the billing address."""
    return _parsed(delivery.customer.contact, country_code((delivery.billing_address or delivery.address).country))


def _parsed(text: str, region: str | None) -> PhoneNumber | None:
    """Without a region, only a number in international form can be parsed."""
    code = spelling.code(text)
    # In most countries, 00 stands for the plus sign.
    for form in (code, re.sub(r"^00", "+", code)):
        try:
            number = phonenumbers.parse(form, region)
        except phonenumbers.NumberParseException:
            continue
        if phonenumbers.is_possible_number(number):
            return number
    return None


def _region_of(number: PhoneNumber) -> str:
    return phonenumbers.region_code_for_country_code(number.country_code or 0)
