"""A shop that goes live while it runs restocks its test orders, and locks out callers without a certificate.

`reset` then asks for its name.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import httpx
import pytest

from bookstore.launcher.certificates import operator_credentials
from bookstore.launcher.state import LIVE_MARKER
from bookstore.shop.books import catalogue
from bookstore.shop.connection import Shop
from bookstore.shop.settings import read_settings
from bookstore.testing.running import RunningSystem
from tests.e2e.quay_books import SETTINGS
from tests.support.command import bookstore, output_of
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.api.sample_order import order_body


def open_to_anybody(system: RunningSystem) -> set[str]:
    """Returns the gRPC services that respond to a plain client, such as grpcurl."""

    def responds(name: str) -> bool:
        with grpc.insecure_channel(system.address(name), [("grpc.enable_http_proxy", 0)]) as channel:
            try:
                channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=30)
            except grpc.RpcError:
                return False
        return True

    return set(filter(responds, services(system)))


def services(system: RunningSystem) -> set[str]:
    return {each.name for each in system.state.processes} - {"postgres", "orchestrator", "frontend", "back_office"}


@pytest.fixture
def system(tmp_path: Path) -> Iterator[RunningSystem]:
    with RunningSystem(tmp_path / "shop", ONE_NODE | WITHOUT_MODEL) as running:
        yield running


def test_a_shop_protects_itself_from_the_moment_that_it_goes_live(system: RunningSystem, tmp_path: Path) -> None:
    data = system.data_directory
    assert open_to_anybody(system) == services(system)
    pids = [process.pid for process in system.state.processes]
    (tmp_path / "shop.toml").write_text(SETTINGS)
    with (
        Shop(database_nodes=system.state.addresses("db_node"), credentials=operator_credentials(data)) as program,
        httpx.Client(base_url=system.orchestrator_url, timeout=60, trust_env=False) as http,
        ThreadPoolExecutor() as customer,
    ):
        assert not read_settings(program).is_live
        copies = catalogue.get_book(program, "Harry Potter").copies
        assert http.post("/checkout", json=order_body(("Harry Potter", 2))).json()["status"] == "Order Approved"
        assert "Done." in output_of(
            data, "settings", "import", tmp_path / "shop.toml", "--yes", "--confirm", "Quay Books"
        )
        assert catalogue.get_book(program, "Harry Potter").copies == copies
        switching = customer.submit(eventually, lambda: not open_to_anybody(system), "every service needs TLS")
        body = order_body(("Harry Potter", 1), paymentMethod="prepayment")
        del body["creditCard"]
        body["billingAddress"] |= {"country": "GB"}
        order = http.post("/checkout", json=body).json()
        switching.result()
        assert order["status"] == "Order Approved", order
        assert read_settings(program).is_live
        assert http.get("/internal/problems").status_code == 404
    assert "Harry Potter" in output_of(data, "orders", "show", order["orderId"])
    assert [process.pid for process in system.state.processes] == pids

    refused = bookstore(data, "reset")
    assert refused.returncode == 1
    assert "reset --confirm 'Quay Books'" in refused.stderr
    assert system.state.ready

    system.stop()
    assert "reset" not in (data / "up.log").read_text().rpartition("Stopped.")[2]
    # Release 1.5 and a restore leave neither file.
    (data / LIVE_MARKER).unlink()
    (data / "backup_id").unlink(missing_ok=True)
    with RunningSystem(data, WITHOUT_MODEL | {"MUTUAL_TLS": "off"}) as again:
        assert open_to_anybody(again) == set()
        (data / LIVE_MARKER).unlink()
        assert "Harry Potter" in output_of(data, "orders", "show", order["orderId"])
        assert "Deleted" in output_of(data, "reset", "--confirm", "quay books")
    assert not data.exists()
