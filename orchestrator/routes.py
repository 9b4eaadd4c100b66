"""The routes of utils/api/bookstore.yaml. The shop adds the one that cancels an unpaid order."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field
from pathlib import Path
from typing import Any, Final

from flask import Blueprint, Response, g, request
from msgspec.structs import asdict

from orchestrator.api import responses
from orchestrator.api.checkout_check import check_checkout
from orchestrator.api.current_request import preferences, preferred_wait_s, request_body
from orchestrator.api.history_responses import clock_response, event_text
from orchestrator.api.order_responses import OrderResponses
from orchestrator.api.responses import book_response, json_response, order_json_response
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.discovery import Discovery
from orchestrator.catalogue.part import part_of
from orchestrator.checkout import CheckoutFlow, Ticket
from orchestrator.clients.history import HistoryClient
from orchestrator.identity import Client
from orchestrator.model import problems
from orchestrator.model.history import CollectedHistory
from orchestrator.model.readiness import Component
from orchestrator.quotes import quote
from orchestrator.status.shiviz import shiviz_log
from orchestrator.web.admission import LEASE_S, SLOT, Slot
from utils.api.origins import ALIAS
from utils.domain.order import ORDER_ID
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.observe import tracing

API_FILE: Final = Path(__file__).parents[1] / "utils/api/bookstore.yaml"
_API_PATH: Final = "/openapi.yaml"
_CLOCK_FORMATS: Final = ("json", "shiviz")
# Just after a start, a response about an order waits this long for the settings, which decide what it may show.
_SETTINGS_WAIT_S: Final = 1.0
# An idempotency key such as "order-1" can be guessed, so it must not reveal a real order without the request's body.
_SECRET_KEY_LENGTH: Final = 32

# Returns the readiness of each cluster and service that an order needs.
Probe = Callable[[], dict[str, Component]]


@dataclass
class Routes:
    """The Flask views. They set `g.order_id` for the request's log line and span, and `g.ticket` for its errors."""

    checkout: CheckoutFlow
    cache: CatalogueCache
    discovery: Discovery
    histories: HistoryClient
    probe: Probe
    _: KW_ONLY
    finder: BookFinder
    # Covers only what accepting an order needs. It defaults to `probe`.
    checkout_probe: Probe | None = None
    order_responses: OrderResponses = field(default_factory=OrderResponses)
    _api: bytes = field(default_factory=API_FILE.read_bytes, init=False, repr=False)

    def blueprint(self) -> Blueprint:
        routes = Blueprint("bookstore", __name__)
        routes.register_error_handler(problems.Problem, self.respond_with_problem)
        routes.get("/")(self.get_index)
        routes.get(_API_PATH)(self.get_api)
        # A proxy that was set up for an earlier release forwards /v2, but neither /shop nor /quote.
        for prefix in ("", "/v2"):
            routes.get(f"{prefix}/shop")(self.get_shop)
            routes.post(f"{prefix}/quote")(self.get_quote)
        routes.post("/checkout")(self.checkout_and_wait)
        routes.post("/v2/checkout")(self.checkout_async)
        routes.post("/v2/checkout/check")(self.check_checkout)
        routes.post("/v2/checkout/outcome")(self.get_outcome)
        routes.get("/v2/orders/<order_id>")(self.get_order)
        routes.get("/v2/orders/<order_id>/trace")(self.get_trace)
        routes.get("/v2/orders/<order_id>/clock")(self.get_clock)
        routes.get("/books")(self.list_books)
        routes.get("/books/search")(self.search_books)
        routes.get("/books/recommendations")(self.recommend_books)
        routes.get("/books/<book_id>")(self.get_book)
        routes.get("/api/database/stock/<path:book>")(self.get_stock)
        routes.get("/healthz")(self.get_health)
        routes.get("/readyz")(self.get_readiness)
        routes.get("/readyz/checkout", endpoint="checkout_readiness")(lambda: self.get_readiness(self.checkout_probe))
        return routes

    def get_index(self) -> Response:
        body = {
            "name": "Bookstore checkout",
            "description": "The REST API of a bookstore: order books and track orders.",
            "openapi": _API_PATH,
        }
        return json_response(body, headers={"Link": f'<{_API_PATH}>; rel="service-desc"'})

    def get_api(self) -> Response:
        return Response(self._api, mimetype="application/yaml", headers={"Cache-Control": "no-cache"})

    def get_shop(self) -> Response:
        settings, version = self.cache.versioned_settings()
        sales = self.checkout.sales
        unavailable = sales.unavailable_methods(settings)
        body = responses.shop_response(settings, sends_email=sales.sends_email, unavailable=unavailable)
        return json_response(body, headers={"Settings-Version": str(version)})

    def get_quote(self) -> Response:
        return json_response(quote(request_body(), self.finder, self.cache.settings))

    def checkout_and_wait(self) -> Response:
        ticket, record = self._accepted(waits=True)
        record = self.checkout.wait_for_completion(record, ticket.wait_until)
        if record.is_in_progress:
            raise problems.OrderPending(
                "Your order is accepted and still being processed; you do not need to order again.",
                order_id=record.order_id,
            )
        return self.respond_with_order(record, to_buyer=True)

    def checkout_async(self) -> Response:
        is_async = "respond-async" in preferences()
        wait_s = 0.0 if is_async else preferred_wait_s()
        ticket, record = self._accepted(waits=wait_s > 0, wait_s=wait_s)
        if record.order is None:
            reasons = responses.public_reasons(record, self.cache.known_settings(_SETTINGS_WAIT_S))
            causes = " ".join(reason.message for reason in reasons)
            raise problems.OrderRejected(f"Order Rejected: {causes}", reasons=reasons, order_id=record.order_id)
        headers = {"Location": responses.order_location(record.order_id)}
        if ticket.waits:
            record = self.checkout.wait_for_completion(record, ticket.wait_until)
            if not record.is_in_progress:
                completed = self.respond_with_order(record, to_buyer=True)
                completed.headers.update(headers | {"Preference-Applied": f"wait={wait_s:g}"})
                return completed
        self._hold_slot_while_pending(record)
        status = 200
        if is_async:
            status = 202
            headers["Preference-Applied"] = "respond-async"
        # A retry gets the same response as the first request, even if the order has completed since then.
        return order_json_response(self.order_responses.accepted(record), status=status, headers=headers)

    def check_checkout(self) -> Response:
        return json_response({"reasons": check_checkout(request_body(), self.cache.settings())})

    def get_outcome(self) -> Response:
        """Returns the outcome of an earlier checkout to a client that never received the response."""
        key = request.headers.get("Idempotency-Key")
        if key is None:
            raise problems.KeyInvalid("Idempotency-Key is required: send the key of the checkout to look up.")
        is_secret = len(key) >= _SECRET_KEY_LENGTH
        if not is_secret:
            self._refuse_short_key()
        record = self.checkout.outcome(key)
        g.order_id = record.order_id
        if is_secret:
            return self.respond_with_order(record, to_buyer=True)
        self._refuse_short_key(record)
        return self.respond_with_order(record)

    def get_order(self, order_id: str) -> Response:
        return self.respond_with_order(self.checkout.order(order_id, wait_s=preferred_wait_s()))

    def get_trace(self, order_id: str) -> Response:
        return json_response(self.order_responses.trace(self._history(order_id)))

    def get_clock(self, order_id: str) -> Response:
        wanted = request.args.get("format", "json")
        if wanted not in _CLOCK_FORMATS:
            raise problems.RequestInvalid(f"format should be one of {', '.join(_CLOCK_FORMATS)}.")
        history = self._history(order_id)
        if wanted == "json":
            return json_response(clock_response(history))
        if history.missing:
            # The ShiViz log format has no way to say that some events are missing.
            raise problems.ComponentUnavailable(
                f"Temporarily unavailable: {', '.join(history.missing)}. Please try again."
            )
        return Response(shiviz_log(history.events, event_text), mimetype="text/plain")

    def list_books(self) -> Response:
        part = part_of(*(request.args.getlist(name) for name in ("offset", "limit", "title", "id", "originalTitle")))
        if part is None:
            return Response(self.cache.all_books(), mimetype="application/json")
        return json_response(self.cache.books(part))

    def get_book(self, book_id: str) -> Response:
        return json_response(self.cache.book(book_id))

    def search_books(self) -> Response:
        found = self.discovery.search(request.args.getlist("q"), request.args.getlist("limit"))
        return json_response({"books": list(map(book_response, found.books)), "ranking": found.ranking})

    def recommend_books(self) -> Response:
        recommended = self.discovery.recommend(*(request.args.getlist(name) for name in ("id", "title", "limit")))
        books = list(map(book_response, recommended.books))
        for book, reason in zip(books, recommended.reasons, strict=False):
            book["reason"] = reason
        return json_response({"books": books, "source": recommended.source})

    def get_stock(self, book: str) -> Response:
        return json_response({"book": book, **asdict(self.finder.stock(book))})

    def get_health(self) -> Response:
        return json_response({"status": "ok"})

    def get_readiness(self, probe: Probe | None = None) -> Response:
        # The response calls the catalogue cache "shelf", because that name is part of the released API.
        components = {**(probe or self.probe)(), "shelf": self.cache.component()}
        if not responses.shows_internals(self.cache.known_settings()):
            components = {name: component.without_node_name() for name, component in components.items()}
        unready = [name for name, component in components.items() if not component.ready]
        body: dict[str, Any] = {"ready": not unready, "components": components}
        if not unready:
            return json_response(body)
        body |= responses.error_response("not_ready", f"not ready: {', '.join(unready)}")
        return json_response(body, status=503, headers={"Retry-After": "1"})

    def respond_with_order(self, record: OrderRecord, *, to_buyer: bool = False) -> Response:
        """`to_buyer` says that the client has placed the order, or knows its secret key."""
        _trace_outcome(record)
        settings = self.cache.known_settings(_SETTINGS_WAIT_S)
        return order_json_response(self.order_responses.order(record, settings, to_buyer=to_buyer))

    def respond_with_problem(self, problem: problems.Problem) -> Response:
        return responses.problem_response(problem, self.cache.known_settings())

    def _accepted(self, *, waits: bool, wait_s: float | None = None) -> tuple[Ticket, OrderRecord]:
        environ = request.environ
        client = Client(
            address=request.remote_addr or "",
            origin=environ.get(ALIAS) or environ.get("HTTP_ORIGIN", ""),
            host=environ.get("HTTP_HOST", ""),
        )
        ticket = self.checkout.begin(request.headers.get("Idempotency-Key"), waits=waits, client=client, wait_s=wait_s)
        g.order_id = ticket.order_id
        g.ticket = ticket
        slot: Slot = environ.get(SLOT) or Slot()
        try:
            record = self.checkout.accept(ticket, request_body())
        except problems.QueueFull:
            slot.is_queue_full = True
            raise
        slot.has_order = True
        _trace_outcome(record)
        return ticket, record

    def _hold_slot_while_pending(self, record: OrderRecord) -> None:
        """The client may poll another orchestrator, or never, so admission control watches the order itself."""
        slot: Slot | None = request.environ.get(SLOT)
        if slot is not None and record.state is OrderState.PENDING:
            slot.completion = self.checkout.watch(record.order_id, wait_s=LEASE_S)

    def _refuse_short_key(self, record: OrderRecord | None = None) -> None:
        """Raises KeyInvalid unless the shop is a demonstration, and `record` is no real order."""
        if not responses.shows_internals(self.cache.settings(), record):
            raise problems.KeyInvalid(
                f"This shop looks up only an Idempotency-Key of {_SECRET_KEY_LENGTH} or more characters, because a "
                "shorter one can be guessed. Repeat the checkout with the same key and body instead."
            )

    def _history(self, order_id: str) -> CollectedHistory:
        if not ORDER_ID.fullmatch(order_id):
            raise problems.OrderNotFound("This is not a valid order id.")
        g.order_id = order_id
        settings = self.cache.settings()
        if responses.shows_internals(settings) and responses.shows_internals(
            settings, (history := self.histories.history(order_id)).record
        ):
            return history
        raise problems.NotPublic("This shop does not publish the event history of this order.")


def _trace_outcome(record: OrderRecord) -> None:
    tracing.annotate_outcome(record.state.value, (reason.code for reason in record.reasons))
