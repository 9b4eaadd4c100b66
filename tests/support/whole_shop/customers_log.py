"""Records the orders that a test places, and checks them against the shop's stock and payments."""

import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx

from bookstore.testing.running import RunningSystem
from tests.support.shop import captures, stock
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

TITLES = ("Harry Potter", "The Great Gatsby", "To Kill a Mockingbird", "Pride and Prejudice")
COMPLETION_TIMEOUT_S = 60


class CustomersLog:
    """Places single-copy orders. It assumes that stock is sufficient and that cards are always authorised."""

    def __init__(self, system: RunningSystem) -> None:
        self._system = system
        self._stock_before = stock(system)
        self._captured_before = captures(system).keys()
        # Maps each order id to the title ordered.
        self.titles: dict[str, str] = {}

    def order(self, http: httpx.Client, count: int) -> None:
        """Places `count` orders, eight at a time, and returns when all are accepted."""

        def place(number: int) -> None:
            title = TITLES[number % len(TITLES)]
            self.titles[_accepted(http, title)] = title

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(place, range(count)))

    def pending(self, http: httpx.Client) -> list[str]:
        """Returns the orders that are pending or whose status is unavailable."""
        with ThreadPoolExecutor(8) as pool:
            states = pool.map(lambda order_id: _state(http, order_id)["status"], self.titles)
            return [order_id for order_id, state in zip(self.titles, states, strict=True) if state == "PENDING"]

    def check(self, http: httpx.Client) -> None:
        """Waits for all orders to complete.

        Asserts that each order was approved and reduced the stock by one, and that only these orders were charged.
        """
        eventually(lambda: not self.pending(http), "every accepted order completes", COMPLETION_TIMEOUT_S)
        assert {_state(http, order_id)["status"] for order_id in self.titles} == {"Order Approved"}
        stock_now = stock(self._system)
        for title in TITLES:
            sold = list(self.titles.values()).count(title)
            assert self._stock_before[title] - stock_now[title] == sold, title
        assert captures(self._system).keys() - self._captured_before == self.titles.keys()


def _accepted(http: httpx.Client, title: str) -> str:
    """Orders `title`, and returns the order id. Retries with the same idempotency key after a 503 or 504."""
    body, headers = order_body((title, 1)), {"Idempotency-Key": str(uuid.uuid4())}
    responses: list[httpx.Response] = []

    def is_accepted() -> bool:
        responses.append(http.post("/v2/checkout", json=body, headers=headers))
        assert responses[-1].status_code in (200, 503, 504), responses[-1].text
        return responses[-1].status_code == 200

    eventually(is_accepted, "the order is accepted", COMPLETION_TIMEOUT_S)
    order_id: str = responses[-1].json()["orderId"]
    return order_id


def _state(http: httpx.Client, order_id: str) -> dict[str, Any]:
    try:
        response = http.get(f"/v2/orders/{order_id}")
    except httpx.TransportError:
        return {"status": "PENDING"}  # the orchestrator is restarting
    assert response.status_code in (200, 503, 504), response.text
    return response.json() if response.status_code == 200 else {"status": "PENDING"}
