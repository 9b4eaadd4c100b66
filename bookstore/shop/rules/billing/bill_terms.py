"""The terms that the shop's settings give a new order with a real payment method."""

from datetime import UTC, datetime, timedelta
from typing import Final
from zoneinfo import ZoneInfo

from utils.domain.order import BillTerms, Payee, PaymentMethod, QueuedOrder, Seller
from utils.settings.schema import OnCollection, ShopSettings

_MINUTE_MS: Final = 60_000
# The languages with a catalogue. Any other is stored as English, so that a new catalogue changes no issued invoice.
INVOICE_LANGUAGES: Final = ("de", "es", "fr")
# Edition 1 has added the date of supply, net prices, the payments, and the label of a collection fee.
# Edition 2 does not round net prices to cents, and puts an address's second line above the street.
# Edition 3 joins a house number in the second line to the street, and reads a country's name with its qualifiers.
# The queue lowers a new order's edition to that of the active format level.
EDITION: Final = 3


def terms_for(order: QueuedOrder, settings: ShopSettings, country: str, storefront: str) -> BillTerms:
    """See `BillTerms.country`. `storefront` is the address at which the customer reaches the shop."""
    language = settings.locale.partition("-")[0]
    seller = (settings.address, settings.email, settings.tax.number, settings.locale, settings.time_zone)
    return BillTerms(
        due_at_ms=_due_at_ms(order, settings),
        shop_name=settings.name,
        return_url=f"{storefront}/?order={order.order_id}",
        seller=Seller(*seller, language if language in INVOICE_LANGUAGES else "", settings.tax.note),
        country=country,
        payee=payee_of(order, settings),
        edition=EDITION,
    )


def payee_of(order: QueuedOrder, settings: ShopSettings | None) -> Payee | None:
    """Returns the account to which the order's transfer should go, or None for any other payment method.

    The shop's current account comes first, because an account that the owner has replaced may be closed.
    """
    if order.instrument.method is not PaymentMethod.PREPAYMENT:
        return None
    if settings and (bank := settings.prepayment):
        return Payee(bank.account_holder, bank.iban, bank.bic, bank.account)
    return order.terms.payee if order.terms else None


def _due_at_ms(order: QueuedOrder, settings: ShopSettings) -> int:
    method = order.instrument.method
    if method is PaymentMethod.STRIPE and settings.stripe:
        return order.accepted_at_ms + settings.stripe.minutes * _MINUTE_MS
    # The owner can take money at the counter even if the storefront does not offer that.
    details = settings.prepayment if method is PaymentMethod.PREPAYMENT else settings.on_collection or OnCollection()
    assert details is not None, "an order has a payment method that the shop does not offer"
    # The customer's email names a day, so the whole of that day counts.
    ordered = datetime.fromtimestamp(
        order.accepted_at_ms / 1_000, ZoneInfo(settings.time_zone) if settings.time_zone else UTC
    )
    last_day = ordered + timedelta(days=details.days)
    return int(last_day.replace(hour=23, minute=59, second=59, microsecond=0, fold=1).timestamp()) * 1_000
