"""The bookstore runs without Linux-only features. tests/support/inside/macos.py hides them from every process."""

import json
import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import httpx
import psutil
import pytest

from bookstore.launcher.system import PORTS, QUEUE_NODES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS
from tests.support import inside
from tests.support.inside import macos
from tests.support.shop import WITHOUT_MODEL
from tests.support.waiting import eventually
from tests.support.whole_shop.shop_http import shop_http
from utils.api.sample_order import order_body
from utils.cluster.topology import ORCHESTRATOR, PAYMENT
from utils.runtime import portability

# Not in CI: it starts a shop of its own, for a platform that CI only imitates.
pytestmark = [
    pytest.mark.not_in_ci,
    pytest.mark.system,
    pytest.mark.skipif(not portability.is_linux(), reason="macOS needs no imitation"),
]


@pytest.fixture
def mac(tmp_path: Path) -> Iterator[RunningSystem]:
    settings = {**inside.SETTINGS, macos.VARIABLE: str(tmp_path / "events"), "PAYMENT_CARD_SUCCESS_RATE": "1"}
    # The supervisor does not forward PYTHONPATH, so the test sets the variable for each process.
    with RunningSystem(tmp_path / "data", settings | WITHOUT_MODEL, dict.fromkeys(PORTS, inside.SETTINGS)) as system:
        yield system


def test_the_bookstore_runs_on_macos(mac: RunningSystem, tmp_path: Path) -> None:
    """The checks share one test because starting the system takes most of the time."""
    an_order_is_approved(mac)
    every_sync_is_full_and_no_linux_feature_is_used(tmp_path / "events")
    the_limit_of_open_files_is_raised(mac)
    linux_only_features_are_reported_as_unavailable(mac)
    the_lab_partitions_a_leader(mac)
    no_process_outlives_a_killed_supervisor(mac)


def an_order_is_approved(mac: RunningSystem) -> None:
    with shop_http(mac) as http:
        assert http.post("/checkout", json=order_body(("1984", 1))).json()["status"] == "Order Approved"


def every_sync_is_full_and_no_linux_feature_is_used(events: Path) -> None:
    writers = ["supervisor", *(node for nodes in CLUSTERS.values() for node in nodes)]
    expected = {f"{writer} F_FULLFSYNC {kind}" for writer in writers for kind in ("file", "directory")}
    # The payment service syncs only the directory, because SQLite already syncs the journal file.
    expected.add(f"{PAYMENT} F_FULLFSYNC directory")
    assert set(events.read_text().splitlines()) == expected


def the_limit_of_open_files_is_raised(mac: RunningSystem) -> None:
    for process in mac.state.processes:
        assert psutil.Process(process.pid).rlimit(psutil.RLIMIT_NOFILE)[0] >= portability.OPEN_FILES, process.name


def linux_only_features_are_reported_as_unavailable(mac: RunningSystem) -> None:
    assert "ANSWER_TIMEOUT_S is not enforced" in (mac.data_directory / "logs" / f"{ORCHESTRATOR}.log").read_text()


def the_lab_partitions_a_leader(mac: RunningSystem) -> None:
    with httpx.Client(base_url=mac.state.lab, timeout=60, trust_env=False) as lab, lab.stream("GET", "events") as page:
        parts = (json.loads(line.removeprefix("data: ")) for line in page.iter_lines() if line.startswith("data: "))
        events = (event for part in parts for event in part.get("recorded", ()))
        states = (event for event in events if event["kind"] == "state" and event["node"] in QUEUE_NODES)
        old = next(state for state in states if state["role"] == "leader")
        assert lab.post("faults", json={"kind": "cut", "process": old["node"], "duration_s": 60}).status_code == 202
        outcome = next(event for event in events if event.get("what", "").startswith("fault"))
        assert outcome["what"] == "fault began"
        next(state for state in states if state["role"] == "leader" and state["node"] != old["node"])
        assert mac.state.process(old["node"]).restarts == 0


def no_process_outlives_a_killed_supervisor(mac: RunningSystem) -> None:
    children = psutil.Process(mac.state.pid).children()
    os.kill(mac.state.pid, signal.SIGKILL)
    try:
        eventually(lambda: not any(map(_runs, children)), "the supervisor's children have exited")
    finally:
        for child in children:
            with suppress(psutil.NoSuchProcess):
                child.kill()


def _runs(process: psutil.Process) -> bool:
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
