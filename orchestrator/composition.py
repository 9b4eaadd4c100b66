"""Builds the Flask application and its gRPC clients from the configuration."""

from contextlib import ExitStack, closing

from flask import Flask

from orchestrator.app import create_app
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.catalogue.discovery import Discovery
from orchestrator.checkout import CheckoutFlow
from orchestrator.clients.cross_check import CrossCheckClient
from orchestrator.clients.database import BlockingDatabase
from orchestrator.clients.groups import OrderGroups
from orchestrator.clients.history import HistoryClient
from orchestrator.clients.probes import ReadinessProber
from orchestrator.clients.suggestions import SuggestionsClient
from orchestrator.clients.verification import VerificationService
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.config import OrchestratorConfig
from orchestrator.deadline import ShutdownDeadline
from orchestrator.extension import Extension
from orchestrator.identity import Identities
from orchestrator.routes import Routes
from orchestrator.status.order_lookup import CheckoutLimits
from orchestrator.storefront.basket import basket_page
from orchestrator.storefront.brand import brand_files
from orchestrator.storefront.covers import cover_images
from orchestrator.storefront.info import info_pages
from orchestrator.storefront.pages import catalogue_pages
from orchestrator.verification import Verification
from utils.catalogue import sample_books
from utils.clocks.history import DATABASE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.cluster.topology import split_addresses
from utils.extensions import load_extension
from utils.rpc.blocking import BlockingRuntime
from utils.storage.sealing import Sealer


def compose(config: OrchestratorConfig, shutdown: ShutdownDeadline) -> tuple[Flask, ExitStack, BlockingRuntime]:
    """Returns the application, an ExitStack to close after its last request, and the event loop of its calls."""
    stack = ExitStack()
    runtime = stack.enter_context(closing(BlockingRuntime()))
    verifiers = {
        VerificationService.TRANSACTION_VERIFICATION: config.transaction_verification,
        VerificationService.FRAUD_DETECTION: config.fraud_detection,
        VerificationService.SUGGESTIONS: config.suggestions,
    }
    groups = OrderGroups()
    verification_client = stack.enter_context(closing(VerificationClient(runtime, verifiers)))
    suggestions = SuggestionsClient(runtime, config.suggestions)
    database = BlockingDatabase(runtime, config.db_nodes)
    clusters, participants = _clusters_and_participants(config)
    # PostgreSQL needs no probe: the suggestions service is healthy only once PostgreSQL has the books.
    services = {str(name): address for name, address in verifiers.items()} | participants
    prober = ReadinessProber(runtime, clusters, services)

    follower = CatalogueFollower(database, sample_books(), shop_url=config.shop_url)
    follower.start()
    stack.callback(follower.close)
    catalogue = CatalogueCache(follower)
    finder = BookFinder(database, follower)

    verification = Verification(
        verification_client,
        node_id=config.node_id,
        timeout_s=config.verification_timeout_s,
        live_shop_uses_model=config.live_shop_uses_model,
        groups=groups,
    )
    stack.callback(verification.close)
    identities = Identities(config.order_id_key)
    sealer = Sealer([*config.delivery_key.split(), config.order_id_key])
    extension = load_extension("orchestrator", Extension)(
        config=config,
        runtime=runtime,
        shutdown=shutdown,
        groups=groups,
        identities=identities,
        sealer=sealer,
        catalogue=catalogue,
        finder=finder,
    )
    witnesses = stack.enter_context(closing(CrossCheckClient(runtime, config.order_queue, config.order_id_key)))
    checkout = CheckoutFlow(
        identities=identities,
        sales=extension.sales,
        verifier=verification,
        queue=extension.queue,
        sealer=sealer,
        limits=CheckoutLimits(
            wait_s=config.checkout_wait_s,
            # Long polls may use only three quarters of the threads, so that other requests can still be served.
            waiting_max=config.http_threads * 3 // 4,
        ),
        shutdown=shutdown,
        groups=groups,
        require_intact=witnesses.require,
    )

    discovery = Discovery(suggestions, finder)
    routes = Routes(
        checkout,
        catalogue,
        discovery,
        HistoryClient(runtime, clusters, participants, extension.queue.read_record),
        lambda: prober() | witnesses.components(),
        finder=finder,
        checkout_probe=lambda: prober.checkout() | witnesses.components(),
        order_responses=extension.order_responses,
    )

    site = extension.site
    blueprints = (
        cover_images(suggestions.image, catalogue.book),
        catalogue_pages(site, catalogue, discovery),
        basket_page(site),
        brand_files(site),
        info_pages(site),
        *extension.start(routes, stack),
    )
    app = create_app(routes, *blueprints, cors_origins=config.cors_origins, shop_url=catalogue.shop_url)
    return app, stack, runtime


def _clusters_and_participants(config: OrchestratorConfig) -> tuple[dict[str, tuple[str, ...]], dict[str, str]]:
    """Returns the addresses of the clusters, and of the unreplicated participants. Payment can be either."""
    clusters = {ORDER_QUEUE: config.order_queue, ORDER_EXECUTOR: config.order_executor, DATABASE: config.db_nodes}
    participants = dict(config.participants or {})
    payment_nodes = split_addresses(config.payment_service)
    if len(payment_nodes) > 1:
        clusters["payment"] = payment_nodes
    else:
        participants = {"payment": payment_nodes[0], **participants}
    return clusters, participants
