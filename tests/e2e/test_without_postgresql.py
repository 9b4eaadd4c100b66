"""A new demonstration on a machine that reaches no conda-forge, and where PostgreSQL is installed only later."""

import os
import socket
import sys
import sysconfig
import venv
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from bookstore.launcher.postgres_installed import installations
from bookstore.testing.running import RunningSystem
from tests.support.command import bookstore, output_of
from tests.support.postgres import programs_or_skip
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST

# Not in CI: it starts shops of its own, for a rare condition.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]


@pytest.fixture
def system(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[RunningSystem]:
    if any(not installed.problem for installed in installations()):
        pytest.skip("the shop would use this machine's PostgreSQL")
    # This virtual environment has our packages, but not our download of PostgreSQL.
    venv.create(tmp_path / "venv", symlinks=True)
    (packages,) = tmp_path.glob("venv/lib/*/site-packages")
    (packages / "ours.pth").write_text(sysconfig.get_path("purelib"))
    monkeypatch.setattr(sys, "executable", str(tmp_path / "venv/bin/python"))
    with socket.create_server((HOST, 0)) as silent:
        proxy = f"http://{HOST}:{silent.getsockname()[1]}"
        settings = {
            "https_proxy": proxy,
            "POSTGRES_BIN": "",
            "PATH": f"{os.environ['PATH']}:{tmp_path / 'installed'}",
            "CLUSTER_NODES": "1",
        }
        with RunningSystem(tmp_path / "data", FIXED_PAYMENT_OUTCOMES | WITHOUT_MODEL | settings) as running:
            yield running


def test_it_takes_an_order_and_fills_postgresql_when_that_arrives(system: RunningSystem, tmp_path: Path) -> None:
    data = system.data_directory
    order = httpx.post(f"{system.orchestrator_url}/checkout", json=order_body(("Book A", 1)), timeout=60).json()
    assert order["status"] == "Order Approved"
    assert "This demonstration runs without PostgreSQL" in output_of(data, "status")
    assert "Book A" in output_of(data, "orders", "list")
    output_of(data, "audit")
    assert "PostgreSQL" in bookstore(data, "backup", tmp_path / "shop.backup").stderr

    (tmp_path / "installed").symlink_to(programs_or_skip())
    eventually(lambda: "PostgreSQL has arrived" in (data / "up.log").read_text(), "PostgreSQL starts", 240)
    eventually(lambda: "orders recorded" in (data / "logs/order_queue_1.log").read_text(), "it gets the order", 60)
    assert "Book A" in output_of(data, "orders", "list")
    assert "without PostgreSQL" not in output_of(data, "status")
    output_of(data, "audit")
