"""Gives the checkout's sales their bills, their limits on unpaid copies, and their email."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from bookstore.shop.extensions.orchestrator.billing import Billing, too_many_unpaid
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.identity import Client, Identities
from orchestrator.model.problems import Problem
from orchestrator.sale import Sale, Sales
from utils.domain.order import IN_SHOP, PaymentMethod, QueuedOrder, UnpaidLimits
from utils.rpc.errors import ResourceExhausted
from utils.settings.schema import ShopSettings


class ShopSales(Sales):
    def __init__(
        self,
        identities: Identities,
        books: BookFinder,
        settings: Callable[[], ShopSettings],
        billing: Billing,
        *,
        sends_email: bool = False,
        awaits_mail_server: bool = False,
    ) -> None:
        """With `awaits_mail_server`, a live shop's orders get email although none can be sent yet."""
        super().__init__(identities, books, settings)
        self.sends_email = sends_email
        self._billing = billing
        self._awaits_mail_server = awaits_mail_server

    def read(self, body: Mapping[str, Any]) -> Sale:
        settings = self.settings()
        request = self._parse(body, settings)
        notify = self.sends_email or (self._awaits_mail_server and settings.is_live)
        if request.payment_method.is_simulated:
            return Sale(self, request, settings, notify)
        return _BilledSale(self, request, settings, notify, self._billing)

    def unavailable_methods(self, settings: ShopSettings) -> list[PaymentMethod]:
        return self._billing.unavailable_methods(settings)


@dataclass(frozen=True)
class _BilledSale(Sale):
    """A sale with a real payment method."""

    billing: Billing

    def with_terms(self, order: QueuedOrder, client: Client, *, timeout_s: float) -> QueuedOrder:
        country = IN_SHOP if self.request.option.collect else self.request.country
        return self.billing.billed(order, self.settings, client, country, timeout_s=timeout_s)

    @property
    def limits(self) -> UnpaidLimits | None:
        return self.settings.unpaid_limits

    def refusal(self, order: QueuedOrder, error: ResourceExhausted) -> Problem | None:
        limit = error.metadata.get("unpaid")
        return too_many_unpaid(limit, order, self.limits) if limit and self.limits else None
