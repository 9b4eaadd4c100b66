"""Connects the shop's bills, email and order pages to the orchestrator."""

from contextlib import ExitStack
from functools import cached_property

from flask import Blueprint

from bookstore.shop.extensions.orchestrator.billing import Billing
from bookstore.shop.extensions.orchestrator.customers.cancellation import cancel_route
from bookstore.shop.extensions.orchestrator.mail.tasks import start_mailer
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.pages.customer_area import customer_area
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from bookstore.shop.extensions.orchestrator.provider import ProviderClient
from bookstore.shop.extensions.orchestrator.queue_client import ShopQueue
from bookstore.shop.extensions.orchestrator.responses import ShopResponses
from bookstore.shop.extensions.orchestrator.sale import ShopSales
from orchestrator.extension import Extension
from orchestrator.routes import Routes
from utils.api.smtp_url import is_off


class ShopExtension(Extension):
    @cached_property
    def queue(self) -> ShopQueue:
        return ShopQueue(self.runtime, self.config.order_queue, self.groups, self.sealer, self.shutdown)

    @cached_property
    def sales(self) -> ShopSales:
        config = self.config
        provider = ProviderClient(self.runtime, config.payment_service)
        return ShopSales(
            self.identities,
            self.finder,
            self.catalogue.settings,
            Billing(self.identities, provider, config.cors_origins),
            sends_email=bool(config.smtp_url) and not is_off(config.smtp_url),
            awaits_mail_server=not config.smtp_url,
        )

    @cached_property
    def order_responses(self) -> ShopResponses:
        return ShopResponses(OrderLinks(self.config.order_id_key))

    @cached_property
    def site(self) -> ShopSite:
        return ShopSite(self.catalogue.listed_settings, self.config.shop_url)

    def start(self, routes: Routes, stack: ExitStack) -> tuple[Blueprint, ...]:
        config = self.config
        mail = start_mailer(
            self.runtime,
            config.order_queue,
            config.smtp_url,
            self.sealer,
            self.catalogue.known_settings,
            key=config.order_id_key,
            back_office_url=config.back_office_url,
        )
        stack.callback(mail.close)
        order_pages = customer_area(
            self.site,
            self.queue,
            self.sealer,
            config.order_id_key,
            sends_email=self.sales.sends_email,
            shutdown=self.shutdown,
            acknowledge=mail.acknowledge,
        )
        return cancel_route(routes, self.queue), *order_pages
