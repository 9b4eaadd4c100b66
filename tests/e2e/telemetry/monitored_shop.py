"""A bookstore whose metrics are both scraped and pushed, so that one scenario tests both ways."""

import os
import secrets
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx
import psutil

from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.system import PORTS, POSTGRES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import database_of, runtime, with_channel
from tests.e2e.telemetry.prometheus import INTERVAL_S, Prometheus, running_prometheus
from tests.support.otlp import OtlpReceiver
from tests.support.shop import FIXED_PAYMENT_OUTCOMES
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST, PAYMENT
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import price_key, stock_key

SERVICES: Final = {
    **{name: name.replace("-", "_").rstrip("_123") for name in PORTS if name != POSTGRES},
    PAYMENT: "payment",
}
BOOK: Final = "A Bestseller"
APPROVED: Final = "Order Approved"
_TIMEOUT_S: Final = 90


class Monitors:
    """One Prometheus that scrapes, and one that receives pushes."""

    def __init__(self, servers: Mapping[str, Prometheus]) -> None:
        self.servers = servers

    def expect(self, read: Callable[[Prometheus], object], expected: Any) -> None:
        """Waits until `read` returns `expected` from each server. A callable `expected` is evaluated each time."""

        def expect_from(name: str, server: Prometheus) -> None:
            def wanted() -> object:
                return expected() if callable(expected) else expected

            eventually(lambda: read(server) == wanted(), lambda: f"{name}: {read(server)} == {wanted()}", _TIMEOUT_S)

        for name, server in self.servers.items():
            expect_from(name, server)

    def expect_panel(self, title: str, expected: Any, **variables: str) -> None:
        self.expect(lambda server: server.panel(title, **variables), expected)


@dataclass
class MonitoredShop:
    system: RunningSystem
    http: httpx.Client
    receiver: OtlpReceiver
    # The port on which each process serves /metrics.
    metrics_ports: dict[str, int]

    def checkout(self, body: dict[str, Any] | None = None, path: str = "/checkout") -> str:
        """Places one order, retrying after errors. Returns its first reason if it is rejected, or else its status."""
        headers = {"Idempotency-Key": secrets.token_hex(16)}

        def attempt() -> httpx.Response | None:
            response = self.http.post(path, json=body or order_body((BOOK, 1)), headers=headers)
            return response if response.is_success else None

        answer = eventually(attempt, "the shop takes the order", _TIMEOUT_S).json()
        return str(answer["reasons"][0]["code"] if answer.get("reasons") else answer["status"])

    def stock(self, key: str, copies: int) -> None:
        async def write(database: DatabaseClient) -> None:
            await database.write(price_key(key), 1_500, timeout_s=30)
            await database.write(stock_key(key), copies, timeout_s=30)

        runtime().run(with_channel(lambda: database_of(self.system), write))

    def kill(self, name: str) -> None:
        """Kills a process, and waits until its successor is healthy."""
        pid = self.system.pid(name)
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: (now := self.system.state.process(name)).pid != pid and now.healthy, name, _TIMEOUT_S)

    @contextmanager
    def frozen(self, *names: str) -> Iterator[None]:
        with ExitStack() as thawing:
            for name in names:
                parent = psutil.Process(self.system.pid(name))
                parent.suspend()
                thawing.callback(parent.resume)
                # PostgreSQL serves each connection in a child process.
                for child in parent.children(recursive=True):
                    with suppress(psutil.NoSuchProcess):
                        child.suspend()
                        thawing.callback(_resume, child)
            yield

    @contextmanager
    def monitored(self, directory: Path) -> Iterator[Monitors]:
        """Starts two empty Prometheus servers, and waits until both have a report from every process."""
        targets = [(SERVICES[name], name, port) for name, port in self.metrics_ports.items()]
        with (
            running_prometheus(directory / "scraping", targets=targets) as scraping,
            running_prometheus(directory / "receiving", reports=self.receiver.metrics) as receiving,
        ):
            monitors = Monitors({"scraped": scraping, "pushed": receiving})
            monitors.expect(
                lambda server: {labels["instance"] for labels, _ in server.query("process_uptime_seconds")},
                set(SERVICES),
            )
            monitors.expect(lambda server: server.number("count(count by (state) (bookstore_orders_completed))"), 2)
            yield monitors


def _resume(process: psutil.Process) -> None:
    with suppress(psutil.NoSuchProcess):
        process.resume()


@contextmanager
def running_shop(directory: Path, **settings: str) -> Iterator[MonitoredShop]:
    *reserved, unused = reserve_ports(len(SERVICES) + 1)
    ports = dict(zip(SERVICES, reserved, strict=True))
    own = {name: {"OTEL_EXPORTER_PROMETHEUS_PORT": str(port)} for name, port in ports.items()}
    with OtlpReceiver() as receiver:
        settings = {
            **FIXED_PAYMENT_OUTCOMES,
            **receiver.settings,
            "OTEL_METRICS_EXPORTER": "prometheus,otlp",
            "OTEL_METRIC_EXPORT_INTERVAL": str(INTERVAL_S * 1_000),
            "OTEL_TRACES_EXPORTER": "none",
            "OTEL_LOGS_EXPORTER": "none",
            # Nothing listens at this address, so a generative model that a test turns on always fails.
            "GOOGLE_API_BASE_URL": f"http://{HOST}:{unused}",
            **settings,
        }
        with (
            RunningSystem(directory / "bookstore", settings, own) as system,
            httpx.Client(base_url=system.orchestrator_url, timeout=_TIMEOUT_S, trust_env=False) as http,
        ):
            shop = MonitoredShop(system, http, receiver, ports)
            shop.stock(BOOK, 10_000)
            yield shop
