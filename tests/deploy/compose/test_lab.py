"""The lab under Compose shows the containers, and injects faults through their supervisors."""

import json
import time
from collections.abc import Iterator
from typing import Any

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from lab.experiments import SCENARIOS
from tests.deploy.compose.lab_page import keep_down, open_lab, run_experiment, working_link
from tests.support.chromium import needs_chromium
from tests.support.compose import READY_TIMEOUT_S, Compose, docker
from tests.support.waiting import eventually
from utils.cluster.topology import NODE_PREFIXES, ORCHESTRATOR, PAYMENT, VERIFICATION_SERVICES, nodes_of

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

PARTS = {"processes", "promise charges"}
# Each of these containers has to reach the lab through the shared volume.
RECORDING = {*(node for cluster in NODE_PREFIXES for node in nodes_of(cluster)), *VERIFICATION_SERVICES, PAYMENT}


@pytest.fixture
def page(browser: Browser, compose: Compose) -> Iterator[Page]:
    with open_lab(browser, compose) as page:
        yield page


def runs_service(compose: Compose, service: str) -> bool:
    return "lab.faults.in_network" in docker("top", compose.container(service), "-o", "pid,args")


@needs_chromium
def test_keep_it_down_kills_the_leader_until_the_fault_ends(compose: Compose, page: Page) -> None:
    leaders = page.locator("#order_queue [data-role=leader][data-condition=up]")
    killed = leaders.get_attribute("id")
    keep_down(page, killed)
    expect(leaders).to_have_count(1)
    assert not runs_service(compose, killed)
    page.get_by_role("button", name="End all faults").click()
    expect(page.locator(f"#{killed}[data-condition=up] .role")).to_contain_text("follower")


@needs_chromium
@pytest.mark.parametrize("name", [name for name in SCENARIOS if name != "bully"])
def test_an_experiment_succeeds(page: Page, name: str) -> None:
    run_experiment(page, name)


@needs_chromium
@pytest.mark.parametrize("service", [ORCHESTRATOR, "suggestions"])
def test_a_service_outside_the_clusters_can_be_killed_too(compose: Compose, page: Page, service: str) -> None:
    keep_down(page, service)
    eventually(lambda: not runs_service(compose, service), "the service is down")
    page.get_by_role("button", name="End all faults").click()
    expect(page.locator(f"#{service} .role")).to_have_text("running", timeout=READY_TIMEOUT_S * 1_000)


@needs_chromium
def test_a_dead_lab_ends_its_faults_and_a_new_one_revives_no_node_that_docker_has_killed(
    compose: Compose, page: Page
) -> None:
    keep_down(page, "db-node1")
    eventually(lambda: not runs_service(compose, "db-node1"), "the node is down")
    compose("kill", "order_queue_2", "lab")
    try:
        eventually(lambda: runs_service(compose, "db-node1"), "the node runs again")
        compose("up", "--detach", "lab")
        assert compose.inspect()["order_queue_2"]["State"]["Status"] == "exited"
    finally:
        compose("start", "order_queue_2", "lab")


def test_a_service_sees_no_supervisors_socket_but_its_own(compose: Compose) -> None:
    def sockets(service: str) -> set[str]:
        """Returns the inodes of all Unix sockets in the container's volumes."""
        find = ("find", "/run", "/data", "-type", "s", "-printf", "%D:%i ")
        return set(compose("exec", "-T", "--user", "bookstore", service, *find).split())

    own = [sockets(service) for service in (*RECORDING, ORCHESTRATOR)]
    assert [len(found) for found in own] == [1] * len(own)
    assert sorted(inode for (inode,) in own) == sorted(sockets("lab"))
    assert sockets("back_office") == set()


def test_the_lab_shows_the_containers_and_an_approved_order(compose: Compose) -> None:
    # An earlier test may have restarted the lab, which changes its link.
    compose("restart", "frontend")
    link = eventually(
        lambda: working_link(compose("logs", "frontend")), "the banner has the lab's link", READY_TIMEOUT_S
    )
    shown: dict[str, Any] = {}
    heard: set[str] = set()
    orders = 0
    with httpx.stream("GET", f"{link}events", timeout=60, trust_env=False) as events:
        deadline = time.monotonic() + 120
        for line in events.iter_lines():
            assert time.monotonic() < deadline, f"nothing from {RECORDING - heard}; {shown.get('promise charges')}"
            if line.startswith("data: "):
                shown |= json.loads(line.removeprefix("data: "))
                heard |= {event["node"] for event in shown.pop("recorded", ())}
            is_charged = shown.keys() >= PARTS and f"{orders} approved and charged" in str(shown["promise charges"])
            if orders and is_charged and heard >= RECORDING:
                break
            # An order does not wait for a busy suggestions service, so it may take several to see event F.
            if "order_queue_1" in heard and (not orders or is_charged):
                orders += 1
                assert httpx.post(f"{link}customers/order", timeout=60, trust_env=False).status_code == 202
    assert heard >= RECORDING
    assert all(process["healthy"] for process in shown["processes"])
