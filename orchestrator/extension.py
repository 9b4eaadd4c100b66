"""The parts of the orchestrator that the shop replaces or adds to (utils/extensions.py)."""

from contextlib import ExitStack
from dataclasses import dataclass
from functools import cached_property

from flask import Blueprint

from orchestrator.api.order_responses import OrderResponses
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.clients.groups import OrderGroups
from orchestrator.clients.order_queue import BlockingOrderQueue
from orchestrator.config import OrchestratorConfig
from orchestrator.deadline import ShutdownDeadline
from orchestrator.identity import Identities
from orchestrator.routes import Routes
from orchestrator.sale import Sales
from orchestrator.storefront.site import Site
from utils.rpc.blocking import BlockingRuntime
from utils.storage.sealing import Sealer


@dataclass(kw_only=True)
class Extension:
    """The checkout alone. composition.py passes in the fields, and connects the parts that the methods build."""

    config: OrchestratorConfig
    runtime: BlockingRuntime
    shutdown: ShutdownDeadline
    groups: OrderGroups
    identities: Identities
    sealer: Sealer
    catalogue: CatalogueCache
    finder: BookFinder

    @cached_property
    def queue(self) -> BlockingOrderQueue:
        """The client of the order queue, which decides what type its records have."""
        return BlockingOrderQueue(self.runtime, self.config.order_queue, self.groups, self.sealer, self.shutdown)

    @cached_property
    def sales(self) -> Sales:
        """Prices each request, and decides how it is paid."""
        return Sales(self.identities, self.finder, self.catalogue.settings)

    @cached_property
    def order_responses(self) -> OrderResponses:
        return OrderResponses()

    @cached_property
    def site(self) -> Site:
        """The templates and the layout of the storefront's pages."""
        return Site(self.catalogue.listed_settings, self.config.shop_url)

    def start(self, routes: Routes, stack: ExitStack) -> tuple[Blueprint, ...]:
        """Starts background tasks, which `stack` must stop, and returns further routes."""
        return ()
