"""Kills every leader while orders are in flight, and records what the customers and the shop saw."""

import os
import signal
import uuid
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import httpx

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS, set_stock
from tests.support.shop import bank_transfer_body, captures, leader, stock
from tests.support.waiting import eventually
from tests.support.whole_shop.customers_log import COMPLETION_TIMEOUT_S, TITLES
from utils.api.sample_order import order_body
from utils.catalogue import load_catalogue
from utils.cluster.topology import PAYMENT

APPROVED, REJECTED, PENDING = "Order Approved", "Order Rejected", "PENDING"


@dataclass
class Order:
    """A request with its own idempotency key."""

    title: str
    copies: int = 1
    is_declined: bool = False
    key: str = field(default_factory=lambda: str(uuid.uuid4()))
    # The order id in the response to each time that the request was sent.
    ids: list[str] = field(default_factory=list)
    # The order's final status.
    result: dict[str, Any] = field(default_factory=dict)

    @property
    def body(self) -> dict[str, Any]:
        return (bank_transfer_body if self.is_declined else order_body)((self.title, self.copies))

    def send(self, http: httpx.Client) -> None:
        self.ids.append(post(http, "/v2/checkout", self.body, self.key).raise_for_status().json()["orderId"])

    def assert_pending(self, http: httpx.Client) -> None:
        assert self._status(http, wait_s=0)["status"] == PENDING

    def wait_for_result(self, http: httpx.Client) -> None:
        def result() -> dict[str, Any] | None:
            status = self._status(http, wait_s=5)
            return None if status["status"] == PENDING else status

        self.result = eventually(result, "every accepted order completes", COMPLETION_TIMEOUT_S)

    def _status(self, http: httpx.Client, wait_s: int) -> dict[str, Any]:
        response = _available(lambda: http.get(f"/v2/orders/{self.ids[0]}", headers={"Prefer": f"wait={wait_s}"}))
        return response.raise_for_status().json()


@dataclass(frozen=True)
class LeaderKills:
    # One approved and one rejected order, which were complete before the kills.
    earlier: list[Order]
    # These were pending during the kills. Their books are in stock, and their cards are authorised.
    payable: list[Order]
    declined: list[Order]
    # Some of these buyers of a last copy ordered before the kills, and the others after them.
    rivals: list[Order]
    # The changes during the run: the copies that left the stock by title, and the captured cents by order id.
    sold: dict[str, int]
    captured: dict[str, int]

    @property
    def orders(self) -> list[Order]:
        return [*self.earlier, *self.payable, *self.declined, *self.rivals]

    @property
    def approved(self) -> list[Order]:
        return [order for order in self.orders if order.result["status"] == APPROVED]


def run(system: RunningSystem, http: httpx.Client) -> LeaderKills:
    last_copy = load_catalogue()[-1].book.title
    set_stock(system, {last_copy: 1})
    stock_before = stock(system)
    captured_before = captures(system)

    earlier = [Order(TITLES[0]), Order(TITLES[0], is_declined=True)]
    payable = [Order(TITLES[number % len(TITLES)], copies=1 + number % 3) for number in range(40)]
    declined = [Order(title, is_declined=True) for title in TITLES[:2]]
    early_rivals = [Order(last_copy) for _ in range(2)]
    late_rivals = [Order(last_copy) for _ in range(2)]
    in_flight = [*early_rivals, *declined, *payable]

    _concurrently(Order.send, earlier, http)
    _concurrently(Order.wait_for_result, earlier, http)
    # No order can complete while the payment service is paused, so these are in flight when the leaders are killed.
    with paused(system, PAYMENT):
        _concurrently(Order.send, in_flight, http)
        _concurrently(Order.assert_pending, in_flight, http)
        for cluster in CLUSTERS:
            os.kill(system.pid(leader(system, cluster)), signal.SIGKILL)
    # Some customers repeat their requests during the elections, as they would after a lost response.
    _concurrently(Order.send, [*late_rivals, *earlier, *in_flight[:10]], http)
    _concurrently(Order.wait_for_result, [*late_rivals, *in_flight], http)

    return LeaderKills(
        earlier=earlier,
        payable=payable,
        declined=declined,
        rivals=[*early_rivals, *late_rivals],
        sold={
            title: stock_before[title] - left for title, left in stock(system).items() if left != stock_before[title]
        },
        captured=dict(captures(system).items() - captured_before.items()),
    )


def post(http: httpx.Client, path: str, body: dict[str, Any], key: str) -> httpx.Response:
    return _available(lambda: http.post(path, json=body, headers={"Idempotency-Key": key}))


@contextmanager
def paused(system: RunningSystem, *names: str) -> Iterator[None]:
    pids = [system.pid(name) for name in names]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


def _available(request: Callable[[], httpx.Response]) -> httpx.Response:
    """Repeats the request after a 503 or 504, as the API tells clients to."""

    def response() -> httpx.Response | None:
        received = request()
        return None if received.status_code in (503, 504) else received

    return eventually(response, "the shop is available", COMPLETION_TIMEOUT_S)


def _concurrently(step: Callable[[Order, httpx.Client], None], orders: Iterable[Order], http: httpx.Client) -> None:
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda order: step(order, http), orders))
