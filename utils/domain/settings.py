"""The shop's settings. The defaults describe the demonstration shop. Amounts include tax."""

from typing import Final

import msgspec

from utils.domain.money import CURRENCY_CODE, SHIPPING_CENTS
from utils.domain.order import PaymentMethod, UnpaidLimits


class Texts(msgspec.Struct, frozen=True):
    """Plain text, in which an empty line starts a new paragraph."""

    terms: str = ""
    returns: str = ""
    privacy: str = ""


class Tax(msgspec.Struct, frozen=True):
    """Rates are decimal numbers in text, such as "5.5". Countries are ISO 3166 alpha-2 codes."""

    percent: str = "0"
    by_country: dict[str, str] = {}


class DeliveryOption(msgspec.Struct, frozen=True):
    """A request names an option in `shippingMethod`. Options for different countries may share a name."""

    name: str
    # ISO 3166 alpha-2 codes. An option without countries serves those that no other option of its name lists.
    countries: tuple[str, ...] = ()
    price_cents: int = 0
    each_further_book_cents: int = 0
    # Delivery is free if the books cost at least this much.
    free_from_cents: int | None = None
    # True if the customer collects the books in the shop.
    collect: bool = False


class Stripe(msgspec.Struct, frozen=True):
    # How long the customer has to pay.
    minutes: int = 35


class Prepayment(msgspec.Struct, frozen=True):
    account_holder: str
    iban: str = ""
    bic: str = ""
    # The account details in countries without IBANs, as free text.
    account: str = ""
    days: int = 7


class OnCollection(msgspec.Struct, frozen=True):
    days: int = 14


class ShopSettings(msgspec.Struct, frozen=True):
    name: str = "Bookstore"
    email: str = ""
    phone: str = ""
    # The postal address, in lines.
    address: str = ""
    # The storefront's public address, without a trailing slash.
    url: str = ""
    currency: str = CURRENCY_CODE
    # The language tag that decides how amounts and dates are written.
    locale: str = "en"
    # An IANA name. If it is empty, commands use the machine's time zone, and email uses UTC.
    time_zone: str = ""
    texts: Texts = Texts()
    tax: Tax = msgspec.field(default_factory=Tax)
    delivery: tuple[DeliveryOption, ...] = tuple(
        DeliveryOption(name, (), cents) for name, cents in SHIPPING_CENTS.items()
    )
    stripe: Stripe | None = None
    prepayment: Prepayment | None = None
    on_collection: OnCollection | None = None
    unpaid_limits: UnpaidLimits = UnpaidLimits()

    @property
    def payment_methods(self) -> tuple[PaymentMethod, ...]:
        """The methods that the shop accepts. A shop with any real method refuses the simulated ones."""
        real = {
            PaymentMethod.STRIPE: self.stripe,
            PaymentMethod.PREPAYMENT: self.prepayment,
            PaymentMethod.ON_COLLECTION: self.on_collection,
        }
        offered = tuple(method for method, details in real.items() if details is not None)
        return offered or (PaymentMethod.CARD, PaymentMethod.BANK_TRANSFER)

    @property
    def is_live(self) -> bool:
        return not self.payment_methods[0].is_simulated


DEMONSTRATION: Final = ShopSettings()
