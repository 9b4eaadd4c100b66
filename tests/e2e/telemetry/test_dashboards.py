"""The dashboards' own queries give the true values, whether Prometheus scrapes the metrics or receives them."""

import math
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from bookstore.launcher.system import DB_NODES, EXECUTOR_NODES, QUEUE_NODES
from tests.e2e.telemetry.monitored_shop import APPROVED, BOOK, SERVICES, MonitoredShop, Monitors, running_shop
from tests.e2e.telemetry.prometheus import PANELS, Prometheus, needs_prometheus
from tests.support.shop import bank_transfer_body, leader, stock
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: it needs a monitored shop of its own, and CI does not install Prometheus.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

CLUSTERS = {"db_node": DB_NODES, "order_queue": QUEUE_NODES, "order_executor": EXECUTOR_NODES}


def without_terms() -> dict[str, Any]:
    return order_body((BOOK, 1), termsAndConditionsAccepted=False)


def leaders(shop: MonitoredShop, *leaderless: str) -> dict[str, float]:
    found = {f"{name}: {leader(shop.system, name)}": 1.0 for name in CLUSTERS if name not in leaderless}
    return found | {f"{name}: no leader": 0.0 for name in leaderless}


@needs_prometheus
def test_a_new_shop_shows_its_first_six_orders(tmp_path: Path) -> None:
    with running_shop(tmp_path, MUTUAL_TLS="on", GOOGLE_API_KEY="not-a-key") as shop:
        # The orders come before Prometheus's first sample, so it never sees a zero.
        bodies = [None, None, None, bank_transfer_body((BOOK, 1)), bank_transfer_body((BOOK, 1)), without_terms()]
        outcomes = Counter(map(shop.checkout, bodies))
        assert outcomes == {APPROVED: 3, "payment_declined": 2, "terms_not_accepted": 1}
        with shop.monitored(tmp_path) as monitors:
            monitors.expect_panel("Approved orders", {"": 3})
            monitors.expect_panel("Rejected orders", {"": 3})
            monitors.expect_panel("Why orders were rejected", {"payment_declined": 2, "terms_not_accepted": 1})
            for title in ("Pending now", "Not in PostgreSQL yet", "Alarms in this time range", "Requests in flight"):
                monitors.expect_panel(title, {"": 0})
            # The rate is per second, over ten minutes.
            monitors.expect(lambda server: server.panel("Responses by status").get("200"), pytest.approx(6 / 600))
            monitors.expect_panel("Leaders", lambda: leaders(shop))
            monitors.expect_panel("Pending orders", {"pending": 0, "in flight": 0})
            held = {"orders at db_node": 0, "orders at payment": 0, "copies": 0}
            monitors.expect_panel("Held for undecided orders", held)
            monitors.expect(lambda server: list(server.panel("Replication lag").values()), [0] * 6)
            monitors.expect(lambda server: server.panel("Warnings and errors in the logs").get("payment error"), 0)
            breakers = {"fraud_detection", "suggestions"}
            monitors.expect(lambda server: set(server.panel("Generative AI circuit breaker")), breakers)

            def without_numbers(server: Prometheus) -> list[str]:
                shown = {title: server.panel(title).values() for title in PANELS}
                return [title for title, values in shown.items() if not values or any(map(math.isnan, values))]

            monitors.expect(without_numbers, [])


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MonitoredShop]:
    # Restarted nodes restore snapshots, and most orders are only in PostgreSQL.
    with running_shop(tmp_path_factory.mktemp("shop"), SNAPSHOT_ENTRIES="30", QUEUE_REMEMBERED_MAX="10") as shop:
        yield shop


@pytest.fixture
def monitors(shop: MonitoredShop, tmp_path: Path) -> Iterator[Monitors]:
    with shop.monitored(tmp_path) as monitors:
        yield monitors


def test_every_process_exports_its_metrics(shop: MonitoredShop) -> None:
    eventually(lambda: set(shop.receiver.measured()) == set(SERVICES), "metrics come from each process")
    nodes = {name for name, metrics in shop.receiver.measured().items() if "bookstore.cluster.leading" in metrics}
    assert nodes == {*DB_NODES, *QUEUE_NODES, *EXECUTOR_NODES}


