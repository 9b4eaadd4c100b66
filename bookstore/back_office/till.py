"""One browser's basket and its payment, in a signed and compressed cookie of their own.

A cookie needs no server state, so any instance can serve the next scan. A payment is written to the cookie before its
order is entered, like a record in a write-ahead log. Whichever response is lost, the till knows which order to ask for.
"""

import hashlib
import secrets
from collections import Counter
from typing import Final, cast

import msgspec
from flask import Flask, after_this_request, current_app, g, request, url_for
from flask.sessions import SecureCookieSessionInterface
from werkzeug import Response

from bookstore.shop.sales.owner_orders import check_copies
from utils.domain.order import Tender

_REQUESTS_KEPT: Final = 8


class TillPayment(msgspec.Struct, frozen=True):
    key: str
    copies: dict[str, int]
    tender: Tender
    total_cents: int
    # None if the cash was not counted.
    change_cents: int | None
    # Empty in the cookie of an earlier version.
    currency: str = ""


class LastSale(msgspec.Struct, frozen=True):
    order_id: str
    # The number of the entry whose document is the receipt, or 0.
    receipt: int
    text: str
    change_cents: int | None
    currency: str = ""


class Till(msgspec.Struct):
    # The idempotency key of the basket's order.
    key: str = msgspec.field(default_factory=lambda: secrets.token_hex(16))
    # Quantities by book id, in the order of their first scans.
    basket: dict[str, int] = {}
    # Set while the outcome of a sale is unknown. Scans meanwhile fill the next basket.
    payment: TillPayment | None = None
    last_sale: LastSale | None = None
    requests: list[str] = []

    @property
    def version(self) -> str:
        return _digest(self.key, self.basket)

    def add(self, book_id: str, difference: int, request_id: str) -> None:
        """Changes a quantity, unless this repeats a recent request. Raises InvalidInputError."""
        if (digest := _digest(request_id, book_id, difference)) in self.requests:
            return
        basket = Counter(self.basket) + Counter({book_id: difference})
        # The books of a refused payment return to the basket, so both together must fit into one order.
        check_copies(basket + Counter(self.payment.copies if self.payment else {}))
        self.basket, self.requests = dict(basket), [*self.requests, digest][-_REQUESTS_KEPT:]

    def start_payment(self, tender: Tender, total_cents: int, change_cents: int | None, currency: str) -> None:
        self.payment = TillPayment(self.key, self.basket, tender, total_cents, change_cents, currency)
        self.key, self.basket, self.last_sale = secrets.token_hex(16), {}, None

    def abort_payment(self, *, is_key_used: bool) -> None:
        """An unused key is kept, because a delayed request with that key may still reach the queue."""
        assert self.payment is not None
        self.key = self.key if is_key_used else self.payment.key
        self.basket, self.payment = dict(Counter(self.payment.copies) + Counter(self.basket)), None


class _Cookie(SecureCookieSessionInterface):
    # The 1 is the version of the format.
    salt = "till 1"

    def get_cookie_name(self, app: Flask) -> str:
        return f"{super().get_cookie_name(app)}_till"

    def get_cookie_path(self, app: Flask) -> str:
        return url_for("counter.index").rstrip("/")


def current_till() -> Till:
    """Returns this browser's till. The response to a POST stores its changes."""
    if "till" not in g:
        cookie = _Cookie().open_session(current_app, request)
        assert cookie is not None, "the application has no secret key"
        g.till = msgspec.json.decode(cookie.get("till", "{}"), type=Till)

        @after_this_request
        def save(response: Response) -> Response:
            if request.method == "POST":
                # As text, the basket keeps its order. Flask would sort a dictionary's keys.
                cookie["till"], cookie.permanent = msgspec.json.encode(g.till).decode(), True
                _Cookie().save_session(current_app, cookie, response)  # type: ignore[arg-type]
            return response

    return cast("Till", g.till)


def _digest(*parts: object) -> str:
    return hashlib.sha256(msgspec.json.encode(parts)).hexdigest()[:12]
