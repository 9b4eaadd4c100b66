"""A fake orchestrator with scripted responses. It serves utils/api/bookstore.yaml over real HTTP, with CORS.

The real `Pages` renders the book pages from the fake's catalogue.
"""

import contextlib
import json
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

from flask import Flask, Response, request

from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from orchestrator.api.checkout_check import check_checkout
from orchestrator.api.responses import book_response, json_response, problem_response, shop_response
from orchestrator.api.schemas import parse_quote
from orchestrator.catalogue.part import Part, part_of
from orchestrator.model.problems import ComponentUnavailable, Problem
from orchestrator.storefront.basket import basket_page
from orchestrator.storefront.brand import brand_files
from orchestrator.storefront.covers import cover_images
from orchestrator.storefront.info import info_pages
from orchestrator.storefront.pages import catalogue_pages
from tests.support.frontend.fake_catalogue import FakeCatalogue
from utils.domain.order import PaymentMethod, PricedItem
from utils.rpc.errors import NotFound
from utils.settings.charges import charges_for, items_cents

ORDER_ID = "4f1d2c3b4a5968778695a4b3c2d1e0f1"
LINKS = OrderLinks("the key of the fake orchestrator")
ORDER_PATH = LINKS.page_path(ORDER_ID)
PENDING = {"orderId": ORDER_ID, "status": "PENDING", "suggestedBooks": [], "reasons": [], "riskScore": 3}
APPROVED = {
    **PENDING,
    "status": "Order Approved",
    "orderNumber": "001-041",
    "confirmationCode": "PAY-7K2Q-9XMD",
    "amountCents": 3097,
    "suggestedBooks": [
        {"bookId": "dune", "title": "Dune", "author": "Frank Herbert"},
        {"bookId": "foundation", "title": "Foundation", "author": "Isaac Asimov"},
    ],
}


def rejected(*reasons: tuple[str, str, str]) -> dict[str, Any]:
    """Returns the state of a rejected order. Each reason is `(code, message, field)`."""
    return {**PENDING, "status": "Order Rejected", "reasons": reason_objects(*reasons)}


def refusal(code: str, message: str, *reasons: tuple[str, str, str]) -> dict[str, Any]:
    """Returns the body of an error response."""
    error: dict[str, Any] = {"code": code, "message": message}
    if reasons:
        error["reasons"] = reason_objects(*reasons)
    return {"error": error}


def reason_objects(*reasons: tuple[str, str, str]) -> list[dict[str, str]]:
    return [{"code": code, "message": message, "field": pointer} for code, message, pointer in reasons]


def _no_image(digest: str) -> bytes:
    raise NotFound(digest)


@dataclass
class Posted:
    """A checkout request that the fake received."""

    key: str
    body: dict[str, Any]


