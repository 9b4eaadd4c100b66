"""How far a new shop is from going live. Every step is read from the shop, so nobody ticks it off by hand."""

from collections.abc import Callable
from typing import Final

import msgspec

from bookstore.shop import storage
from bookstore.shop.books import browsing
from bookstore.shop.checks import health, providers
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.sales import orders
from utils.rpc.errors import DeadlineExceeded, Unreachable
from utils.settings.schema import DEMONSTRATION, ShopSettings

_RECENT_ORDERS: Final = 50
# The payment service responds within 15 s.
_STRIPE_TIMEOUT_S: Final = 16.0


class Checklist(msgspec.Struct, frozen=True):
    """A step is True if it is done, and None if the service that knows is unavailable."""

    details: bool
    delivery: bool
    tax: bool
    books: bool | None
    terms: bool
    email: bool | None
    backup: bool | None


def checklist(shop: Shop, settings: ShopSettings) -> Checklist:
    return Checklist(
        details=bool(settings.email and settings.address and settings.url),
        delivery=(settings.currency, settings.delivery) != (DEMONSTRATION.currency, DEMONSTRATION.delivery),
        tax=bool(settings.tax.percent),
        books=_fact(lambda: _has_own_book(shop)),
        terms=bool(settings.texts.terms),
        email=_fact(lambda: _has_sent_email(shop)),
        backup=_fact(lambda: health.last_backup_ms(shop) > 0),
    )


def stripe_problem(shop: Shop, currency: str) -> str:
    """Has the payment service open a payment page and expire it. Returns why that failed, or "" if it worked."""
    request = providers.card_request(currency, fresh=True, with_page=True)
    try:
        shop.run(shop.provider.CheckProvider, request, timeout=_STRIPE_TIMEOUT_S)
    except ShopError as error:
        is_down = isinstance(error.__cause__, Unreachable | DeadlineExceeded)
        return "The payment service is not responding, so Stripe was not checked." if is_down else str(error)
    return ""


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
