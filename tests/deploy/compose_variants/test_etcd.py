"""With the replicated logs in etcd, no order is lost when leader containers are killed or all containers restart."""

from collections.abc import Iterator

import httpx
import pytest

from tests.deploy.compose.customers import CLIENTS, PLENTY, checkout, customers, stock
from tests.support.compose import ORCHESTRATOR_URL, Compose, docker_is_there, is_ready
from tests.support.needs import skip_without
from tests.support.waiting import eventually

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

TITLE = "Harry Potter"
TIMEOUT_S = 240
MEMBERS = ("etcd_1", "etcd_2", "etcd_3")
METRICS = r'exec 3<>/dev/tcp/127.0.0.1/2381; printf "GET /metrics HTTP/1.0\r\n\r\n" >&3; cat <&3'


@pytest.fixture(scope="module")
def compose() -> Iterator[Compose]:
    if not docker_is_there():
        skip_without("docker", "no Docker engine is available")
    # The chaos container, a test helper, keeps the size-limited volumes mounted while the other containers restart.
    with Compose("--file", "docker/etcd.yaml", "--profile", "chaos") as compose:
        yield compose


def leader_of_etcd(compose: Compose) -> str:
    def leads(member: str) -> bool:
        return "\netcd_server_is_leader 1\n" in compose("exec", "-T", member, "bash", "-c", METRICS)

    return next(filter(leads, MEMBERS))


def leader_of_executors() -> str:
    parts = httpx.get(f"{ORCHESTRATOR_URL}/readyz", timeout=10, trust_env=False).json()["components"]
    leader: str = parts["order_executor"]["detail"].split()[0]
    return leader


def test_orders_continue_without_the_leaders_of_etcd_and_of_the_executors(compose: Compose) -> None:
    with customers(TITLE) as ordering:
        killed = leader_of_etcd(compose), leader_of_executors()
        compose("kill", *killed)
        ordering.wait_for(2 * CLIENTS)
        compose("start", *killed)
    assert stock(TITLE) == PLENTY - len(set(ordering.order_ids))


def test_an_upgrade_without_the_etcd_compose_file_changes_nothing(compose: Compose) -> None:
    before = {service: container["Id"] for service, container in compose.inspect().items()}
    refused = compose.upgrade()
    assert refused.returncode == 1
    assert "Compose does not know etcd_1 etcd_2 etcd_3 now" in refused.stderr
    assert {service: container["Id"] for service, container in compose.inspect().items()} == before


def test_a_restart_of_every_container_loses_nothing(compose: Compose) -> None:
    before = stock(TITLE)
    compose("restart", "--timeout", "10")
    eventually(is_ready, "the restarted system is ready", TIMEOUT_S)
    assert stock(TITLE) == before
    assert checkout(TITLE)["status"] == "Order Approved"
    assert stock(TITLE) == before - 1
