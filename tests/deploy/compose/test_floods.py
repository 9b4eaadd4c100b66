"""Under overload, the containers serve the requests that they can, reject the rest, and do not crash."""

import asyncio
from collections import Counter

import httpx
import pytest

from tests.deploy.compose.customers import DB_NODES, PLENTY, bookstore, checkout
from tests.support.compose import ORCHESTRATOR_URL, Compose
from utils.api.sample_order import order_body

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

TITLE = "Harry Potter"
SLOW = 300
ORDERS = 400
_PARTIAL_REQUEST = (
    b"POST /checkout HTTP/1.1\r\nHost: shop\r\nContent-Type: application/json\r\nContent-Length: 500\r\n\r\n{"
)


async def slow_body() -> int:
    """Sends a request whose body never completes, and returns the response's status code."""
    url = httpx.URL(ORCHESTRATOR_URL)
    reader, writer = await asyncio.open_connection(url.host, url.port)
    try:
        writer.write(_PARTIAL_REQUEST)
        return int((await reader.readline()).split()[1])
    finally:
        writer.close()


async def flood(page_url: str) -> tuple[Counter[int], list[httpx.Response], httpx.Response]:
    """Sends slow requests, orders and a page request concurrently.

    Returns (the slow requests' counts by status code, the order responses, the page response).
    """
    unbounded = httpx.Limits(max_connections=None)
    async with httpx.AsyncClient(timeout=60, limits=unbounded, trust_env=False) as http:
        slow = [asyncio.create_task(slow_body()) for _ in range(SLOW)]
        order = order_body((TITLE, 1))
        orders = asyncio.gather(*(http.post(f"{ORCHESTRATOR_URL}/checkout", json=order) for _ in range(ORDERS)))
        page = await http.get(page_url)
        return Counter(await asyncio.gather(*slow)), await orders, page


def test_the_shop_survives_a_flood_of_orders_and_slow_bodies(compose: Compose) -> None:
    bookstore("db", "--nodes", DB_NODES, "set", f"stock:{TITLE}", str(PLENTY))
    slow, orders, page = asyncio.run(flood(compose.page_url))
    assert slow == {408: SLOW}
    statuses = Counter(response.status_code for response in orders)
    assert statuses.keys() <= {200, 429, 503}
    # The flood exceeds the limit on concurrent requests per client address. Every order that the server admits must
    # still be approved.
    assert statuses[429] > 0
    assert {response.json()["status"] for response in orders if response.is_success} == {"Order Approved"}
    assert all("Retry-After" in response.headers for response in orders if not response.is_success)
    assert page.is_success
    for service in ("orchestrator", "frontend"):
        container = compose.inspect()[service]
        assert (container["RestartCount"], container["State"]["OOMKilled"]) == (0, False)
    assert checkout(TITLE)["status"] == "Order Approved"
