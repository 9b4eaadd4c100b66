"""Checks an order's items (event A) and user data (event B). The checks are pure functions."""

import re
from collections.abc import Iterator, Sequence
from typing import Literal

import phonenumbers

from utils.domain.mailbox import is_email
from utils.domain.order import Address, Customer, OrderItem, Reason
from utils.i18n.countries import country_name, may_be_country
from utils.verification.address_rules import address_rules

# Only the format of an email address or phone number is checked. Proving that the contact exists would require sending
# a message.
_PHONE = re.compile(r"\(?\+?[0-9 ().\-/]{6,30}")
_PHONE_DIGITS = range(6, 16)  # E.164 allows at most 15 digits in a phone number.


def check_items(items: Sequence[OrderItem], unknown_titles: Sequence[str]) -> Iterator[Reason]:
    """Checks the order's items (event A), and yields a reason for each problem."""
    if not items:
        yield Reason("items_missing", "Your order has no books in it.", "/items")
    unknown = frozenset(unknown_titles)
    for position, item in enumerate(items):
        field = f"/items/{position}"
        if not item.title.strip():
            yield Reason("title_missing", "One of your books has no title.", f"{field}/name")
        elif item.title in unknown:
            yield Reason("book_unknown", f"We do not sell a book called “{item.display_title}”.", f"{field}/name")
        if item.quantity < 1:
            yield Reason("quantity_invalid", "Order at least one copy of each book.", f"{field}/quantity")


def check_user(
    customer: Customer,
    billing_address: Address,
    *,
    terms_accepted: bool,
    shipping_address: Address | None = None,
    collect: bool = False,
) -> Iterator[Reason]:
    """Checks the customer's personal data (event B), and yields a reason for each problem.

    A customer who collects the books in the shop needs no address.
    """
    yield from check_customer(customer)
    if not collect:
        yield from check_address(billing_address, "billing")
        if shipping_address is not None:
            yield from check_address(shipping_address, "shipping")
    yield from check_terms(accepted=terms_accepted)


def check_customer(customer: Customer) -> Iterator[Reason]:
    if not customer.name.strip():
        yield Reason("name_missing", "Tell us your name.", "/user/name")
    contact = customer.contact.strip()
    if not contact:
        yield Reason("contact_missing", "Tell us your email address or phone number.", "/user/contact")
    elif not is_contact(contact):
        yield Reason("contact_invalid", "This is not a valid email address or phone number.", "/user/contact")


def check_terms(*, accepted: bool) -> Iterator[Reason]:
    if not accepted:
        yield Reason("terms_not_accepted", "Accept the terms and conditions to order.", "/termsAndConditionsAccepted")


def is_contact(text: str) -> bool:
    """Returns whether the text looks like an email address or a phone number."""
    if is_email(text):
        return True
    number = _without_extension(text)
    return bool(_PHONE.fullmatch(number)) and sum(character.isdigit() for character in number) in _PHONE_DIGITS


def _without_extension(text: str) -> str:
    """Strips an extension in any common notation: "+1 608-271-1234 ext. 11" becomes "+1 608-271-1234"."""
    try:
        # Any default region will do, because extensions are parsed the same way in every country.
        extension = phonenumbers.parse(text, "US").extension
    except phonenumbers.NumberParseException:
        return text
    return re.sub(r"[^0-9]+\Z", "", text.rpartition(extension)[0]) if extension else text


def check_address(address: Address, kind: Literal["billing", "shipping"]) -> Iterator[Reason]:
    # The state field is never required, because addresses in most countries have none.
    rules = address_rules(address.country)
    if not address.street.strip():
        yield _missing(kind, "street", "street")
    if rules.needs_city and not address.city.strip():
        yield _missing(kind, "city", "city")
    if not (has_country := may_be_country(address.country)):
        yield _missing(kind, "country", "country")
    if not address.zip.strip():
        if rules.needs_postal_code or not has_country:
            yield _missing(kind, "zip", "postal code")
    elif other := rules.foreign_country_of(address.zip):
        yield wrong_country(kind, other)
    elif not rules.fits(address.zip):
        message = f"Enter a valid postal code for {country_name(rules.country)}, for example {rules.example}."
        yield Reason("zip_invalid", message, f"/{kind}Address/zip")


def wrong_country(kind: Literal["billing", "shipping"], country: str) -> Reason:
    """Returns the reason for a postal code that belongs to `country`, in an address that names another country."""
    message = f"This postal code belongs to {country_name(country)}. Choose that country, or correct the postal code."
    return Reason("zip_invalid", message, f"/{kind}Address/zip")


def _missing(kind: str, name: str, words: str) -> Reason:
    return Reason(f"{name}_missing", f"Your {kind} address has no {words}.", f"/{kind}Address/{name}")
