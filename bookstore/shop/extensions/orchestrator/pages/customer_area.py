"""Puts together the pages on which customers follow their orders."""

import time
from collections.abc import Callable
from typing import Final

from flask import Blueprint, request

from bookstore.shop.extensions.orchestrator.customers.anonymous_requests import Acknowledge, AnonymousRequests
from bookstore.shop.extensions.orchestrator.customers.cancellation import Cancellation
from bookstore.shop.extensions.orchestrator.customers.customer_requests import CustomerRequests
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.pages.invoices import invoice_pages
from bookstore.shop.extensions.orchestrator.pages.order_forms import OrderForms
from bookstore.shop.extensions.orchestrator.pages.order_pages import OrderPages
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from bookstore.shop.extensions.orchestrator.queue_client import ShopQueue
from orchestrator.deadline import ShutdownDeadline
from orchestrator.identity import Identities
from orchestrator.status.order_lookup import CheckoutLimits, OrderLookup
from utils.storage.sealing import Sealer

# The web server gives up after 10 s, and these pages have only the eight threads of their lane.
# A cancellation waits for two requests to Stripe.
_LIMITS: Final = CheckoutLimits(wait_s=5.0, waiting_max=4)


def customer_area(
    site: ShopSite,
    queue: ShopQueue,
    sealer: Sealer,
    key: str,
    *,
    sends_email: bool,
    shutdown: ShutdownDeadline | None = None,
    sleep: Callable[[float], object] = time.sleep,
    acknowledge: Acknowledge | None = None,
) -> tuple[Blueprint, ...]:
    """`key` is ORDER_ID_KEY."""
    identities, links = Identities(key), OrderLinks(key)

    def visitor() -> str:
        return identities.client_hash(request.remote_addr or "")

    requests = CustomerRequests(queue, identities, sealer, sends_email=sends_email)
    lookup = OrderLookup(identities=identities, queue=queue, limits=_LIMITS, shutdown=shutdown)
    pages = OrderPages(site, lookup, Cancellation(lookup, queue), requests, links)
    anonymous = AnonymousRequests(requests, sleep, acknowledge)
    forms = OrderForms(site, pages, requests, anonymous, visitor=visitor, sends_email=sends_email)
    return pages.blueprint(), forms.blueprint(), invoice_pages(site, queue, links, sealer)
