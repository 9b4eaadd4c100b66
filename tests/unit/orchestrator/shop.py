"""The orchestrator's Flask application on in-memory fakes, for the tests of its routes."""

from typing import Any

from flask import Flask, Response
from flask.testing import FlaskClient

from orchestrator.app import create_app
from orchestrator.billing import Billing
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.catalogue.discovery import Discovery
from orchestrator.checkout import Checkout, CheckoutLimits
from orchestrator.clients.database import Stock
from orchestrator.identity import Identities
from orchestrator.model.readiness import Component
from orchestrator.order_links import OrderLinks
from orchestrator.routes import Routes
from orchestrator.verification import Verdict
from orchestrator.web.origins import Origins
from tests.unit.orchestrator.api import check_response
from tests.unit.orchestrator.fakes import (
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
from utils.domain.order import Reason
from utils.rpc.errors import Unavailable

UNAVAILABLE = Unavailable("gone")
LINKS = OrderLinks("a secret of some length")
PAGE = "http://localhost:8080"
FRAUD = Verdict((Reason("fraud_domain", "We suspect fraud.", "/user/contact"),), 95, VectorClock(), None, ())


class Shop:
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
        self.checkout = checkout = Checkout(
            identities=identities,
            books=self.finder,
            verifier=self.verifier,
            queue=self.queue,
            sealer=SEALER,
            limits=CheckoutLimits(**limits),
            settings=self.catalogue.settings,
            billing=(billing := Billing(identities, self.provider, Origins([PAGE]))),
            sends_email=sends_email,
            awaits_mail_server=awaits_mail_server,
        )
        discovery = Discovery(self.guide, self.finder)
        routes = Routes(
            checkout,
            self.catalogue,
            discovery,
            self.histories,
            lambda: self.components,
            finder=self.finder,
            billing=billing,
            links=LINKS,
        )
        self.app: Flask = create_app(routes, cors_origins=[PAGE], shop_url=self.catalogue.shop_url)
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
