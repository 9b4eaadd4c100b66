"""How far a new shop is from going live. Every step is read from the shop, so nobody ticks it off by hand."""

from collections.abc import Callable
from typing import Final

import msgspec

from bookstore.shop import browsing, health, orders, storage
from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import ShopError
from utils.domain.mail import MailState
from utils.domain.order import PaymentMethod
from utils.domain.settings import DEMONSTRATION, ShopSettings
from utils.pb.billing_pb2 import CheckProviderRequest
from utils.rpc.convert import payment_method_to_proto

_RECENT_ORDERS: Final = 50


class Checklist(msgspec.Struct, frozen=True):
    """A step is True if it is done, and None if the service that knows is unavailable."""

    details: bool
    delivery: bool
    books: bool | None
    terms: bool
    email: bool | None
    backup: bool | None


def checklist(shop: Shop, settings: ShopSettings) -> Checklist:
    return Checklist(
        details=bool(settings.email and settings.address and settings.url),
        delivery=(settings.currency, settings.delivery) != (DEMONSTRATION.currency, DEMONSTRATION.delivery),
        books=_fact(lambda: _has_own_book(shop)),
        terms=bool(settings.texts.terms),
        email=_fact(lambda: _has_sent_email(shop)),
        backup=_fact(lambda: health.last_backup_ms(shop) > 0),
    )


def stripe_works(shop: Shop, currency: str) -> bool:
    """Returns whether the payment service has a key that Stripe accepts."""
    request = CheckProviderRequest(method=payment_method_to_proto(PaymentMethod.STRIPE), currency=currency)
    return bool(_fact(lambda: shop.run(shop.provider.CheckProvider, request, timeout=TIMEOUT_S) is not None))


def _has_own_book(shop: Shop) -> bool:
    page = browsing.find_books(shop, count=len(storage.samples()) + 1)
    return any(not book.sample_id for book in page.books)


def _has_sent_email(shop: Shop) -> bool:
    """A message that the mail server accepted proves more than the presence of SMTP_URL would."""
    page = orders.find_orders(shop, orders.OrderFilter(), count=_RECENT_ORDERS)
    return any(mail.state == MailState.SENT for record in page.orders for mail in record.mails)


def _fact(read: Callable[[], bool]) -> bool | None:
    try:
        return read()
    except ShopError:
        return None
