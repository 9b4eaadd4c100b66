"""A customer who needs only the REST API, and assumes nothing about the shop's stock or its bank's success rates."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.shop import bank_transfer_body, missed_suggestions
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

Json = dict[str, Any]
_DECLINED_CARD = "4000000000000002"
# Even a bank that declines every other payment fails this often only once in a million runs.
_TRIES = 20


@dataclass(frozen=True)
class Customer:
    http: httpx.Client
    # None with `--base-url`.
    system: RunningSystem | None

    def books(self) -> list[Json]:
        """Returns the best-stocked books first, so that repeated runs sell none out."""
        books = self.http.get("/books?limit=200").raise_for_status().json()["books"]
        return sorted(books, key=lambda book: book["stock"], reverse=True)

    def in_stock(self, *, scarcest: bool = False, besides: Json | None = None) -> Json:
        """Returns a book with its current stock."""
        (book,) = self.several_in_stock(1, scarcest=scarcest, besides=besides)
        return book

    def several_in_stock(
        self, count: int, *, copies_min: int = 1, scarcest: bool = False, besides: Json | None = None
    ) -> list[Json]:
        """Returns different books with their current stock. The list of books is cached, and may show a sold copy."""
        books = [book for book in self.books() if book["stock"] >= copies_min]
        if besides:
            books = [book for book in books if book["bookId"] != besides["bookId"]]
        found = []
        for book in reversed(books) if scarcest else books:
            if (stock := self.stock(book)) >= copies_min:
                found.append(book | {"stock": stock})
            if len(found) == count:
                return found
        assert self.system is None, "the tests' own shop has enough books"
        pytest.skip("the shop has too few books left in stock")

    def title(self) -> str:
        return self.in_stock()["title"]

    def stock(self, book: Json) -> int:
        return self.http.get(f"/api/database/stock/{book['bookId']}").raise_for_status().json()["stock"]

    def order(self, body: Json) -> Json:
        response = self.http.post("/checkout", json=body)
        assert response.status_code == 200, response.text
        return response.json()

    def unless_declined(self, place: Callable[[], Json]) -> Json:
        """Returns the first order that the simulated bank does not decline. The tests' own bank declines no card."""
        for _ in range(1 if self.system else _TRIES):
            if "payment_declined" not in codes_of(order := place()):
                return order
        pytest.fail("The bank declined every payment. Check the shop's PAYMENT_CARD_SUCCESS_RATE.")

    def approved(self, place: Callable[[], Json]) -> Json:
        order = self.unless_declined(place)
        assert order["status"] == "Order Approved", order
        return order

    def declined(self) -> Json:
        """Tries the test card, and then a transfer, because PAYMENT_CARD_SUCCESS_RATE overrides the test cards."""
        for body_for in (_declined_card_body, bank_transfer_body):
            # An approved order may have bought the last copy, so each try chooses its own book.
            if (order := self.order(body_for((self.title(), 1))))["status"] != "Order Approved":
                return order
        assert self.system is None, "the tests' own bank declines every transfer"
        pytest.skip("the bank approved the card that it should decline, as it may with PAYMENT_CARD_SUCCESS_RATE")

    def order_with_suggestions(self) -> Json:
        """Orders again if suggestions miss their short deadline. The tests' own shop must have logged the miss."""

        def place() -> Json | None:
            book = self.in_stock()
            # The shop needs another book to suggest.
            self.in_stock(besides=book)
            order = self.approved(lambda: self.order(order_body((book["title"], 1))))
            if order["suggestedBooks"]:
                return order
            assert self.system is None or missed_suggestions(self.system, order["orderId"]), order
            return None

        return eventually(place, "an order comes with suggestions", pause_s_min=1)


def _declined_card_body(item: tuple[str, int]) -> Json:
    body = order_body(item)
    body["creditCard"]["number"] = _DECLINED_CARD
    return body


def codes_of(order: Json) -> list[str]:
    return [reason["code"] for reason in order["reasons"]]
