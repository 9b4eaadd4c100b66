"""Customers who check out as the page does, and order again as soon as they have the result."""

import http.client
import itertools
import json
import random
import threading
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any, Final
from urllib.parse import urlsplit

from benchmarks.drive import CUSTOMERS, FINAL_STATUSES, TITLES
from tests.support.compose import ORCHESTRATOR_URL
from utils.api.sample_order import order_body

CLIENTS: Final = 32
# These two are the page's.
_REQUEST_TIMEOUT_S: Final = 15
_PREFER: Final = {"Prefer": "summary, wait=3"}
_ORDER_TIMEOUT_S: Final = 60
# New customers fill the caches and the windows of fraud detection. One shared card is no reason for a rejection.
_NEW_CUSTOMER_EVERY: Final = 4


class _OrderFailedError(Exception):
    """The order got no result. The message is its outcome."""


class Load:
    """The clients and their counts. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._outcomes: Counter[str] = Counter()
        self._refusals: Counter[str] = Counter()
        self._numbers = itertools.count()
        self._stopping = threading.Event()

    def counts(self) -> tuple[Counter[str], Counter[str]]:
        """Returns the orders by outcome, and the retried requests by error code."""
        with self._lock:
            return self._outcomes.copy(), self._refusals.copy()

    @contextmanager
    def running(self) -> Iterator[None]:
        """At the end of the block, each client finishes its order."""
        with ThreadPoolExecutor(CLIENTS) as threads:
            clients = [threads.submit(self._keep_ordering) for _ in range(CLIENTS)]
            try:
                yield
            finally:
                self._stopping.set()
            for client in clients:
                client.result()

    def _keep_ordering(self) -> None:
        address = urlsplit(ORCHESTRATOR_URL).netloc
        with closing(http.client.HTTPConnection(address, timeout=_REQUEST_TIMEOUT_S)) as connection:
            while not self._stopping.is_set():
                try:
                    outcome = self._order(connection)
                except _OrderFailedError as failure:
                    outcome = str(failure)
                with self._lock:
                    self._outcomes[outcome] += 1

    def _order(self, connection: http.client.HTTPConnection) -> str:
        deadline = time.monotonic() + _ORDER_TIMEOUT_S
        body = json.dumps(order_body((random.choice(TITLES), 1), user=self._customer())).encode()
        headers = {"Content-Type": "application/json", "Idempotency-Key": uuid.uuid4().hex, **_PREFER}
        order = self._request(connection, "/v2/checkout", body, headers, deadline)
        while order["status"] not in FINAL_STATUSES:
            order = self._request(connection, f"/v2/orders/{order['orderId']}", None, _PREFER, deadline)
        return str(order["status"])

    def _customer(self) -> dict[str, str]:
        customer = random.choice(CUSTOMERS)
        number = next(self._numbers)
        if number % _NEW_CUSTOMER_EVERY:
            return customer
        return {**customer, "contact": customer["contact"].replace("@", f"@home{number}.")}

    def _request(
        self,
        connection: http.client.HTTPConnection,
        path: str,
        body: bytes | None,
        headers: dict[str, str],
        deadline: float,
    ) -> Any:
        """Retries after a temporary error, and returns the response's JSON. Raises _OrderFailedError."""
        while time.monotonic() < deadline:
            try:
                connection.request("POST" if body else "GET", path, body, headers)
                response = connection.getresponse()
                content = json.loads(response.read())
            except (OSError, http.client.HTTPException, ValueError) as error:
                code = type(error).__name__
                pause_s = 1.0
            else:
                if response.status == 200:
                    return content
                code = content["error"]["code"]
                if response.status not in (429, 503, 504):
                    raise _OrderFailedError(f"{response.status} {code}")
                pause_s = float(response.headers.get("Retry-After", 1))
            with self._lock:
                self._refusals[code] += 1
            connection.close()
            time.sleep(pause_s)
        raise _OrderFailedError(f"no result in {_ORDER_TIMEOUT_S} s")
