"""Checks what a customer says on the telephone, with the checkout's rules. owner_orders.py places the order."""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from msgspec.structs import asdict, replace

from bookstore.shop.errors import InvalidInputError
from utils.domain import spelling
from utils.domain.delivery import ADDRESS_SPELLING, Delivery, DeliveryOption
from utils.domain.order import IN_SHOP, TEXT_LENGTH_MAX, Address, Confidential, Customer, PaymentMethod
from utils.i18n.countries import country_code
from utils.settings.charges import options_named, options_serving
from utils.settings.schema import Prepayment, ShopSettings
from utils.settings.territories import separate_territory
from utils.verification.rules import check_address, is_contact, wrong_country

COLLECTION: Final = DeliveryOption("Collection in the shop", collect=True)
_NO_ADDRESS: Final = Address("", "", "", "", "")


class Caller(Confidential, frozen=True):
    """The values as they were typed. `delivery` names an option of `offer`. A collection ignores the address."""

    name: str
    contact: str
    delivery: str
    payment: str
    address: Address = _NO_ADDRESS


class Checked(NamedTuple):
    delivery: Delivery
    option: DeliveryOption
    # See `BillTerms.country`.
    country: str


class MistakesError(InvalidInputError):
    """`mistakes` has a sentence for each wrong field of Caller or of Address."""

    def __init__(self, mistakes: Mapping[str, str]) -> None:
        super().__init__(" ".join(mistakes.values()), argument=next(iter(mistakes)))
        self.mistakes = mistakes


def offer(settings: ShopSettings) -> ShopSettings:
    """Returns the settings for callers, who can always collect. A transfer for practice needs no bank account."""
    can_collect = any(option.collect for option in settings.delivery)
    return replace(
        settings,
        delivery=settings.delivery if can_collect else (*settings.delivery, COLLECTION),
        prepayment=settings.prepayment if settings.is_live else Prepayment(settings.name),
    )


def check(caller: Caller, settings: ShopSettings) -> Checked:
    """Raises MistakesError."""
    offered = offer(settings)
    customer = Customer(spelling.line(caller.name), spelling.code(caller.contact))
    address = Address(*(normalize(getattr(caller.address, name)) for name, normalize in ADDRESS_SPELLING.items()))
    named = options_named(offered.delivery, caller.delivery)
    country = country_code(address.country) or ""
    option = next(iter(options_serving(named, country or None)), None)
    mistakes = dict(_customer_mistakes(customer))
    if not named:
        mistakes["delivery"] = "Choose one of the shop's delivery options."
    elif option and option.collect:
        address = _NO_ADDRESS
        country = IN_SHOP
    else:
        mistakes.update(_parcel_mistakes(address, option, caller.payment))
        if territory := separate_territory(address, settings):
            mistakes["zip"] = wrong_country("shipping", territory).message
    if caller.payment not in (PaymentMethod.ON_COLLECTION, offered.prepayment and PaymentMethod.PREPAYMENT):
        mistakes["payment"] = "Choose payment on collection, or a bank transfer if the settings have your account."
    for field, text in (asdict(customer) | asdict(address)).items():
        if problem := spelling.line_problem(text, TEXT_LENGTH_MAX):
            mistakes[field] = f"The {'postal code' if field == 'zip' else field} {problem}."
    if mistakes or option is None:
        raise MistakesError(mistakes)
    return Checked(Delivery(customer, address, option.name, collect=option.collect), option, country)


def _customer_mistakes(customer: Customer) -> Iterator[tuple[str, str]]:
    if not customer.name:
        yield "name", "Enter the customer's name."
    contact = customer.contact[:TEXT_LENGTH_MAX]
    if not is_contact(contact):
        yield "contact", "Enter one email address, like ada@example.com, or a phone number."


def _parcel_mistakes(address: Address, option: DeliveryOption | None, payment: str) -> Iterator[tuple[str, str]]:
    for reason in check_address(address, "shipping"):
        yield reason.field.rpartition("/")[2], reason.message.replace("Your ", "The ", 1)
    if not country_code(address.country):
        yield "country", "Enter the country's name or its two-letter code."
    elif option is None:
        yield "delivery", "This delivery option does not serve the country."
    if payment == PaymentMethod.ON_COLLECTION:
        yield "payment", "A parcel cannot be paid on collection."
