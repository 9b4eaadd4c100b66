"""End-to-end tests in which the database, the queue and the executors keep their replicated logs in etcd."""

import os
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import runtime
from tests.e2e.etcd_members import running_members
from tests.support.etcd import EtcdMembers, needs_etcd
from tests.support.shop import executor_leader
from tests.support.waiting import eventually
from tests.support.whole_shop.customers_log import CustomersLog
from tests.support.whole_shop.shop_http import shop_http
from utils.api.sample_order import order_body

# Not in CI: the tests need shops of their own, with an engine that is off by default.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_etcd]

ORDERS = 80


def test_each_service_may_have_an_engine_of_its_own(tmp_path: Path) -> None:
    (tmp_path / "etcd").mkdir()
    with running_members(tmp_path / "etcd") as members:
        settings = {
            "STORE": "etcd",
            "QUEUE": "raft",
            "ELECTION": "etcd",
            "ETCD_ENDPOINTS": ",".join(members.endpoints.values()),
            "PAYMENT_CARD_SUCCESS_RATE": "1",
        }
        with RunningSystem(tmp_path / "bookstore", settings) as system, shop_http(system) as http:
            assert http.post("/checkout", json=order_body(("Book A", 1))).json()["status"] == "Order Approved"
    with_logs = {path.parent.name for path in (tmp_path / "bookstore").glob("*/raft")}
    assert with_logs == {"order_queue_1", "order_queue_2", "order_queue_3"}


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdMembers]:
    with running_members(tmp_path_factory.mktemp("etcd")) as members:
        yield members


@pytest.fixture(scope="module")
def system(tmp_path_factory: pytest.TempPathFactory, etcd: EtcdMembers) -> Iterator[RunningSystem]:
    directory: Path = tmp_path_factory.mktemp("bookstore")
    settings = {
        "STORE": "etcd",
        "QUEUE": "etcd",
        "EXECUTOR_ELECTION": "etcd",
        "ETCD_ENDPOINTS": ",".join(etcd.endpoints.values()),
        "PAYMENT_CARD_SUCCESS_RATE": "1",
    }
    with RunningSystem(directory, settings) as running:
        yield running
    assert not list(directory.glob("*/raft")), "no log is on a node's own disk"


def test_the_last_copy_is_sold_and_the_next_order_is_rejected(http: httpx.Client) -> None:
    statuses = [http.post("/checkout", json=order_body(("Book F", 1))).json()["status"] for _ in range(2)]
    assert statuses == ["Order Approved", "Order Rejected"]
    left = http.get("/api/database/stock/Book F").json()
    assert (left["stock"], left["version"]) == (0, 2)


def test_every_order_completes_though_the_executor_and_etcd_leaders_are_killed(
    system: RunningSystem, etcd: EtcdMembers
) -> None:
    log, (leader, epoch) = CustomersLog(system), executor_leader(system)
    member = runtime().run(etcd.leader())
    with shop_http(system) as http, ThreadPoolExecutor(1) as pool:
        ordering = pool.submit(log.order, http, ORDERS)
        eventually(lambda: len(log.titles) > ORDERS // 4, "orders flow")
        os.kill(system.pid(leader), signal.SIGKILL)
        eventually(lambda: len(log.titles) > ORDERS // 2, "orders flow without the executors' leader")
        runtime().run(etcd.kill(member))
        ordering.result()
        runtime().run(etcd.start(member))
        log.check(http)
    assert executor_leader(system)[1] > epoch
