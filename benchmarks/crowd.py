"""An open-loop load generator: customers arrive on schedule, however many are still waiting.

It shares the machine with the shop, so it writes prepared bytes to plain sockets from one event loop.
"""

import asyncio
import itertools
import json
import random
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, Literal

import msgspec

from benchmarks.drive import APPROVED, CUSTOMERS, FINAL_STATUSES, REQUEST_TIMEOUT_S, TITLES
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST

# "page" asks for the result in the checkout's response, and polls only if that has none. "polling" always polls, as the
# page of release 1.0 did. "blocking" uses the only route that the rivals have.
Style = Literal["page", "polling", "blocking"]

_REQUEST_STARTS: Final[dict[Style, str]] = {
    "page": "POST /v2/checkout HTTP/1.1\r\nPrefer: summary, wait=3",
    "polling": "POST /v2/checkout HTTP/1.1",
    "blocking": "POST /checkout HTTP/1.1",
}
# The page's pause between two polls. It also follows a request that got no response.
_PAUSE_S: Final = 0.5
_TICK_S: Final = 0.01
_CONTENT_LENGTH: Final = re.compile(rb"\ncontent-length: (\d+)", re.IGNORECASE)
_RETRY_AFTER: Final = re.compile(rb"\nretry-after: (\d+)", re.IGNORECASE)


class _Exchange(asyncio.Protocol):
    """Reads the head and the body of one response."""

    def __init__(self) -> None:
        self.response: asyncio.Future[tuple[bytes, bytes]] = asyncio.get_running_loop().create_future()
        self._received = b""

    def data_received(self, data: bytes) -> None:
        self._received += data
        head, blank_line, body = self._received.partition(b"\r\n\r\n")
        length = _CONTENT_LENGTH.search(head)
        if blank_line and length and len(body) >= int(length[1]) and not self.response.done():
            self.response.set_result((head, body))

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.response.done():
            self.response.set_result((b"", b""))


@dataclass
class Counts:
    """Running totals. A completed order is one whose customer has seen its final status."""

    arrived: int = 0
    completed: int = 0
    requests: int = 0
    refusals: int = 0
    # Requests without a response, or with an error that has no Retry-After.
    failures: int = 0

    @property
    def waiting(self) -> int:
        return self.arrived - self.completed


class Crowd:
    """Customers who each buy one book, obey Retry-After and never give up. Every request has its own connection."""

    def __init__(self, port: int, style: Style) -> None:
        self.counts = Counts()
        self.approved_ids: set[str] = set()
        self.waits_s: list[float] = []
        self._port = port
        self._style = style
        self._customers: set[asyncio.Task[None]] = set()
        choices = itertools.product(TITLES, CUSTOMERS)
        self._bodies = [json.dumps(order_body((title, 1), user=user)) for title, user in choices]

    async def keep_buying(self) -> None:
        """Is one client of a closed loop, until it is cancelled."""
        while True:
            await asyncio.shield(self._add_customer())

    async def keep_arriving(self, rate_at: Callable[[float], float]) -> None:
        """Runs a Poisson process until it is cancelled. `rate_at` maps the seconds since the start to customers/s."""
        began_at = time.monotonic()
        next_s = 0.0
        while True:
            while next_s <= time.monotonic() - began_at:
                self._add_customer()
                next_s += random.expovariate(rate_at(next_s))
            await asyncio.sleep(_TICK_S)

    def _add_customer(self) -> asyncio.Task[None]:
        self.counts.arrived += 1
        customer = asyncio.create_task(self._buy())
        self._customers.add(customer)
        customer.add_done_callback(self._customers.discard)
        return customer

    async def _buy(self) -> None:
        arrived_at = time.monotonic()
        # The generator stands for a reverse proxy, which names each customer's address.
        headers = f"Host: shop\r\nX-Forwarded-For: 198.18.{random.randrange(256)}.{random.randrange(256)}"
        body = random.choice(self._bodies)
        order = await self._until_served(
            f"{_REQUEST_STARTS[self._style]}\r\n{headers}\r\nIdempotency-Key: {random.randbytes(16).hex()}\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}"
        )
        poll = f"GET /v2/orders/{order['orderId']} HTTP/1.1\r\n{headers}\r\nPrefer: summary, wait=10\r\n\r\n"
        while order["status"] not in FINAL_STATUSES:
            order = await self._until_served(poll)
            if order["status"] not in FINAL_STATUSES:
                await asyncio.sleep(_PAUSE_S)
        self.counts.completed += 1
        self.waits_s.append(time.monotonic() - arrived_at)
        if order["status"] == APPROVED:
            self.approved_ids.add(order["orderId"])

    async def _until_served(self, request: str) -> dict[str, Any]:
        while True:
            self.counts.requests += 1
            head, body = await self._send(request.encode())
            if head.startswith(b"HTTP/1.1 200"):
                return msgspec.json.decode(body, type=dict[str, Any])
            retry_after = _RETRY_AFTER.search(head)
            if retry_after:
                self.counts.refusals += 1
                await asyncio.sleep(int(retry_after[1]))
            else:
                self.counts.failures += 1
                await asyncio.sleep(_PAUSE_S)

    async def _send(self, request: bytes) -> tuple[bytes, bytes]:
        """Returns the response's head and body, which are empty if there was no response."""
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                transport, exchange = await asyncio.get_running_loop().create_connection(_Exchange, HOST, self._port)
                try:
                    transport.write(request)
                    return await exchange.response
                finally:
                    transport.close()
        except OSError:
            return b"", b""
