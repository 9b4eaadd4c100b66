"""Keeps a bookstore busy, runs its commands, and checks that it has lost nothing."""

import contextlib
import secrets
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx

from bookstore.shop.books import catalogue
from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from bookstore.shop.sales import orders
from bookstore.testing.running import RunningSystem
from tests.support.shop import captures, stock
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

BOOK, COPIES = "Emma", 1_000_000
# Orders are evicted almost immediately, so a restored shop needs PostgreSQL's rows too.
SETTINGS = {"PAYMENT_CARD_SUCCESS_RATE": "1", "QUEUE_REMEMBERED_MAX": "10"}


def command(data_directory: Path, *arguments: object) -> list[str]:
    return [sys.executable, "-m", "bookstore", "--data-dir", str(data_directory), *map(str, arguments)]


def run(data_directory: Path, *arguments: object, status: int = 0) -> str:
    done = subprocess.run(command(data_directory, *arguments), capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def library(system: RunningSystem) -> Shop:
    return Shop(
        database_nodes=[system.address(node) for node in system.state.nodes("db_node")],
        queue_nodes=[system.address(node) for node in system.state.nodes("order_queue")],
    )


def client(system: RunningSystem) -> httpx.Client:
    return httpx.Client(base_url=system.orchestrator_url, timeout=120, trust_env=False)


def buy(http: httpx.Client) -> str:
    """Repeats the request while the shop asks for that, as the storefront does. The order must be approved."""
    name = secrets.token_hex(8)
    body = order_body((BOOK, 1), user={"name": "Ada Lovelace", "contact": f"{name}@example.com"})

    def outcome() -> Any:
        response = http.post("/checkout", json=body, headers={"Idempotency-Key": name})
        return None if response.status_code in (202, 409, 503, 504) else response.json()

    order = eventually(outcome, "the order has an outcome", 120)
    assert order.get("status") == "Order Approved", order
    return str(order["orderId"])


@contextlib.contextmanager
def repeating(*actions: Callable[[threading.Event], None]) -> Iterator[None]:
    """Repeats each action in its own thread during the block. The event is set when the block ends."""
    done = threading.Event()

    def repeat(action: Callable[[threading.Event], None]) -> None:
        while not done.is_set():
            action(done)

    with ThreadPoolExecutor(len(actions)) as pool:
        running = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            done.set()
    for future in running:
        future.result()


def start_movements(shop: Shop) -> None:
    """Sells one copy at the counter. From then on, the audit compares the book's stock with its orders."""

    def sell() -> bool:
        with contextlib.suppress(UnavailableError):
            catalogue.change_stock(shop, BOOK, -1, reference="the counter")
            return True
        return False

    eventually(sell, "the counter sale is recorded", 120)


def assert_is_whole(directory: Path, confirmed: list[str]) -> None:
    with RunningSystem(directory, SETTINGS) as restored, client(restored) as http, library(restored) as shop:
        newest = buy(http)

        def settled() -> list[Any] | None:
            records = list(orders.iter_orders(shop))
            is_pending = any(record.state == "pending" for record in records)
            is_refunding = any(record.refund and not record.refund.refund_code for record in records)
            return None if is_pending or is_refunding else records

        records = eventually(settled, "the orders and refunds that were in flight complete")
        assert {record.order_id for record in records} == captures(restored).keys() >= {*confirmed, newest}
        assert stock(restored)[BOOK] == COPIES - sum(record.refund is None for record in records)
        assert "their movements: 1." in run(directory, "audit")
    assert not [log.name for log in (directory / "logs").iterdir() if "alarm:" in log.read_text()]
