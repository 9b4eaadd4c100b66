"""The README's commands work as described in a fresh clone."""

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from bookstore.launcher.system import PORTS, ports_in_use
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS, order_body
from tests.support.shop import kept_down, leader, raft_status
from tests.support.waiting import eventually
from tests.support.whole_shop.customers_log import CustomersLog
from tests.support.whole_shop.shop_http import checked, shop_http

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

ROOT = Path(__file__).resolve().parent.parent.parent
READY_TIMEOUT_S = 240
ORDERS = 5


def commands() -> list[str]:
    """Returns the commands in the README's console blocks."""
    blocks = re.findall(r"```console\n(.*?)```", (ROOT / "README.md").read_text(), flags=re.DOTALL)
    lines = [line for block in blocks for line in block.splitlines() if line.startswith("$ ")]
    return [part.strip() for line in lines for part in line.removeprefix("$ ").partition("#")[0].split("&&")]


@pytest.fixture(scope="module")
def clone(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("clone") / "bookstore"
    subprocess.run(["git", "clone", "--quiet", str(ROOT), str(directory)], check=True)
    return directory


@pytest.fixture(scope="module")
def running(clone: Path) -> Iterator[Path]:
    """Runs `make up` in the clone, on the README's ports, and yields the clone's directory."""
    if taken := ports_in_use(PORTS):
        pytest.skip(f"the README's ports are in use: {taken}")
    log = clone / "up.log"
    with log.open("wb") as output:
        process = subprocess.Popen(["make", "up"], cwd=clone, stdout=output, stderr=output, start_new_session=True)

    def is_ready() -> bool:
        assert process.poll() is None, log.read_text()
        return "Ready in" in log.read_text()

    try:
        eventually(is_ready, lambda: f"the shop is ready\n{log.read_text()}", READY_TIMEOUT_S)
        yield clone
    finally:
        # Signal the whole process group, as a terminal does on Ctrl-C.
        os.killpg(process.pid, signal.SIGINT)
        process.wait(60)


@pytest.fixture
def shop(running: Path) -> RunningSystem:
    """A handle on the shop that `make up` runs. It neither starts nor stops the shop."""
    return RunningSystem(running / ".data")


def test_every_command_exists() -> None:
    documented = commands()
    assert {"make up", "make test", "make status"} <= set(documented)
    for command in documented:
        if command.startswith("make "):
            subprocess.run([*command.split(), "--dry-run"], cwd=ROOT, check=True, capture_output=True)


def test_ci_calls_the_test_command_of_the_readme() -> None:
    assert ["make", "test"] in [line.split()[:2] for line in (ROOT / ".ci/run").read_text().splitlines()]


def test_make_up_opens_the_shop_and_an_order_is_approved(running: Path) -> None:
    assert "submit-button" in httpx.get("http://localhost:8080", trust_env=False).text
    # The sample order has a test card that the simulated gateway never declines.
    response = httpx.post("http://localhost:8081/checkout", json=order_body(("Book A", 1)), timeout=60, trust_env=False)
    checked(response)
    assert response.json().get("status") == "Order Approved", response.text


def test_make_status_shows_every_process_and_the_memory(running: Path) -> None:
    outcome = subprocess.run(["make", "status"], cwd=running, capture_output=True, text=True, check=True)
    for name in PORTS:
        assert name in outcome.stdout
    assert "PSS MB" in outcome.stdout


@pytest.mark.parametrize("cluster", CLUSTERS)
def test_a_killed_node_is_survived_and_started_again(shop: RunningSystem, cluster: str) -> None:
    log = CustomersLog(shop)
    node = leader(shop, cluster)
    before, old_term = shop.state.process(node), raft_status(shop, node).term
    with kept_down(shop, [node]), shop_http(shop) as http:
        log.order(http, ORDERS)
        log.check(http)
        successor = raft_status(shop, leader(shop, cluster))
        assert successor.node_id != node
        assert successor.term > old_term

    def is_restarted() -> bool:
        now = shop.state.process(node)
        return now.pid not in (None, before.pid) and now.healthy

    def has_caught_up() -> bool:
        status = raft_status(shop, node)
        return bool(status.leader_id) and status.last_applied >= successor.commit_index

    eventually(is_restarted, f"{node} is healthy in a new process")
    eventually(has_caught_up, f"{node} has applied the entries that were committed while it was down")
    with shop_http(shop) as http:
        log.order(http, ORDERS)
        log.check(http)
    assert shop.state.process(node).restarts == before.restarts + 1
