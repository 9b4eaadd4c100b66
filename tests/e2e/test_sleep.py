"""A shop with mutual TLS sells again after its machine has slept, without restarting a process.

The sleep is simulated: the processes are paused, and shifted_clock.c moves their wall clock. As in a real sleep, the
monotonic clock does not jump. PostgreSQL keeps the real time.
"""

import contextlib
import shutil
import subprocess
import sys
from pathlib import Path

import httpx
import psutil
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.needs import needs
from tests.support.shop import WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import ORCHESTRATOR

# Not in CI: it starts a shop of its own, for a rare condition.
pytestmark = [
    pytest.mark.not_in_ci,
    pytest.mark.system,
    needs(
        "cc", is_there=sys.platform == "linux" and bool(shutil.which("cc")), otherwise="needs Linux and a C compiler"
    ),
]


def sleep(system: RunningSystem, clock: Path, until_day: int) -> None:
    supervisor = psutil.Process(system.pid(ORCHESTRATOR)).parent()
    paused = []
    try:
        for process in (supervisor, *supervisor.children(recursive=True)):
            with contextlib.suppress(psutil.NoSuchProcess):
                process.suspend()
                paused.append(process)
        with clock.open("r+b") as mapped:
            mapped.write((until_day * 86_400).to_bytes(8, sys.byteorder))
    finally:
        for process in paused:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.resume()


def buy(http: httpx.Client, key: str) -> dict[str, str]:
    """Repeats the request while the shop asks for that, as the storefront does."""
    body = order_body(("Book A", 1))
    responses = []

    def is_answered() -> bool:
        responses.append(http.post("/checkout", json=body, headers={"Idempotency-Key": key}))
        return responses[-1].status_code not in (409, 503, 504)

    eventually(is_answered, lambda: f"a definite response: {responses[-1].text}", pause_s_max=1)
    assert responses[-1].is_success, responses[-1].text
    return responses[-1].json()


def test_the_shop_sells_after_its_certificates_and_then_its_authority_have_expired(tmp_path: Path) -> None:
    clock = tmp_path / "clock"
    clock.write_bytes(bytes(8))
    library = tmp_path / "shifted_clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("shifted_clock.c")], check=True)
    settings = {"MUTUAL_TLS": "on", "LD_PRELOAD": str(library), "CLOCK_SHIFT_FILE": str(clock)}
    with (
        RunningSystem(tmp_path / "shop", settings | WITHOUT_MODEL) as system,
        httpx.Client(base_url=system.orchestrator_url, timeout=60, trust_env=False) as http,
    ):
        copies = http.get("/api/database/stock/Book A").json()["stock"]
        first = buy(http, "before-the-sleep")
        certificate = system.data_directory / "identity" / ORCHESTRATOR / "cert.pem"
        for day in (3, 400):
            expired = certificate.read_bytes()
            sleep(system, clock, until_day=day)
            eventually(lambda old=expired: certificate.read_bytes() != old, "the certificates are renewed")
            assert buy(http, f"after-the-sleep-{day}")["status"] == "Order Approved"
            eventually(lambda: all(each.healthy for each in system.state.processes), "every process is healthy")
        assert http.get(f"/v2/orders/{first['orderId']}").json()["status"] == "Order Approved"
        assert http.get("/api/database/stock/Book A").json()["stock"] == copies - 3
        assert [each.name for each in system.state.processes if each.restarts] == []
