"""Each fault meets the condition of its own alert, and of no other. The alerts' waiting times are not tested."""

import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path

import pytest

from bookstore.launcher.system import DB_NODES, POSTGRES
from tests.e2e.telemetry.monitored_shop import APPROVED, BOOK, MonitoredShop, Monitors, running_shop
from tests.e2e.telemetry.prometheus import needs_prometheus
from tests.support.command import output_of
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import PAYMENT
from utils.identity.authority import Authorities
from utils.identity.distribution import CertificateOwner, distribute
from utils.identity.files import CERTIFICATE

# Not in CI: it needs Prometheus, which CI does not install.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_prometheus]

DISK = "A disk is nearly full"
UNRECORDED = "PostgreSQL does not get the orders"


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MonitoredShop]:
    with running_shop(tmp_path_factory.mktemp("shop"), MUTUAL_TLS="on") as shop:
        yield shop


@pytest.fixture
def monitors(shop: MonitoredShop, tmp_path: Path) -> Iterator[Monitors]:
    """Checks that a healthy shop has no alert before each fault."""
    assert shop.checkout() == APPROVED
    with shop.monitored(tmp_path) as monitors:
        expect(monitors)
        yield monitors


def expect(monitors: Monitors, *titles: str, thresholds: dict[str, float] | None = None) -> None:
    # The disk of the machine that runs the tests may really be nearly full.
    monitors.expect(lambda server: server.alerts({DISK: 1, **(thresholds or {})}), set(titles))


def place(shop: MonitoredShop, orders: int) -> None:
    """Does not wait for the orders to complete."""
    with ThreadPoolExecutor(20) as customers:
        list(customers.map(lambda _: shop.checkout(path="/v2/checkout"), range(orders)))


def test_a_frozen_cluster_has_no_leader(shop: MonitoredShop, monitors: Monitors) -> None:
    with shop.frozen(*DB_NODES):
        expect(monitors, "A cluster has no leader")
    expect(monitors)


def test_a_frozen_or_removed_node_leaves_too_few_voters(shop: MonitoredShop, monitors: Monitors) -> None:
    node, directory = DB_NODES[-1], shop.system.data_directory
    with shop.frozen(node):
        expect(monitors, "A cluster has too few voters")
    expect(monitors)
    output_of(directory, "cluster", "remove", "db_node", node)
    expect(monitors, "A cluster has too few voters")
    output_of(directory, "cluster", "add", "db_node", node, shop.system.address(node))
    expect(monitors)


def test_orders_pile_up_without_the_payment_service(shop: MonitoredShop, monitors: Monitors) -> None:
    with shop.frozen(PAYMENT):
        place(shop, 101)
        monitors.expect_panel("Pending now", {"": 101})
        expect(monitors, "Orders pile up")
    monitors.expect_panel("Pending now", {"": 0})
    expect(monitors)


def test_orders_are_not_recorded_without_postgresql(shop: MonitoredShop, monitors: Monitors) -> None:
    lowered = {UNRECORDED: 4.0}
    expect(monitors, thresholds=lowered)
    with shop.frozen(POSTGRES):
        place(shop, 5)
        expect(monitors, UNRECORDED, thresholds=lowered)
    expect(monitors, thresholds=lowered)


def test_the_disk_alert_compares_the_true_usage(monitors: Monitors, tmp_path: Path) -> None:
    usage = shutil.disk_usage(tmp_path)
    share = usage.used / (usage.used + usage.free)
    expect(monitors, DISK, thresholds={DISK: share - 0.05})
    expect(monitors, thresholds={DISK: share + 0.05})


def test_a_certificate_ends_soon(shop: MonitoredShop, monitors: Monitors) -> None:
    directory = Path(shop.system.state.tls_dir).parent

    def issue(hours: int) -> None:
        (directory / "suggestions" / CERTIFICATE).unlink()
        authorities = Authorities(directory / "authority", lifetime=timedelta(hours=hours))
        distribute(authorities, [CertificateOwner.parse("suggestions/suggestions")], directory)

    issue(hours=2)
    expect(monitors, "A certificate ends soon")
    issue(hours=24)
    expect(monitors)


def test_errors_count_for_customers_but_not_for_health_checks(shop: MonitoredShop, monitors: Monitors) -> None:
    errors = 'sum(rate(http_server_request_duration_seconds_count{http_response_status_code=~"5..", %s}[5m]))'

    def keep_failing(method: str, path: str, body: object = None) -> None:
        def is_above_the_threshold() -> bool:
            with ThreadPoolExecutor(40) as clients:
                list(clients.map(lambda _: shop.http.request(method, path, json=body), range(40)))
            return all(server.number(errors % f'http_route="{path}"') > 0.1 for server in monitors.servers.values())

        eventually(is_above_the_threshold, f"{path} fails often", 120)

    with shop.frozen("transaction_verification"):
        keep_failing("GET", "/readyz")
        expect(monitors)
        keep_failing("POST", "/v2/checkout", order_body((BOOK, 1)))
        expect(monitors, "Customers get errors")


def test_an_alarm_before_the_first_report_of_a_process_is_seen(shop: MonitoredShop, monitors: Monitors) -> None:
    for alarms in (1, 2):
        for file in (shop.system.data_directory / PAYMENT).glob("payment.sqlite*"):
            file.unlink()
        shop.kill(PAYMENT)
        monitors.expect_panel("Alarms in this time range", {"": alarms})
        expect(monitors, "Something happened that no expected fault explains")
        assert shop.checkout() == APPROVED
    # A new Prometheus would see the alarm of this run of the process.
    shop.kill(PAYMENT)
