"""Corrects the address to which an order is shipped."""

from msgspec.structs import asdict, replace

from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.orders import get_order, items_of
from bookstore.shop.settings import read_settings
from orchestrator.model.charges import charges_for, options_named, options_serving
from orchestrator.model.problems import RequestInvalid
from orchestrator.model.schemas import parse_shipping_address
from transaction_verification.rules import check_address
from utils.countries import country_code
from utils.domain.delivery import Delivery
from utils.domain.order import Address
from utils.domain.order_number import order_number
from utils.pb.fulfilment_pb2 import CorrectDeliveryRequest
from utils.pb.order_queue_pb2 import OrderRecord, QueuedOrder


def correct_address(
    shop: Shop, order_id: str, recipient: str, address: Address, *, before: bytes, operator: str
) -> OrderRecord:
    """Replaces the shipping address of an order that is not shipped yet. The billing address stays. Idempotent.

    `before` is the `delivery` of the record that the operator saw. An empty `recipient` means the customer.

    Raises InvalidInputError, whose `argument` is "recipient" or a field of Address. Raises RefusedError if the order
    cannot be changed, or if its address is no longer the one in `before`.
    """
    customers = shop.require_customers()
    recipient, address = _validated(recipient, address)
    record = get_order(shop, order_id)
    old = _shipped_to(record, customers.delivery(record))
    if (recipient or old.customer.name, address) == (old.recipient or old.customer.name, old.address):
        return record
    if record.HasField("sent"):
        raise _refused(record, "it is already shipped. Mark it as not shipped first")
    stale = _refused(record, "the order was changed in the meantime. Check it, and try again")
    if record.delivery != before:
        raise stale
    if country_code(address.country) != country_code(old.address.country):
        _check_charges(shop, record.order, old.shipping_method, address.country)
    billing = old.billing_address or old.address
    new = replace(old, recipient=recipient, address=address, billing_address=None if billing == address else billing)
    after = customers.sealed(new, order_id)
    request = CorrectDeliveryRequest(order_id=order_id, operator=operator, before=before, after=after)
    try:
        corrected: OrderRecord = shop.run(shop.fulfilment.CorrectDelivery, request, timeout=TIMEOUT_S).record
    except RefusedError as error:
        raise stale from error
    return corrected


def _validated(recipient: str, address: Address) -> tuple[str, Address]:
    """Normalizes and checks the fields with the checkout's rules."""
    try:
        recipient, address = parse_shipping_address({"name": recipient, **asdict(address)})
    except RequestInvalid as error:
        field = error.reasons[0].field.removeprefix("/")
        message = f"The {error.message}.".replace("The zip", "The postal code")
        raise InvalidInputError(message, argument="recipient" if field == "name" else field) from None
    for reason in check_address(address, "shipping"):
        raise InvalidInputError(reason.message.replace("Your ", "The ", 1), argument=reason.field.rpartition("/")[2])
    return recipient, address


def _shipped_to(record: OrderRecord, delivery: Delivery | None) -> Delivery:
    if record.state == OrderRecord.STATE_PENDING:
        raise _refused(record, "it is still being processed. Try again in a moment")
    if not record.delivery:
        raise _refused(record, "its customer's data was erased" if record.erased else "it has no address")
    if delivery is None:
        raise _refused(record, "it was encrypted with another key")
    if delivery.collect:
        raise _refused(record, "the customer collects it in the shop")
    return delivery


def _check_charges(shop: Shop, order: QueuedOrder, shipping_method: str, typed_country: str) -> None:
    """An accepted order's amounts never change, so it can only go to a country where it costs the same today."""
    settings, country = read_settings(shop), country_code(typed_country) or None
    options = options_serving(options_named(settings.delivery, shipping_method), country)
    if country is None:
        problem = "This country is not known. Enter its name or its two-letter code."
    elif not options:
        problem = f"The shop does not offer {shipping_method} delivery to this country."
    else:
        charges = charges_for(items_of(order), options[0], country, settings)
        if (charges.shipping_cents, charges.tax_cents) == (order.shipping_cents, order.tax_cents):
            return
        differing = "delivery price" if charges.shipping_cents != order.shipping_cents else "tax"
        problem = f"The {differing} is different for this country. Cancel or refund the order, and ask for a new one."
    raise InvalidInputError(problem, argument="country")


def _refused(record: OrderRecord, cause: str) -> RefusedError:
    return RefusedError(f"The address of order {order_number(record.position)} cannot be changed: {cause}.")
