"""Parses and prices a checkout request under the current settings, for the checkout flow (checkout.py).

The checkout alone takes only simulated payments. The shop subclasses both classes to write bills.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from orchestrator.api.schemas import parse_checkout
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.identity import Client, Identities
from orchestrator.model import problems
from orchestrator.model.stages import CheckoutRequest, PricedCheckout
from orchestrator.pricing import check_currency, price_items
from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.order import PaymentMethod, QueuedOrder, UnpaidLimits
from utils.extensions import SHOP_IS_MISSING
from utils.observe.logging import get_logger
from utils.rpc.errors import ResourceExhausted
from utils.settings.charges import charges_for
from utils.settings.schema import ShopSettings

log = get_logger()

_CANNOT_BILL: Final = f"the settings are those of a live shop, whose orders need bills, but {SHOP_IS_MISSING}"


class Sales:
    """Turns each request into a Sale. Thread-safe."""

    sends_email = False

    def __init__(
        self, identities: Identities, books: BookFinder, settings: Callable[[], ShopSettings] = ShopSettings
    ) -> None:
        """`settings` may raise ComponentUnavailable."""
        self.identities = identities
        self.books = books
        self.settings = settings

    def read(self, body: Mapping[str, Any]) -> "Sale":
        """Raises a Problem if the request is invalid, or if nothing can be sold now."""
        settings = self.settings()
        # Only live settings offer a real payment method. Its order would be approved, and never be paid.
        if settings.is_live:
            log.error("an order is refused", error=_CANNOT_BILL)
            raise problems.ComponentUnavailable(f"Nothing was ordered: {_CANNOT_BILL}.")
        return Sale(self, self._parse(body, settings), settings, notify=False)

    def unavailable_methods(self, settings: ShopSettings) -> list[PaymentMethod]:
        """Returns those of the settings' payment methods with which an order would now be refused."""
        return list(settings.real_payment_methods)

    def _parse(self, body: Mapping[str, Any], settings: ShopSettings) -> CheckoutRequest:
        # The pause comes first, so that nobody corrects a request that would be refused anyway.
        if settings.is_paused:
            raise problems.OrdersPaused(settings.pause_notice)
        return parse_checkout(body, settings)


@dataclass(frozen=True)
class Sale:
    """One valid request, under the settings that applied when it arrived."""

    sales: Sales
    request: CheckoutRequest
    settings: ShopSettings
    # Whether the customer gets email about the order.
    notify: bool

    def price(self, order_id: str) -> PricedCheckout:
        """Raises a Problem if the order cannot have the price that the customer saw."""
        request = self.request
        settings = self.settings
        if request.shown_currency not in ("", settings.currency):
            raise problems.CurrencyChanged(
                f"The shop's prices are in {settings.currency}; nothing was ordered. Please reload them."
            )
        priced = price_items(request.items, self.sales.books, is_live=settings.is_live)
        check_currency(settings.currency, self.sales.settings)
        amounts = charges_for(priced.items, request.option, request.country, settings)
        if amounts.total_cents > AMOUNT_CENTS_MAX:
            raise problems.TotalTooHigh("The order total exceeds the limit for a single payment.")
        if request.shown_total_cents is not None and amounts.total_cents > request.shown_total_cents:
            raise problems.TotalRaised(
                "The order total is higher than the one shown; nothing was ordered.", total_cents=amounts.total_cents
            )
        from_lab = priced.is_lab_book and request.payment_method.is_simulated
        return PricedCheckout(
            order_id=order_id,
            request=request,
            requested=priced.requested,
            items=priced.items,
            unknown_titles=priced.unknown_titles,
            customer_hash=self.sales.identities.customer_hash(request.customer.contact),
            currency=settings.currency,
            notify=self.notify and not from_lab,
            from_lab=from_lab,
            **amounts.order_fields(),
        )

    def with_terms(self, order: QueuedOrder, client: Client, *, timeout_s: float) -> QueuedOrder:
        """Adds the terms of payment to a verified order. Raises RequestInvalid, ComponentUnavailable."""
        assert self.request.payment_method.is_simulated, "a real payment needs a bill"
        return order

    @property
    def limits(self) -> UnpaidLimits | None:
        """The limits on unpaid copies that the queue applies to the order. A simulated payment is never due."""
        return None

    def refusal(self, order: QueuedOrder, error: ResourceExhausted) -> problems.Problem | None:
        """Explains the queue's error if one of `limits` caused it."""
        return None
