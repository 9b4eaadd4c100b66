"""Five-node clusters tolerate the failure of two nodes each."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS, order_body
from tests.e2e.shop_http import shop_http
from tests.support.shop import captures, leader
from tests.support.waiting import eventually

pytestmark = [pytest.mark.system]


@pytest.fixture
def five(tmp_path: Path) -> Iterator[RunningSystem]:
    with RunningSystem(tmp_path, {"CLUSTER_NODES": "5", "PAYMENT_CARD_SUCCESS_RATE": "1"}) as running:
        yield running


def test_an_order_is_approved_while_two_nodes_of_each_cluster_are_dead(five: RunningSystem) -> None:
    # Pause the supervisor, so that it does not restart the killed nodes.
    os.kill(five.state.pid, signal.SIGSTOP)
    try:
        killed = set()
        for cluster in CLUSTERS:
            first = leader(five, cluster)
            second = next(node for node in five.state.nodes(cluster) if node != first)
            for node in (first, second):
                killed.add(node)
                os.kill(five.pid(node), signal.SIGKILL)
        assert len(killed) == 6
        with shop_http(five) as http:
            order_id = ""

            def approved() -> bool:
                nonlocal order_id
                # During the elections an order may get a 503 response or stay pending.
                body = http.post("/checkout", json=order_body(("1984", 1))).json()
                order_id = body.get("orderId", "")
                return bool(body.get("status") == "Order Approved")

            eventually(approved, "an order is approved", 60)
        assert order_id in captures(five)
        for cluster in CLUSTERS:
            assert leader(five, cluster) not in killed
    finally:
        os.kill(five.state.pid, signal.SIGCONT)
