"""Simulated customers that order through the public port of the containerised bookstore."""

import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import httpx

from tests.support.compose import ORCHESTRATOR_URL, ROOT
from utils.api.sample_order import order_body

CLIENTS = 8
THINK_S = 0.2
PLENTY = 1_000_000
DB_NODES = "127.0.0.1:16066,127.0.0.1:16067,127.0.0.1:16068"
RESPONSE_TIMEOUT_S = 60
ORDERS_TIMEOUT_S = 240
# The client is shared because creating one loads all system certificates, which takes longer than an order.
_HTTP = httpx.Client(trust_env=False)


def checkout(title: str) -> dict[str, str]:
    body: dict[str, str] = _post_with_retries(str(uuid.uuid4()), title, refused=[])
    return body


def stock(title: str) -> int:
    response = _HTTP.get(f"{ORCHESTRATOR_URL}/api/database/stock/{title}", timeout=30)
    copies: int = response.json()["stock"]
    return copies


def bookstore(*arguments: str) -> str:
    """Runs `python -m bookstore` on the host and returns its stdout."""
    command = [sys.executable, "-m", "bookstore", *arguments]
    outcome = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=300, check=False)
    assert outcome.returncode == 0, outcome.stdout + outcome.stderr
    return outcome.stdout


class Customers:
    """Customers that repeatedly order one copy and expect every order to be approved."""

    def __init__(self, title: str) -> None:
        self._title = title
        self._closing = threading.Event()
        self.order_ids: list[str] = []
        # The bodies of the 503 responses that were retried.
        self.refused: list[str] = []
        self._failed = False
        self._changed = threading.Condition()

    def wait_for(self, orders: int) -> None:
        """Waits until `orders` more orders have completed, or one has failed. Raises TimeoutError."""
        with self._changed:
            enough = len(self.order_ids) + orders
            if not self._changed.wait_for(lambda: self._failed or len(self.order_ids) >= enough, ORDERS_TIMEOUT_S):
                raise TimeoutError(f"{len(self.order_ids)} of {enough} orders have completed")

    def close(self) -> None:
        self._closing.set()

    def order(self) -> None:
        """Places orders until `close` is called. Raises AssertionError if one is not approved."""
        try:
            while not self._closing.wait(THINK_S):
                self._order_once()
        except BaseException:
            with self._changed:
                self._failed = True
                self._changed.notify_all()
            raise

    def _order_once(self) -> None:
        key = str(uuid.uuid4())
        body = _post_with_retries(key, self._title, self.refused)
        assert body["status"] == "Order Approved"
        assert _post_with_retries(key, self._title, self.refused)["orderId"] == body["orderId"]
        with self._changed:
            self.order_ids.append(body["orderId"])
            self._changed.notify_all()


@contextmanager
def customers(title: str) -> Iterator[Customers]:
    """Stocks plenty of `title`, and keeps ordering it in background threads. Re-raises the threads' exceptions."""
    bookstore("db", "--nodes", DB_NODES, "set", f"stock:{title}", str(PLENTY))
    ordering = Customers(title)
    with ThreadPoolExecutor(CLIENTS) as threads:
        running = [threads.submit(ordering.order) for _ in range(CLIENTS)]
        try:
            ordering.wait_for(CLIENTS)
            yield ordering
        finally:
            ordering.close()
        for customer in running:
            customer.result()


def _post_with_retries(key: str, title: str, refused: list[str]) -> Any:
    """Posts an order and returns the response body. Retries after connection errors, a 503 and `order_pending`.

    Appends each 503 body to `refused`. Raises AssertionError for any other error status, or TimeoutError.
    """
    waiting = threading.Event()
    give_up_at = time.monotonic() + ORDERS_TIMEOUT_S
    while time.monotonic() < give_up_at:
        try:
            response = _HTTP.post(
                f"{ORCHESTRATOR_URL}/checkout",
                json=order_body((title, 1)),
                headers={"Idempotency-Key": key},
                timeout=RESPONSE_TIMEOUT_S,
            )
        except httpx.TransportError:
            waiting.wait(0.1)
            continue
        if response.status_code == 200:
            return response.json()
        # The order is accepted, but a container that it needs may take longer to restart than the checkout waits.
        if response.status_code == 504 and response.json()["error"]["code"] == "order_pending":
            continue
        assert response.status_code == 503, response.text
        refused.append(response.text)
        waiting.wait(float(response.headers["Retry-After"]))
    raise TimeoutError(f"no order of {title} has completed in {ORDERS_TIMEOUT_S} s")
