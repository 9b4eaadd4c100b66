"""Corrects the address to which an order is shipped, and the customer's email address or phone number."""

from typing import Final

from msgspec.structs import asdict, replace

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.rules.changes.change import Change
from bookstore.shop.rules.changes.personal_data import CorrectAddress, CorrectContact, digest
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.orders import get_order
from bookstore.shop.storage import read_settings
from utils.domain import spelling
from utils.domain.delivery import ADDRESS_SPELLING, Delivery
from utils.domain.order import TEXT_LENGTH_MAX, Address, QueuedOrder
from utils.domain.order_result import OrderState
from utils.i18n.countries import country_code
from utils.settings.charges import charges_for, options_named, options_serving
from utils.settings.territories import separate_territory
from utils.verification.address_rules import address_rules
from utils.verification.rules import check_address, is_contact, wrong_country

_FIELD_NAMES: Final = {"recipient": "name", "zip": "postal code", "street2": "second address line"}
_STALE: Final = "the order was changed in the meantime. Check it, and try again"


def correct_address(
    shop: Shop, order_id: str, recipient: str, address: Address, *, before: bytes, operator: str
) -> ShopRecord:
    """Replaces the shipping address of an order that is not shipped yet. The billing address stays. Idempotent.

    `before` is the `delivery` of the record that the operator saw. An empty `recipient` means the customer.

    Raises InvalidInputError, whose `argument` is "recipient" or a field of Address. Raises RefusedError if the order
    cannot be changed, or if its address is no longer the one in `before`.
    """
    customers = shop.require_customers()
    recipient, address = _validated(recipient, address)
    record = get_order(shop, order_id)
    old = _readable(record, customers.delivery(record), "address")
    if old.collect:
        raise _refused(record, "the customer collects it in the shop")
    if (recipient or old.customer.name, address) == (old.recipient or old.customer.name, old.address):
        return record
    if record.is_sent:
        raise _refused(record, "it is already shipped. Mark it as not shipped first")
    if record.delivery != before:
        raise _refused(record, _STALE)
    _check_territory(shop, address, old.address)
    if country_code(address.country) != country_code(old.address.country):
        assert record.order is not None, "an order with an address has its content"
        _check_charges(shop, record.order, old.shipping_method, address.country)
    billing = old.billing_address or old.address
    new = replace(old, recipient=recipient, address=address, billing_address=None if billing == address else billing)
    after = customers.sealed(new, order_id)
    return _corrected(shop, record, CorrectAddress(digest(before), after), operator, "address")


def correct_contact(shop: Shop, order_id: str, contact: str, *, operator: str) -> ShopRecord:
    """Replaces the customer's email address or phone number in one order, even after shipping. Idempotent.

    Waiting email goes to the new address, and searches and erasure find the order by it.
    Raises InvalidInputError, and RefusedError if the order cannot be changed.
    """
    customers, contact = shop.require_customers(), spelling.code(contact)
    if not is_contact(contact):
        raise InvalidInputError("Enter one email address, like ada@example.com, or a phone number.", argument="contact")
    record, customer_hash = get_order(shop, order_id), customers.hash_of(contact)
    old = _readable(record, customers.delivery(record), "contact")
    if (old.customer.contact, record.customer_hash) == (contact, customer_hash):
        return record
    after = customers.sealed(replace(old, customer=replace(old.customer, contact=contact)), order_id)
    return _corrected(shop, record, CorrectContact(digest(record.delivery), after, customer_hash), operator, "contact")


def _corrected(shop: Shop, record: ShopRecord, change: Change, operator: str, what: str) -> ShopRecord:
    try:
        return shop.change(record.order_id, change, operator=operator)
    except RefusedError as error:
        raise _refused(record, _STALE, what) if error.code == "failed_precondition" else error from None


def _validated(recipient: str, address: Address) -> tuple[str, Address]:
    """Normalizes and checks the fields with the checkout's rules."""
    recipient = spelling.line(recipient)
    address = Address(*(normalize(getattr(address, name)) for name, normalize in ADDRESS_SPELLING.items()))
    for field, text in {"recipient": recipient, **asdict(address)}.items():
        if problem := spelling.line_problem(text, TEXT_LENGTH_MAX):
            raise InvalidInputError(f"The {_FIELD_NAMES.get(field, field)} {problem}.", argument=field)
    for reason in check_address(address, "shipping"):
        raise InvalidInputError(reason.message.replace("Your ", "The ", 1), argument=reason.field.rpartition("/")[2])
    return recipient, address


def _readable(record: ShopRecord, delivery: Delivery | None, what: str) -> Delivery:
    if record.state is OrderState.PENDING:
        raise _refused(record, "it is still being processed. Try again in a moment", what)
    if not record.delivery:
        raise _refused(record, "its customer's data was erased" if record.is_erased else "it has no address", what)
    if delivery is None:
        raise _refused(record, "it was encrypted with another key", what)
    return delivery


def _check_territory(shop: Shop, address: Address, old: Address) -> None:
    """A new postal code can change the charges, as a new country can. An accepted order may stay where it is."""
    territory = address_rules(address.country).territory_of(address.zip)
    # Any other correction needs no settings, and so works without the database.
    is_moved = territory and territory != address_rules(old.country).territory_of(old.zip)
    if is_moved and separate_territory(address, read_settings(shop)):
        raise InvalidInputError(wrong_country("shipping", territory).message, argument="zip")


def _check_charges(shop: Shop, order: QueuedOrder, shipping_method: str, typed_country: str) -> None:
    """An accepted order's amounts never change, so it can only go to a country where it costs the same today."""
    settings, country = read_settings(shop), country_code(typed_country) or None
    options = options_serving(options_named(settings.delivery, shipping_method), country)
    if country is None:
        problem = "This country is not known. Enter its name or its two-letter code."
    elif not options:
        problem = f"The shop does not offer {shipping_method} delivery to this country."
    else:
        old = order.amounts
        new = charges_for(order.items, options[0], country, settings, old.adjustments)
        if (new.total_cents, new.tax_cents) == (old.total_cents, old.tax_cents):
            return
        differing = "delivery price" if new.total_cents != old.total_cents else "tax"
        problem = f"The {differing} is different for this country. Cancel or refund the order, and ask for a new one."
    raise InvalidInputError(problem, argument="country")


def _refused(record: ShopRecord, cause: str, what: str = "address") -> RefusedError:
    return RefusedError(f"The {what} of order {record.number} cannot be changed: {cause}.")
