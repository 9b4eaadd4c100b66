"""A closed-loop load generator: each client orders one book at a time and records the latency.

Each order has a random one of five titles, and comes from a random one of 50 returning customers who share a card.
"""

import http.client
import itertools
import json
import random
import statistics
import tempfile
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import set_stock
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST

TITLES = ("Harry Potter", "The Great Gatsby", "To Kill a Mockingbird", "1984", "Pride and Prejudice")
CUSTOMERS = tuple(
    {"name": f"{first} {last}", "contact": f"{first}.{last}@example.com".lower()}
    for first, last in itertools.product(
        ("Ada", "Alan", "Barbara", "Donald", "Edsger", "Frances", "Grace", "Leslie", "Nancy", "Tony"),
        ("Allen", "Hopper", "Lamport", "Liskov", "Lynch"),
    )
)
COPIES = 1_000_000
REQUEST_TIMEOUT_S = 60
APPROVED = "Order Approved"
REJECTED = "Order Rejected"
FINAL_STATUSES = (APPROVED, REJECTED)


@contextmanager
def running_bookstore(**settings: str) -> Iterator[RunningSystem]:
    """Runs a bookstore with ample stock. `settings` are environment variables for all its processes."""
    with (
        tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory,
        # benchmarks/steps.py needs the dates and whole order ids of the JSON log.
        RunningSystem(Path(directory), {"LOG_FORMAT": "json", **settings}) as system,
    ):
        set_stock(system, dict.fromkeys(TITLES, COPIES))
        yield system


@dataclass
class LoadPhase:
    """The measurements of one run with a fixed number of clients."""

    began_at: datetime = field(default_factory=lambda: datetime.now(UTC))
    seconds: float = 0.0
    latencies_ms: list[float] = field(default_factory=list)
    # Lists the requests that got no final order status. An entry is the order's id, or "" if the order was not
    # accepted.
    errors: list[str] = field(default_factory=list)
    approved_ids: list[str] = field(default_factory=list)

    def summary(self) -> dict[str, float]:
        latencies = sorted(self.latencies_ms)
        percentiles = statistics.quantiles(latencies, n=100, method="inclusive") if len(latencies) > 1 else [0.0] * 99
        return {
            "orders_per_s": round(len(latencies) / self.seconds, 1),
            "p50_ms": round(percentiles[49], 1),
            "p95_ms": round(percentiles[94], 1),
            "p99_ms": round(percentiles[98], 1),
            "errors": len(self.errors),
        }


def drive(port: int, clients: int, seconds: float, host: str = HOST, **fields: Any) -> LoadPhase:
    """Runs `clients` concurrent clients for `seconds`. Each client waits for a response before it orders again.

    `fields` are added to each order.
    """
    phase = LoadPhase()
    started_at = time.monotonic()

    def client(_: int) -> None:
        connection = http.client.HTTPConnection(host, port, timeout=REQUEST_TIMEOUT_S)
        while (ordered_at := time.monotonic()) < started_at + seconds:
            body = json.dumps(order_body((random.choice(TITLES), 1), user=random.choice(CUSTOMERS), **fields))
            headers = {"Content-Type": "application/json", "Idempotency-Key": uuid.uuid4().hex}
            try:
                connection.request("POST", "/checkout", body, headers)
                response: dict[str, Any] = json.loads(connection.getresponse().read())
            except (OSError, http.client.HTTPException, ValueError):
                connection.close()
                response = {}
            if response.get("status") in FINAL_STATUSES:
                phase.latencies_ms.append((time.monotonic() - ordered_at) * 1_000)
                if response["status"] == APPROVED:
                    phase.approved_ids.append(response["orderId"])
            else:
                phase.errors.append(response.get("error", {}).get("orderId") or "")
        connection.close()

    with ThreadPoolExecutor(max(1, clients)) as threads:
        list(threads.map(client, range(clients)))
    phase.seconds = time.monotonic() - started_at
    return phase
