"""A fake orchestrator with scripted responses. It serves utils/api/bookstore.yaml over real HTTP, with CORS.

The real `Pages` renders the book pages from the fake's catalogue.
"""

import contextlib
import json
import threading
from collections.abc import Sequence
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

from flask import Flask

from orchestrator.model.problems import BookNotFound, Problem
from orchestrator.responses import problem_response, shop_response
from orchestrator.storefront.covers import Covers
from orchestrator.storefront.pages import Pages
from utils.catalogue import CatalogueBook, load_catalogue
from utils.catalogue.attributes import PUBLIC_FIELDS
from utils.domain.charges import charges_for, items_cents, options_serving
from utils.domain.order import PaymentMethod, PricedItem
from utils.domain.settings import ShopSettings
from utils.i18n.countries import country_code

# A fixed number of books, so that adding sample books does not affect these tests.
BOOKS = load_catalogue()[:40]
ORDER_ID = "4f1d2c3b4a5968778695a4b3c2d1e0f1"
PENDING = {"orderId": ORDER_ID, "status": "PENDING", "suggestedBooks": [], "reasons": [], "riskScore": 3}
APPROVED = {
    **PENDING,
    "status": "Order Approved",
    "confirmationCode": "PAY-7K2Q-9XMD",
    "amountCents": 4200,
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


@dataclass
class Posted:
    """A checkout request that the fake received."""

    key: str
    body: dict[str, Any]


@dataclass
class FakeOrchestrator:
    """Holds the scripted responses and records the requests. The last of `order_states` repeats."""

    checkout_responses: list[tuple[int, dict[str, Any]]] = field(default_factory=list)
    order_states: list[dict[str, Any]] = field(default_factory=lambda: [PENDING, APPROVED])
    stock: dict[str, int] = field(default_factory=dict)
    posted: list[Posted] = field(default_factory=list)
    # The image at each path below /covers/.
    covers: dict[str, bytes] = field(default_factory=dict)
    # The keys of the books found for each query. Any other query finds nothing.
    found: dict[str, list[str]] = field(default_factory=dict)
    ranking: str = "semantic"
    # The fake recommends the books with these keys for any basket, and leaves out those already in the basket.
    recommended: list[str] = field(default_factory=list)
    searches: list[str] = field(default_factory=list)
    baskets: list[list[str]] = field(default_factory=list)
    # If True, search and recommendations respond with 503.
    guide_unavailable: bool = False
    # The fake delays its response to each of these search queries until the test sets the query's event.
    held: dict[str, threading.Event] = field(default_factory=dict)
    # The fake accepts this many checkouts and then closes their connections without responding.
    hang_up: int = 0
    # The idempotency keys of the checkouts that the fake accepted but did not respond to.
    arrived: set[str] = field(default_factory=set)
    # If True, POST /v2/checkout/outcome responds with 503.
    outcome_unavailable: bool = False
    # Orders stay pending until this is set.
    may_complete: threading.Event = field(default_factory=threading.Event)
    settings: ShopSettings = field(default_factory=ShopSettings)
    unavailable: tuple[PaymentMethod, ...] = ()
    # The response to a cancellation, which also becomes the order's state.
    cancelled: dict[str, Any] = field(default_factory=dict)
    port: int = 0
    catalogue: Sequence[CatalogueBook] = BOOKS

    def start(self) -> None:
        """Listens on a free port the first time, and on the same port after a restart."""
        fake = self
        pages = Flask(__name__)
        pages.register_blueprint(Pages(self, "", lambda: self.settings).blueprint())
        pages.register_blueprint(Covers(self.covers.__getitem__, self.book).blueprint())
        pages.register_error_handler(Problem, problem_response)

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
        offset, limit = (int(query.get(name, [default])[0]) for name, default in (("offset", "0"), ("limit", "200")))
        if "id" in query:
            part = [book for book in self.catalogue if book.book_id in query["id"]]
        elif "originalTitle" in query:
            part = [book for book in self.catalogue if book.key in query["originalTitle"]]
        else:
            part = self.catalogue[offset : offset + limit]
        books = [self._entry(book) for book in part]
        return {"staleMs": 20, "total": len(self.catalogue), "currency": self.settings.currency, "books": books}

    def quote(self, body: dict[str, Any]) -> dict[str, Any]:
        prices = {book.book_id: book.price_cents for book in self.catalogue}
        items = [PricedItem(item["bookId"], item["quantity"], prices[item["bookId"]]) for item in body["items"]]
        country = country_code(body["country"]) or ""
        options = []
        for option in options_serving(self.settings.delivery, country):
            charges = charges_for(items, option, country, self.settings)
            amounts = {"shippingCents": charges.shipping_cents, "totalCents": charges.total_cents}
            tax = {"taxCents": charges.tax_cents, "taxPercent": charges.tax_percent or "0"}
            options.append({"name": option.name, "collect": option.collect, **amounts, **tax})
        return {"currency": self.settings.currency, "itemsCents": items_cents(items), "options": options}

    def book(self, book_id: str) -> dict[str, Any]:
        for book in self.catalogue:
            if book.book_id == book_id:
                editions = [other for other in self.catalogue if other.title == book.title and other is not book]
                return {**self._entry(book), "editions": [self._entry(other) for other in editions]}
        raise BookNotFound("We do not sell a book with this id.")

    def book_ids(self, offset: int, limit: int) -> tuple[list[str], int]:
        return [book.book_id for book in self.catalogue[offset : offset + limit]], len(self.catalogue)

    def _entry(self, book: CatalogueBook) -> dict[str, Any]:
        return {
            **{name: getattr(book, name) for name in PUBLIC_FIELDS},
            "bookId": book.book_id,
            "cover": book.cover and f"/covers/{book.cover}.webp",
            "priceCents": book.price_cents,
            "stock": self.stock.get(book.key, book.stock),
            "version": 1,
        }

    def _named(self, keys: list[str]) -> list[dict[str, str]]:
        books = {book.key: book for book in (*load_catalogue(), *self.catalogue)}
        return [{"bookId": books[key].book_id, "title": books[key].title, "author": books[key].author} for key in keys]

    def search(self, query: str) -> tuple[int, dict[str, Any]]:
        self.searches.append(query)
        if query in self.held:
            self.held[query].wait(20)
        if self.guide_unavailable:
            return 503, refusal("unavailable", "Search and recommendations are temporarily unavailable.")
        return 200, {"books": self._named(self.found.get(query, [])), "ranking": self.ranking}

    def recommend(self, book_ids: list[str], limit: int) -> tuple[int, dict[str, Any]]:
        self.baskets.append(book_ids)
        if self.guide_unavailable:
            return 503, refusal("unavailable", "Search and recommendations are temporarily unavailable.")
        books = [book for book in self._named(self.recommended) if book["bookId"] not in book_ids][:limit]
        return 200, {"books": books, "source": "vectors"}

    def outcome(self, key: str) -> tuple[int, dict[str, Any]]:
        if self.outcome_unavailable:
            return 503, refusal("unavailable", "The order's status is temporarily unavailable.")
        return 200, self.order() if key in self.arrived else rejected(("withdrawn", "It did not arrive.", ""))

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
        if url.path == "/shop":
            shop = self.orchestrator
            self._respond(200, shop_response(shop.settings, sends_email=False, unavailable=shop.unavailable))
        elif url.path == "/books":
            self._respond(200, self.orchestrator.books(query))
        elif url.path == "/books/search":
            self._respond(*self.orchestrator.search(query["q"][0]))
        elif url.path == "/books/recommendations":
            self._respond(*self.orchestrator.recommend(query["id"], int(query["limit"][0])))
        elif url.path.startswith(("/book/", "/covers/generated/", "/sitemap", "/robots.txt")):
            page = self.app.test_client().get(self.path, headers=dict(self.headers))
            self._send(page.status_code, page.data, dict(page.headers))
        elif image := self.orchestrator.covers.get(url.path):
            self._send(200, image, {"Content-Type": "image/webp", "Cache-Control": "max-age=60"})
        elif self.path == f"/v2/orders/{ORDER_ID}":
            self._respond(200, self.orchestrator.order())
        elif url.path.startswith("/v2/orders/"):
            self._respond(404, refusal("order_not_found", "This is not a valid order id."))
        else:
            self._respond(404, refusal("not_found", "There is nothing here."))

    def do_POST(self) -> None:
        if self.path == "/v2/checkout/outcome":
            self._respond(*self.orchestrator.outcome(self.headers["Idempotency-Key"]))
            return
        if self.path == f"/v2/orders/{ORDER_ID}/cancel":
            self.orchestrator.order_states = [self.orchestrator.cancelled]
            self._respond(200, self.orchestrator.cancelled)
            return
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/quote":
            self._respond(200, self.orchestrator.quote(body))
            return
        assert self.path == "/v2/checkout"
        self.orchestrator.posted.append(Posted(self.headers["Idempotency-Key"], body))
        if self.orchestrator.hang_up:
            self.orchestrator.hang_up -= 1
            self.orchestrator.arrived.add(self.headers["Idempotency-Key"])
            self.close_connection = True
            return
        accepted = (200, {"orderId": ORDER_ID, "status": "PENDING"})
        self._respond(
            *(self.orchestrator.checkout_responses.pop(0) if self.orchestrator.checkout_responses else accepted)
        )

    def end_headers(self) -> None:
        self.send_header("Access-Control-Allow-Origin", "*")
        super().end_headers()

    def _respond(self, status: int, body: dict[str, Any]) -> None:
        self._send(status, json.dumps(body).encode(), {"Content-Type": "application/json"})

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
