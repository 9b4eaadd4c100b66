"""A shop whose queue lacks TEXT_KEY."""

from pathlib import Path

import httpx
import pytest

from bookstore.shop.connection import Shop
from bookstore.shop.sales import orders, refunds
from bookstore.testing.running import RunningSystem
from tests.support.shop import WITHOUT_MODEL
from utils.api.sample_order import order_body
from utils.cluster.topology import nodes_of

# Not in CI: it needs a shop of its own.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

SETTINGS = {"PAYMENT_CARD_SUCCESS_RATE": "1", **WITHOUT_MODEL}
CODE, REASON = "ZOE-40TH", "Zoë has it already."


def test_a_shop_whose_queue_lacks_its_key_sells_and_warns(tmp_path: Path) -> None:
    queue_nodes, database_nodes = nodes_of("order_queue", 3), nodes_of("db_node", 3)
    missing = {"ORDER_ID_KEY": "", "TEXT_KEY_FILE": str(tmp_path / "missing")}
    with RunningSystem(tmp_path, SETTINGS, dict.fromkeys(queue_nodes, missing)) as system:
        body = order_body(("Pride and Prejudice", 1), discountCode=CODE)
        response = httpx.post(f"{system.orchestrator_url}/checkout", json=body, timeout=60, trust_env=False)
        order_id = response.raise_for_status().json()["orderId"]
        queue = [system.address(node) for node in queue_nodes]
        database = [system.address(node) for node in database_nodes]
        with Shop(queue_nodes=queue, database_nodes=database) as shop:
            refunds.refund_order(shop, order_id, operator="ada", reason=REASON, wait_s=60)
            record = orders.get_order(shop, order_id)
    assert (record.order.discount_code, record.refund.reason) == (CODE, REASON)
    assert "TEXT_KEY is missing" in (tmp_path / "logs/order_queue_1.log").read_text()
