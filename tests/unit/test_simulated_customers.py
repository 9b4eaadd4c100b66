"""The lab and the load generator mark their orders, so that these do not spend the quota of a Google key."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from unittest import mock

import pytest

from benchmarks.load import buy
from lab.customers import Customers
from lab.timeline import Timeline
from orchestrator.api.schemas import parse_checkout
from tests.support.orchestrator.shop import LiveShop
from tests.support.waiting import eventually_async


class Approving(BaseHTTPRequestHandler):
    server: "ApprovingServer"

    def do_POST(self) -> None:
        self.server.orders.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"orderId": "1", "status": "Order Approved"}')

    def log_message(self, *_: Any) -> None:
        pass


class ApprovingServer(HTTPServer):
    """Records and approves every order."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Approving)
        self.orders: list[dict[str, Any]] = []

    def marks(self) -> set[bool]:
        return {parse_checkout(order).is_simulated_customer for order in self.orders}


@pytest.fixture
def shop() -> Iterator[ApprovingServer]:
    with ApprovingServer() as server:
        serving = threading.Thread(target=server.serve_forever, args=(0.01,))
        serving.start()
        yield server
        server.shutdown()
        serving.join()


def test_the_load_generator_marks_its_orders(shop: ApprovingServer) -> None:
    while not shop.orders:
        buy("127.0.0.1", shop.server_port, clients=1, seconds=0.05)
    assert shop.marks() == {True}


async def test_the_lab_marks_its_orders(shop: ApprovingServer) -> None:
    customers = Customers(f"http://127.0.0.1:{shop.server_port}", mock.AsyncMock(), lambda: None, Timeline())
    try:
        purchase = await customers.order()
        await eventually_async(lambda: purchase.is_completed, "the order is approved")
    finally:
        await customers.close()
    assert shop.marks() == {True}


def test_a_live_shop_ignores_the_mark() -> None:
    live = LiveShop()
    live.order(simulatedCustomer=True)
    [order] = live.verifier.orders
    assert not order.request.is_simulated_customer
