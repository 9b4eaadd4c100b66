"""Gives the checkout flow (checkout.py) the shop's settings, prices, bills and email."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from bookstore.shop.extensions.orchestrator.billing import Billing, too_many_unpaid
from bookstore.shop.extensions.orchestrator.customers.cancellation import CancellingLookup
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.api.schemas import parse_checkout
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.checkout import CheckoutFlow, Sleep, Ticket, Verifier
from orchestrator.clients.groups import OrderGroups
from orchestrator.clients.order_queue import BlockingOrderQueue
from orchestrator.deadline import ShutdownDeadline
from orchestrator.identity import Client, Identities
from orchestrator.model import problems
from orchestrator.model.stages import CheckoutRequest, PricedCheckout
from orchestrator.pricing import check_currency, price_items
from orchestrator.status.order_lookup import CheckoutLimits
from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.order import IN_SHOP, QueuedOrder, UnpaidLimits
from utils.rpc.errors import ResourceExhausted
from utils.settings.charges import charges_for
from utils.settings.schema import ShopSettings
from utils.storage.sealing import Sealer


class ShopCheckout(CheckoutFlow, CancellingLookup):
    """The checkout flow, with each request read and priced under the shop's current settings."""

    def __init__(
        self,
        *,
        identities: Identities,
        books: BookFinder,
        verifier: Verifier,
        queue: BlockingOrderQueue,
        sealer: Sealer,
        limits: CheckoutLimits | None = None,
        shutdown: ShutdownDeadline | None = None,
        sleep: Sleep | None = None,
        settings: Callable[[], ShopSettings] = ShopSettings,
        billing: Billing | None = None,
        sends_email: bool = False,
        awaits_mail_server: bool = False,
        groups: OrderGroups | None = None,
        require_intact: Callable[[], None] = lambda: None,
    ) -> None:
        """`settings` and `require_intact` may raise ComponentUnavailable. A live shop needs `billing`.

        With `awaits_mail_server`, a live shop's orders get email although none can be sent yet.
        """
        super().__init__(
            identities=identities,
            read_sale=self._sale,
            verifier=verifier,
            queue=queue,
            sealer=sealer,
            limits=limits,
            shutdown=shutdown,
            sleep=sleep,
            groups=groups,
        )
        self._settings = settings
        self._billing = billing
        self.sends_email = sends_email
        self._awaits_mail_server = awaits_mail_server
        self._books = books
        self._require_intact = require_intact

    def accept(self, ticket: Ticket, body: Mapping[str, Any]) -> ShopRecord:
        # With the wrong key, a repeated checkout would get another order id.
        self._require_intact()
        return super().accept(ticket, body)

    def _sale(self, body: Mapping[str, Any]) -> "_ShopSale":
        settings = self._settings()
        # The pause comes first, so that nobody corrects a request that would be refused anyway.
        if settings.is_paused:
            raise problems.OrdersPaused(settings.pause_notice)
        request = parse_checkout(body, settings)
        notify = self.sends_email or (self._awaits_mail_server and settings.is_live)
        return _ShopSale(request, settings, self._settings, self._books, self._billing, self._identities, notify)


@dataclass(frozen=True)
class _ShopSale:
    """See `Sale` for the documentation of the methods."""

    request: CheckoutRequest
    settings: ShopSettings
    current_settings: Callable[[], ShopSettings]
    books: BookFinder
    billing: Billing | None
    identities: Identities
    notify: bool

    @property
    def limits(self) -> UnpaidLimits | None:
        return None if self.request.payment_method.is_simulated else self.settings.unpaid_limits

    def price(self, order_id: str) -> PricedCheckout:
        request = self.request
        settings = self.settings
        if request.shown_currency not in ("", settings.currency):
            raise problems.CurrencyChanged(
                f"The shop's prices are in {settings.currency}; nothing was ordered. Please reload them."
            )
        priced = price_items(request.items, self.books, is_live=settings.is_live)
        check_currency(settings.currency, self.current_settings)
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
            customer_hash=self.identities.customer_hash(request.customer.contact),
            currency=settings.currency,
            notify=self.notify and not from_lab,
            from_lab=from_lab,
            **amounts.order_fields(),
        )

    def with_terms(self, order: QueuedOrder, client: Client, *, timeout_s: float) -> QueuedOrder:
        if self.request.payment_method.is_simulated:
            return order
        assert self.billing is not None, "a live shop cannot write bills"
        country = IN_SHOP if self.request.option.collect else self.request.country
        return self.billing.billed(order, self.settings, client, country, timeout_s=timeout_s)

    def refusal(self, order: QueuedOrder, error: ResourceExhausted) -> problems.Problem | None:
        limit = error.metadata.get("unpaid")
        return too_many_unpaid(limit, order, self.limits) if limit and self.limits else None
