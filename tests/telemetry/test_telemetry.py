"""With OpenTelemetry enabled, every dashboard query returns data."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import httpx
import pytest

from bookstore.launcher.certificates import call_as
from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.system import DB_NODES, EXECUTOR_NODES, PAYMENT, PORTS, POSTGRES, QUEUE_NODES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import order_body
from tests.conftest import FIXED_PAYMENT_OUTCOMES
from tests.e2e.shop_http import shop_http
from tests.support.needs import needs
from tests.support.otlp import OtlpReceiver
from tests.support.shop import bank_transfer_body
from tests.support.waiting import eventually
from tests.telemetry.prometheus import PROGRAM, alert_queries, panel_queries, running_prometheus

pytestmark = pytest.mark.system

GRAFANA: Final = Path(__file__).parents[2] / "docker/grafana"
SERVICES: Final = {
    **{name: name.replace("-", "_").rstrip("_123") for name in PORTS if name != POSTGRES},
    PAYMENT: "payment",
}


@dataclass
class Shop:
    system: RunningSystem
    receiver: OtlpReceiver
    # The port on which each process serves /metrics.
    metrics_ports: dict[str, int]


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    ports = dict(zip(SERVICES, reserve_ports(len(SERVICES)), strict=True))
    own = {name: {"OTEL_EXPORTER_PROMETHEUS_PORT": str(port)} for name, port in ports.items()}
    with OtlpReceiver() as receiver:
        settings = {
            **FIXED_PAYMENT_OUTCOMES,
            **receiver.settings,
            "OTEL_METRICS_EXPORTER": "prometheus,otlp",
            "OTEL_METRIC_EXPORT_INTERVAL": "1000",
            # Export spans often, so that tests wait less and a killed process loses few spans.
            "OTEL_BSP_SCHEDULE_DELAY": "200",
            "MUTUAL_TLS": "on",
        }
        with RunningSystem(tmp_path_factory.mktemp("bookstore"), settings, own) as system:
            call_as(system.state.tls_dir)
            yield Shop(system, receiver, ports)
            call_as("")


@pytest.fixture
def http(shop: Shop) -> Iterator[httpx.Client]:
    with shop_http(shop.system) as client:
        yield client


def test_every_process_exports_its_metrics(shop: Shop) -> None:
    """The OTLP exporter can reject a value that Prometheus accepts, and then drops all of the process's metrics."""
    eventually(lambda: set(shop.receiver.measured()) == set(SERVICES), "metrics come from each process")
    clusters = {name for name, metrics in shop.receiver.measured().items() if "bookstore.cluster.leading" in metrics}
    assert clusters == {*DB_NODES, *QUEUE_NODES, *EXECUTOR_NODES}


@needs("prometheus", is_there=PROGRAM is not None, otherwise="Debian's package prometheus is not installed")
def test_every_query_of_the_dashboards_and_alerts_returns_data(shop: Shop, http: httpx.Client, tmp_path: Path) -> None:
    targets = {name: (SERVICES[name], port) for name, port in shop.metrics_ports.items()}
    approved = 'sum(bookstore_orders_ended_total{state="approved"})'
    declined = 'sum(bookstore_orders_ended_total{state="rejected",reason="payment_declined"})'
    with running_prometheus(tmp_path / "prometheus", targets) as prometheus:
        eventually(lambda: prometheus.number("sum(up)") == len(targets), "every process serves its metrics")
        before = prometheus.number(approved), prometheus.number(declined)

        def sell() -> None:
            for _ in range(2):
                assert http.post("/checkout", json=order_body(("Harry Potter", 1))).json()["status"] == "Order Approved"
            http.post("/checkout", json=bank_transfer_body(("Harry Potter", 1)))

        sell()
        eventually(lambda: prometheus.number(approved) == before[0] + 2, "approved orders are counted")
        eventually(lambda: prometheus.number(declined) == before[1] + 1, "declined orders are counted")
        # A rate() query needs two different samples.
        sell()
        queries = [query for dashboard in GRAFANA.glob("*.json") for query in panel_queries(dashboard)]
        queries += alert_queries(GRAFANA / "alerts.yaml")
        assert len(queries) > 30

        def without_data() -> list[tuple[str, str]]:
            return [
                (title, query)
                for title, query in queries
                if not prometheus.query_series(query.replace("$__rate_interval", "1m").replace("$__range", "5m"))
            ]

        eventually(lambda: not without_data(), "every query returns data")
