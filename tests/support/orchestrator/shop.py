"""The orchestrator's Flask application on in-memory fakes, for the tests of its routes."""

from typing import Any

from flask import Flask, Response
from flask.testing import FlaskClient
from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.billing import Billing
from bookstore.shop.extensions.orchestrator.customers.cancellation import cancel_route
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.responses import ShopResponses
from bookstore.shop.extensions.orchestrator.sale import ShopSales
from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.app import create_app
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.catalogue.discovery import Discovery
from orchestrator.checkout import CheckoutFlow
from orchestrator.clients.database import Stock
from orchestrator.identity import Identities
from orchestrator.model.readiness import Component
from orchestrator.routes import Routes
from orchestrator.status.order_lookup import CheckoutLimits
from orchestrator.verification import Verdict
from tests.support.orchestrator.api import check_response
from tests.support.orchestrator.fakes import (
    PASSED,
    SEALER,
    FakeDatabase,
    FakeGuide,
    FakeHistories,
    FakeProvider,
    FakeQueue,
    FakeVerifier,
    body,
)
from utils.catalogue import CatalogueBook
from utils.clocks.vector_clock import VectorClock
from utils.domain.delivery import DeliveryOption
from utils.domain.order import BillTerms, Reason, UnpaidLimits
from utils.settings.schema import OnCollection, Pause, Prepayment, ShopSettings, Stripe, Tax, Texts

LINKS = OrderLinks("a secret of some length")
PAGE = "http://localhost:8080"
FRAUD = Verdict((Reason("fraud_domain", "We suspect fraud.", "/user/contact"),), 95, VectorClock(), None, ())
URL = "https://quay-books.example"
PAY_URL = "https://checkout.stripe.example/pay"
SETTINGS = ShopSettings(
    name="Quay Books",
    address="2 Pier Road\nWhitby\nUnited Kingdom",
    url=URL,
    currency="GBP",
    texts=Texts(terms="We ship within two days."),
    tax=Tax("0", {"DE": "7"}),
    delivery=(
        DeliveryOption("Standard", ("DE",), 750, 200),
        DeliveryOption("Standard", ("GB",), 290, 50, 4000),
        DeliveryOption("Collection", collect=True),
    ),
    stripe=Stripe(minutes=40),
    prepayment=Prepayment("Quay Books", "GB82WEST12345698765432", days=7),
    on_collection=OnCollection(days=14),
    unpaid_limits=UnpaidLimits(5, 10, 20),
)
PAUSED = replace(SETTINGS, pause=Pause(active=True, message="Back on <b>Monday</b>."))
ORDER = "/v2/orders/{orderId}"


class AppOnFakes:
    """The Flask application with in-memory fakes for all other services."""

    def __init__(self, *, sends_email: bool = False, awaits_mail_server: bool = False, **limits: Any) -> None:
        self.queue = FakeQueue()
        self.verifier = FakeVerifier(PASSED)
        self.database = FakeDatabase(
            {"Book A": 1000, "Book B": 250}, {"Book A": Stock(9, 3, 2), "A/B?": Stock(1, 1, 0)}
        )
        self.histories = FakeHistories()
        self.components = {"payment": Component(ready=True, detail="serving")}
        book = CatalogueBook("book-a", "Book A", "An Author", 1999, 1, 1, ("fiction",), "words " * 10)
        self.follower = CatalogueFollower(self.database, (book,))
        self.follower.refresh()
        self.catalogue = CatalogueCache(self.follower)
        self.finder = BookFinder(self.database, self.follower)
        self.guide = FakeGuide()
        self.provider = FakeProvider()
        identities = Identities("a secret of some length")
        sales = ShopSales(
            identities,
            self.finder,
            self.catalogue.settings,
            Billing(identities, self.provider, [PAGE]),
            sends_email=sends_email,
            awaits_mail_server=awaits_mail_server,
        )
        self.checkout = checkout = CheckoutFlow(
            identities=identities,
            sales=sales,
            verifier=self.verifier,
            queue=self.queue,
            sealer=SEALER,
            limits=CheckoutLimits(**limits),
        )
        discovery = Discovery(self.guide, self.finder)
        routes = Routes(
            checkout,
            self.catalogue,
            discovery,
            self.histories,
            lambda: self.components,
            finder=self.finder,
            order_responses=ShopResponses(LINKS),
        )
        self.app: Flask = create_app(
            routes, cancel_route(routes, self.queue), cors_origins=[PAGE], shop_url=self.catalogue.shop_url
        )
        self.client: FlaskClient = self.app.test_client()

    def post(self, path: str = "/checkout", *, headers: dict[str, str] | None = None, **changes: Any) -> Response:
        return self.checked("post", path, self.client.post(path, json=body(**changes), headers=headers))

    def get(self, path: str, described: str | None = None, **headers: str) -> Response:
        return self.checked("get", described or path, self.client.get(path, headers=headers))

    @staticmethod
    def checked(method: str, path: str, response: Any) -> Response:
        """Validates the response against the OpenAPI description and returns it."""
        check_response(method, path, response)
        checked: Response = response
        return checked


class LiveShop(AppOnFakes):
    """Stripe opens or closes its page as soon as a request waits for that."""

    def __init__(self, settings: ShopSettings | None = SETTINGS, **limits: Any) -> None:
        super().__init__(**limits)
        self.approve = self.queue.on_wait
        self.queue.on_wait = self._next_step
        if settings:
            self.import_settings(settings)

    def _next_step(self, record: ShopRecord) -> None:
        if record.bill is None:
            self.approve(record)
        elif record.bill.closing:
            self.queue.change_bill(record.order_id, bill_events.Expired("cs_1"))
            self.queue.change_bill(record.order_id, bill_events.Restocked())
        else:
            self.queue.change_bill(record.order_id, bill_events.Opened("cs_1", PAY_URL, record.bill.due_at_ms))

    def import_settings(self, settings: ShopSettings) -> None:
        self.database.store_settings(settings)
        self.follower.refresh()

    def order(self, method: str = "stripe", path: str = "/checkout", **changes: Any) -> Response:
        return self.post(path, **{"paymentMethod": method, "shippingMethod": ""} | changes)

    def state(self, order_id: str) -> Any:
        return self.get(f"/v2/orders/{order_id}", ORDER).get_json()

    def cancel(self, order_id: str) -> Response:
        return self.checked("post", f"{ORDER}/cancel", self.client.post(f"/v2/orders/{order_id}/cancel"))

    def quote(self, **request: Any) -> Response:
        return self.checked("post", "/quote", self.client.post("/quote", json={"items": body()["items"], **request}))

    def terms(self, response: Response) -> BillTerms:
        order = self.queue.records[response.get_json()["orderId"]].order
        assert order is not None
        assert order.terms is not None
        return order.terms


def error(response: Response) -> tuple[int, str]:
    return response.status_code, response.get_json()["error"]["code"]