@dataclass
class FakeOrchestrator(FakeCatalogue):
    """Holds the scripted responses and records the requests. The last of `order_states` repeats."""

    checkout_responses: list[tuple[int, dict[str, Any]]] = field(default_factory=list)
    order_states: list[dict[str, Any]] = field(default_factory=lambda: [PENDING, APPROVED])
    posted: list[Posted] = field(default_factory=list)
    # The bodies of POST /v2/checkout/check, which applies the real rules unless it is unavailable.
    checked: list[dict[str, Any]] = field(default_factory=list)
    check_unavailable: bool = False
    # The image at each path below /covers/.
    covers: dict[str, bytes] = field(default_factory=dict)
    # The fake accepts this many checkouts and then closes their connections without responding.
    hang_up: int = 0
    # The idempotency keys of the checkouts that the fake accepted but did not respond to.
    arrived: set[str] = field(default_factory=set)
    # If True, POST /v2/checkout/outcome responds with 503.
    outcome_unavailable: bool = False
    # Orders stay pending until this is set.
    may_complete: threading.Event = field(default_factory=threading.Event)
    unavailable: tuple[PaymentMethod, ...] = ()
    # The response to a cancellation, which also becomes the order's state.
    cancelled: dict[str, Any] = field(default_factory=dict)
    # The Retry-After of every 503.
    retry_after_s: int = 1
    port: int = 0

    def start(self) -> None:
        """Listens on a free port the first time, and on the same port after a restart."""
        fake = self
        pages = Flask(__name__)
        pages.register_error_handler(Problem, problem_response)
        pages.register_error_handler(404, lambda _: (refusal("not_found", "There is nothing here."), 404))
        pages.register_blueprint(cover_images(_no_image, self.cache.book))
        pages.post("/v2/checkout/check")(self.check)
        site = ShopSite(lambda: self.settings)
        # The real page needs the queue's record. This one has only its frame and scripts.
        pages.get(ORDER_PATH)(lambda: site.page("order_problem.html", heading="The order's page", text=""))
        for group in (
            catalogue_pages(site, self.cache, self.discovery),
            basket_page(site),
            brand_files(site),
            info_pages(site),
        ):
            pages.register_blueprint(group)

        class Handler(_Handler):
            orchestrator = fake
            app = pages

        self._server = ThreadingHTTPServer(("127.0.0.1", self.port), Handler)
        self._server.daemon_threads = True
        self.port = self._server.server_address[1]
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Connections are refused from now on."""
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    def books(self, query: dict[str, list[str]]) -> dict[str, Any]:
        part = part_of(*(query.get(name, []) for name in ("offset", "limit", "title", "id", "originalTitle")))
        return self.cache.books(part or Part())

    def quote(self, body: dict[str, Any]) -> dict[str, Any]:
        prices = {book.book_id: book.price_cents for book in self.catalogue}
        items = [PricedItem(item["bookId"], item["quantity"], prices[item["bookId"]]) for item in body["items"]]
        asked = parse_quote(body, self.settings)
        options = []
        for option in asked.options:
            charges = charges_for(items, option, asked.country, self.settings)
            amounts = {"shippingCents": charges.shipping_cents, "totalCents": charges.total_cents}
            tax = {"taxCents": charges.tax_cents, "taxPercent": charges.tax_percent or "0"}
            terms = {"time": option.time, "freeFromCents": option.free_from_cents}
            options.append({"name": option.name, "collect": option.collect, **terms, **amounts, **tax})
        return {"currency": self.settings.currency, "itemsCents": items_cents(items), "options": options}

    def check(self) -> Response:
        self.checked.append(request.get_json())
        if self.check_unavailable:
            raise ComponentUnavailable("The catalogue is still loading. Please try again.")
        return json_response({"reasons": check_checkout(self.checked[-1], self.settings)})

    def recommend(self, query: dict[str, list[str]]) -> tuple[int, dict[str, Any]]:
        try:
            books = self.discovery.recommend(query["id"], [], query["limit"]).books
        except ComponentUnavailable as problem:
            return 503, refusal("unavailable", problem.message)
        found = list(map(book_response, books))
        for book in found[: self.reasons_max]:
            book["reason"] = self.reason
        return 200, {"books": found, "source": "vectors"}

    def outcome(self, key: str) -> tuple[int, dict[str, Any]]:
        if self.outcome_unavailable:
            return 503, refusal("unavailable", "The order's status is temporarily unavailable.")
        if key in self.arrived:
            return 200, {**self.order(), "orderPath": ORDER_PATH}
        return 200, rejected(("withdrawn", "It did not arrive.", ""))

    def order(self) -> dict[str, Any]:
        """Returns the next of `order_states`. The last one repeats."""
        if not self.may_complete.is_set():
            return PENDING
        return self.order_states.pop(0) if len(self.order_states) > 1 else self.order_states[0]


class _Handler(BaseHTTPRequestHandler):
    orchestrator: FakeOrchestrator
    app: Flask
    # HTTP/1.0 closes each connection after one request, so none stays open after `stop`.
    protocol_version = "HTTP/1.0"

    def do_OPTIONS(self) -> None:
        self.send_response(204)
        self.send_header("Access-Control-Allow-Methods", "GET, POST")
        self.send_header("Access-Control-Allow-Headers", "Content-Type, Idempotency-Key, Prefer")
        self.end_headers()

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        query = parse_qs(url.query)
        if url.path == "/v2/shop":
            shop = self.orchestrator
            self._respond(200, shop_response(shop.settings, sends_email=False, unavailable=shop.unavailable))
        elif url.path == "/books":
            self._respond(200, self.orchestrator.books(query))
        elif url.path == "/books/recommendations":
            self._respond(*self.orchestrator.recommend(query))
        elif image := self.orchestrator.covers.get(url.path):
            self._send(200, image, {"Content-Type": "image/webp", "Cache-Control": "max-age=60"})
        elif self.path == f"/v2/orders/{ORDER_ID}":
            self._respond(200, self.orchestrator.order())
        elif url.path.startswith("/v2/orders/"):
            self._respond(404, refusal("order_not_found", "This is not a valid order id."))
        else:
            self._forward()

    def do_POST(self) -> None:
        if self.path == "/v2/checkout/outcome":
            self._respond(*self.orchestrator.outcome(self.headers["Idempotency-Key"]))
            return
        if self.path == f"/v2/orders/{ORDER_ID}/cancel":
            self.orchestrator.order_states = [self.orchestrator.cancelled]
            self._respond(200, self.orchestrator.cancelled)
            return
        if self.path not in ("/v2/quote", "/v2/checkout"):
            self._forward()
            return
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v2/quote":
            self._respond(200, self.orchestrator.quote(body))
            return
        self.orchestrator.posted.append(Posted(self.headers["Idempotency-Key"], body))
        if self.orchestrator.hang_up:
            self.orchestrator.hang_up -= 1
            self.orchestrator.arrived.add(self.headers["Idempotency-Key"])
            self.close_connection = True
            return
        accepted = (200, {"orderId": ORDER_ID, "orderNumber": "001-041", "status": "PENDING", "orderPath": ORDER_PATH})
        self._respond(
            *(self.orchestrator.checkout_responses.pop(0) if self.orchestrator.checkout_responses else accepted)
        )

    def _forward(self) -> None:
        """Lets the orchestrator's real views respond."""
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        page = self.app.test_client().open(self.path, method=self.command, data=body, headers=dict(self.headers))
        self._send(page.status_code, page.data, dict(page.headers))

    def end_headers(self) -> None:
        self.send_header("Access-Control-Allow-Origin", "*")
        super().end_headers()

    def _respond(self, status: int, body: dict[str, Any]) -> None:
        headers = {"Content-Type": "application/json", "Access-Control-Expose-Headers": "Retry-After"}
        if status == 503:
            headers["Retry-After"] = str(self.orchestrator.retry_after_s)
        self._send(status, json.dumps(body).encode(), headers)

    def _send(self, status: int, body: bytes, headers: dict[str, str]) -> None:
        # The browser may have cancelled the request.
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            for name, value in {**headers, "Content-Length": str(len(body))}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 (the base class's name)
        """Suppresses the request log."""