@needs_prometheus
def test_orders_are_counted_exactly_across_failovers(shop: MonitoredShop, tmp_path: Path) -> None:
    # These orders come before the time range. One reason first occurs within the range.
    for body in (order_body((BOOK, 1)), bank_transfer_body((BOOK, 1))):
        shop.checkout(body)
    began_at = time.monotonic()
    bodies = [*[order_body((BOOK, 1))] * 6, bank_transfer_body((BOOK, 1)), without_terms()] * 5
    outcomes: Counter[str] = Counter()
    with shop.monitored(tmp_path) as monitors, ThreadPoolExecutor(4) as customers:

        def expect(title: str, values: dict[str, int]) -> None:
            def read(server: Prometheus) -> dict[str, float]:
                range_ms = int((time.monotonic() - began_at) * 1_000)
                return server.panel(title, range=f"{range_ms}ms", range_s=str(range_ms / 1_000))

            monitors.expect(read, values)

        for _ in range(3):
            placed = customers.map(shop.checkout, bodies)
            outcomes.update(next(placed) for _ in range(len(bodies) // 2))
            shop.kill(leader(shop.system, "order_queue"))
            outcomes.update(placed)
        # Whichever node leads after this has restored a snapshot.
        for node in QUEUE_NODES:
            shop.kill(node)
        outcomes[shop.checkout(bodies[0])] += 1
        expect("Approved orders", {"": outcomes.pop(APPROVED)})
        expect("Rejected orders", {"": outcomes.total()})
        expect("Why orders were rejected", dict(outcomes))


@needs_prometheus
def test_the_last_report_of_a_frozen_leader_does_not_count(shop: MonitoredShop, monitors: Monitors) -> None:
    monitors.expect_panel("Leaders", lambda: leaders(shop))
    with shop.frozen(leader(shop.system, "order_executor")):
        monitors.expect_panel("Leaders", lambda: leaders(shop))
    with shop.frozen(*EXECUTOR_NODES):
        monitors.expect_panel("Leaders", lambda: leaders(shop, "order_executor"))
    monitors.expect_panel("Leaders", lambda: leaders(shop))


@needs_prometheus
def test_only_a_follower_that_misses_entries_lags(shop: MonitoredShop, monitors: Monitors) -> None:
    def lagging(server: Prometheus) -> dict[str, bool]:
        return {node: lag >= 5 for node, lag in server.panel("Replication lag").items() if lag}

    def lags_while_frozen() -> bool:
        primary = leader(shop.system, "db_node")
        follower = next(node for node in DB_NODES if node != primary)
        monitors.expect(lambda server: list(server.panel("Replication lag").values()), [0] * 6)
        with shop.frozen(follower):
            for copies in range(5):
                shop.stock("Another Book", 1_000 + copies)
            # A new primary would not know the frozen follower's match index.
            monitors.expect(
                lambda server: lagging(server) == {follower: True} or leader(shop.system, "db_node") != primary,
                True,
            )
            return leader(shop.system, "db_node") == primary

    eventually(lags_while_frozen, "the primary stays the same", 300)
    monitors.expect(lagging, {})


@needs_prometheus
def test_each_book_that_sells_out_is_listed_once(shop: MonitoredShop, monitors: Monitors) -> None:
    def lowest() -> list[int]:
        return sorted(copies for key, copies in stock(shop.system).items() if key != "Lab Edition 3fa9")[:10]

    def expect_lowest() -> None:
        monitors.expect(lambda server: list(server.panel("What sells out next").values()), lowest)

    shop.stock("Lab Edition 3fa9", 0)
    shop.stock("A Rare Book", 0)
    expect_lowest()
    # A book that leaves the list stays in Prometheus for five minutes after its last push.
    shop.stock("A Rare Book", 10_000)
    expect_lowest()
    with shop.frozen(leader(shop.system, "db_node")):
        shop.stock("A Rare Book", 1)
        expect_lowest()
