"""The manual's example of a test with a whole bookstore. docs/develop/tests.md shows this code."""

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.shop import kept_down, leader, stock
from utils.api.sample_order import order_body

pytestmark = pytest.mark.system


def test_a_book_is_sold_while_the_queues_leader_is_down(system: RunningSystem, http: httpx.Client) -> None:
    copies_before = stock(system)["Book A"]
    old_leader = leader(system, "order_queue")

    with kept_down(system, [old_leader]):
        assert leader(system, "order_queue") != old_leader
        response = http.post("/checkout", json=order_body(("Book A", 2)))

    assert response.json()["status"] == "Order Approved"
    assert stock(system)["Book A"] == copies_before - 2
