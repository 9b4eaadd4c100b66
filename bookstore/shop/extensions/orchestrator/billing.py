"""Prepares the bill of an order with a real payment method.

If the payment service or Stripe is slow or down, a Stripe order gets 503 and reserves nothing, and GET /shop lists the
method as unavailable. The other methods do not call the payment service here.
"""

import math
import threading
import time
from collections.abc import Sequence
from typing import Final

import msgspec

from bookstore.shop.extensions.orchestrator.provider import ProviderClient
from bookstore.shop.rules.billing.bill_terms import terms_for
from orchestrator.identity import Client, Identities
from orchestrator.model.problems import ComponentUnavailable, RequestInvalid, TooManyUnpaid
from utils.api.origins import storefront_origin
from utils.domain.order import PaymentMethod, QueuedOrder, Reason, UnpaidLimits
from utils.i18n.translation import N_
from utils.observe.logging import get_logger
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.settings.schema import ShopSettings

log = get_logger()

_CHECK_TIMEOUT_S: Final = 8.0
# At most one visitor in this interval waits for the payment service, and for no longer than the timeout.
_AVAILABILITY_INTERVAL_S: Final = 1.0
_AVAILABILITY_TIMEOUT_S: Final = 0.5


class Billing:
    def __init__(self, identities: Identities, provider: ProviderClient, origins: Sequence[str]) -> None:
        self._identities = identities
        self._provider = provider
        self._origins = origins
        self._takes_cards = True
        self._asked_at = -math.inf
        self._asking = threading.Lock()

    def unavailable_methods(self, settings: ShopSettings) -> list[PaymentMethod]:
        """Returns those of the shop's payment methods with which an order would now be refused."""
        if not settings.stripe:
            return []
        if time.monotonic() - self._asked_at >= _AVAILABILITY_INTERVAL_S and self._asking.acquire(blocking=False):
            try:
                found = self._provider.takes_cards(settings.currency, timeout_s=_AVAILABILITY_TIMEOUT_S)
                self._takes_cards = self._takes_cards if found is None else found
                self._asked_at = time.monotonic()
            finally:
                self._asking.release()
        return [] if self._takes_cards else [PaymentMethod.STRIPE]

    def billed(
        self, order: QueuedOrder, settings: ShopSettings, client: Client, country: str, *, timeout_s: float
    ) -> QueuedOrder:
        """Returns the order with its bill's terms. Raises RequestInvalid, ComponentUnavailable."""
        method = order.instrument.method
        if method.is_hosted and order.amount_cents:
            self._check_provider(order, settings, min(timeout_s, _CHECK_TIMEOUT_S))
        storefront = storefront_origin(client.origin, client.host, settings.url, self._origins)
        terms = terms_for(order, settings, country, storefront)
        terms = msgspec.structs.replace(terms, client_hash=self._identities.client_hash(client.address))
        return msgspec.structs.replace(order, terms=terms)

    def _check_provider(self, order: QueuedOrder, settings: ShopSettings, timeout_s: float) -> None:
        try:
            self._provider.check(order.instrument.method, order.currency, order.amount_cents, timeout_s=timeout_s)
        except FailedPrecondition as error:
            raise RequestInvalid.about("/paymentMethod", "amount_not_accepted", error.message) from error
        except ServiceError as error:
            log.warning("the payment provider cannot be used", order_id=order.order_id, error=error.message)
            self._takes_cards = False
            other = "choose another payment method, or " if len(settings.payment_methods) > 1 else ""
            raise ComponentUnavailable(
                f"Card payment is temporarily unavailable; nothing was ordered. Please {other}try again later.",
                reasons=(
                    Reason("payment_method_unavailable", "Card payment is temporarily unavailable.", "/paymentMethod"),
                ),
            ) from error


def too_many_unpaid(limit: str, order: QueuedOrder, limits: UnpaidLimits) -> TooManyUnpaid:
    """`limit` names the field of UnpaidLimits that the queue has applied."""
    if order.quantity > (most := min(msgspec.structs.astuple(limits))):
        template = N_(
            "Nothing was ordered. One order can have at most %(most)s copies. Please order fewer, or contact the shop."
        )
    elif limit == "in_total":
        template = N_(
            "Nothing was ordered. The shop is waiting for too many payments. "
            "Please try again later, or contact the shop."
        )
    elif limit == "per_client_address":
        template = N_(
            "Nothing was ordered. Too many copies ordered by your network are not paid yet. "
            "Please pay for them first, or contact the shop."
        )
    else:
        template = N_(
            "Nothing was ordered. Too many copies ordered by you are not paid yet. "
            "Please pay for them first, or contact the shop."
        )
    return TooManyUnpaid(template, copies_max=most)
