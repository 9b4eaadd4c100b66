"""Five-node clusters tolerate the failure of two nodes each."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS
from tests.support.shop import kept_down, leader
from tests.support.whole_shop.customers_log import CustomersLog
from tests.support.whole_shop.shop_http import shop_http

# Not in CI: it needs a shop of its own, with 15 nodes. In CI, test_readme.py keeps one of three nodes down.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]


@pytest.fixture
def five(tmp_path: Path) -> Iterator[RunningSystem]:
    with RunningSystem(tmp_path, {"CLUSTER_NODES": "5", "PAYMENT_CARD_SUCCESS_RATE": "1"}) as running:
        yield running


def test_an_order_is_approved_while_two_nodes_of_each_cluster_are_dead(five: RunningSystem) -> None:
    log = CustomersLog(five)
    killed = set()
    for cluster in CLUSTERS:
        first = leader(five, cluster)
        killed |= {first, next(node for node in five.state.nodes(cluster) if node != first)}
    assert len(killed) == 6
    with kept_down(five, killed), shop_http(five) as http:
        log.order(http, 1)
        log.check(http)
        for cluster in CLUSTERS:
            assert leader(five, cluster) not in killed
