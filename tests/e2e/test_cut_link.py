"""One cut link between real processes, which check each other's certificates, does not stop the shop."""

import secrets
from pathlib import Path

import httpx
import pytest

from tests.support.chaos.processes import Processes
from tests.support.command import bookstore
from tests.support.shop import SLOW_HEARTBEATS, WITHOUT_MODEL, leader
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: it needs a shop of its own, and waits twice until `status` has stopped reporting a healed link.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow, pytest.mark.timeout(600)]

SETTINGS = {"PAYMENT_CARD_SUCCESS_RATE": "1", "MUTUAL_TLS": "on", **WITHOUT_MODEL, **SLOW_HEARTBEATS}
WAIT_S = 120


def sell(client: httpx.Client) -> None:
    body = order_body(("Dune", 1))
    headers = {"Idempotency-Key": secrets.token_hex(8)}
    eventually(lambda: "Order Approved" in client.post("/checkout", json=body, headers=headers).text, "a sale", WAIT_S)


def test_orders_complete_and_status_names_the_cut_link(tmp_path: Path) -> None:
    def status() -> str:
        return bookstore(tmp_path, "status").stdout

    with (
        Processes(tmp_path, SETTINGS) as shop,
        httpx.Client(base_url=shop.orchestrator_url, timeout=WAIT_S, trust_env=False) as client,
    ):

        def sell_without_link(one: str, other: str) -> None:
            shop._network.cut([one], [other])
            shop._network.cut([other], [one])
            sell(client)
            eventually(lambda: f"The network from {one} to {other} is down" in status(), status, WAIT_S)
            eventually(lambda: client.get("/readyz/checkout").is_success, "the shop is ready", WAIT_S)
            shop._network.heal()
            eventually(lambda: "The network" not in status(), status, WAIT_S)

        sell(client)
        sell_without_link(leader(shop, "db_node"), leader(shop, "order_executor"))
        sell_without_link("orchestrator", leader(shop, "order_queue"))
