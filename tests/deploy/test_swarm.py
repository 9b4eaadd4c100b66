"""On a one-machine swarm, the stack approves orders even during an update. The tests run with Raft and with etcd."""

import itertools
import json
import os
import shutil
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import quote

import httpx
import pytest

from bookstore.launcher.system import free_ports
from deploy.compose_file import ROOT, read_compose
from tests.support.compose import Compose, docker
from tests.support.needs import skip_without
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.catalogue import sample_books

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

DEPLOY_TIMEOUT_S = 900
ASK_ETCD = """
import asyncio
from utils.config import from_environment
from utils.etcd.client import EtcdClient
from utils.etcd.layout import Layout
from utils.identity.config import TlsConfig
from utils.rpc.transport import credentials_from, use_credentials

async def ask():
    use_credentials(credentials_from(from_environment(TlsConfig)))
    layout = Layout("order_queue")
    print(layout.view(await EtcdClient(("etcd_1:2379",)).txn(layout.look(1), timeout_s=5)).leader.node_id)

asyncio.run(ask())
"""
READY_TIMEOUT_S = 240


class Swarm:
    """A swarm of one machine, with a stack that has its own name and ports."""

    def __init__(self, secrets: Path, engine: str) -> None:
        self.name = f"bookstore-test-{os.getpid()}-{engine}"
        self._engine = engine
        ports = free_ports(("page", "rest"))
        self._command = [
            *(sys.executable, "-m", "deploy.swarm", str(secrets), "--name", self.name),
            *("--page-port", str(ports["page"]), "--orchestrator-port", str(ports["rest"])),
            *(["--etcd"] if engine == "etcd" else []),
        ]
        self.page_url, self.orchestrator_url = (f"http://127.0.0.1:{port}" for port in ports.values())

    def start(self) -> None:
        Compose(*(["--file", "docker/etcd.yaml"] if self._engine == "etcd" else [])).build()
        docker("swarm", "init", "--advertise-addr", "127.0.0.1")
        (machine,) = docker("node", "ls", "--quiet").split()
        labels = itertools.chain.from_iterable(("--label-add", f"bookstore.{number}=true") for number in (1, 2, 3))
        docker("node", "update", *labels, machine)
        self.deploy()

    def deploy(self, **settings: str) -> None:
        """Deploys the stack with the operator's command, and configures it to authorise every card payment."""
        outcome = subprocess.run(
            self._command,
            cwd=ROOT,
            env={**os.environ, "PAYMENT_CARD_SUCCESS_RATE": "1", **settings},
            capture_output=True,
            text=True,
            timeout=DEPLOY_TIMEOUT_S,
            check=False,
        )
        assert outcome.returncode == 0, f"{outcome.stdout}\n{outcome.stderr}"
        eventually(self._is_ready, "the stack is ready", READY_TIMEOUT_S)

    def remove(self) -> None:
        of_stack = ("--filter", f"label=com.docker.stack.namespace={self.name}")
        docker("stack", "rm", self.name)
        eventually(lambda: not docker("ps", "--all", "--quiet", *of_stack), "its containers are gone", 120)
        docker("swarm", "leave", "--force")
        if volumes := docker("volume", "ls", "--quiet", *of_stack).split():
            docker("volume", "rm", *volumes)
        # Also remove the network that `swarm init` created.
        subprocess.run(["docker", "network", "rm", "docker_gwbridge"], capture_output=True, check=False)

    def container(self, service: str) -> str:
        label = f"label=com.docker.swarm.service.name={self.name}_{service}"
        (container,) = docker("ps", "--quiet", "--filter", label).split()
        return container

    def services(self) -> dict[str, Any]:
        """Returns the description of each service."""
        names = docker("stack", "services", "--format", "{{.Name}}", self.name).split()
        described = json.loads(docker("service", "inspect", *names))
        return {service["Spec"]["Name"].removeprefix(f"{self.name}_"): service for service in described}

    def order(self, title: str) -> dict[str, Any]:
        response = httpx.post(
            f"{self.orchestrator_url}/checkout", json=order_body((title, 1)), timeout=60, trust_env=False
        )
        assert response.status_code == 200, response.text
        body: dict[str, Any] = response.json()
        return body

    def stock(self, title: str) -> int:
        url = f"{self.orchestrator_url}/api/database/stock/{quote(title)}"
        copies: int = httpx.get(url, timeout=10, trust_env=False).json()["stock"]
        return copies

    def _is_ready(self) -> bool:
        try:
            return httpx.get(f"{self.orchestrator_url}/readyz", timeout=5, trust_env=False).status_code == 200
        except httpx.HTTPError:
            return False


@pytest.fixture(scope="module", params=["raft"])
def swarm(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Swarm]:
    if shutil.which("docker") is None:
        skip_without("docker", "Docker is not installed")
    asked = subprocess.run(
        ["docker", "info", "--format", "{{.Swarm.LocalNodeState}}"], capture_output=True, text=True, check=False
    )
    if asked.returncode:
        skip_without("docker", "no Docker engine answers here")
    if asked.stdout.strip() != "inactive":
        pytest.skip("this engine belongs to a swarm already")
    swarm = Swarm(tmp_path_factory.mktemp("authority"), engine=request.param)
    try:
        swarm.start()
        yield swarm
    finally:
        swarm.remove()


on_both_engines = pytest.mark.parametrize("swarm", ["raft", "etcd"], indirect=True)


@on_both_engines
def test_an_order_is_approved(swarm: Swarm) -> None:
    assert swarm.order("Book A")["status"] == "Order Approved"
    assert httpx.get(swarm.page_url, timeout=10, trust_env=False).status_code == 200


@pytest.mark.parametrize("swarm", ["etcd"], indirect=True)
def test_etcd_refuses_clients_without_a_certificate(swarm: Swarm) -> None:
    node = swarm.container("order_queue_1")
    assert "order_queue_" in docker("exec", node, "python", "-c", ASK_ETCD)
    with pytest.raises(AssertionError, match="EtcdUnavailableError"):
        docker("exec", "--env", "MUTUAL_TLS=off", node, "python", "-c", ASK_ETCD)


def test_every_service_of_the_compose_file_runs_once(swarm: Swarm) -> None:
    services = swarm.services()
    # The services without a network only create secrets and certificates.
    described = read_compose()["services"]
    assert services.keys() == {name for name, service in described.items() if service.get("network_mode") != "none"}
    for name, service in services.items():
        task = service["Spec"]["TaskTemplate"]
        assert task["ContainerSpec"]["ReadOnly"] is True, name
        assert task["ContainerSpec"]["CapabilityDrop"] == ["ALL"], name
        assert task["Resources"]["Limits"].keys() == {"NanoCPUs", "MemoryBytes", "Pids"}, name
        assert service["Spec"]["UpdateConfig"]["Order"] == "stop-first", name
    published = {name for name, service in services.items() if service["Spec"]["EndpointSpec"].get("Ports")}
    assert published == {"frontend", "orchestrator"}


def test_a_caller_without_a_certificate_is_refused(swarm: Swarm) -> None:
    check = ("python", "-m", "utils.health_check", "order_queue_1:50054")
    orchestrator = swarm.container("orchestrator")
    assert docker("exec", orchestrator, *check) == ""
    with pytest.raises(AssertionError, match="UNAVAILABLE"):
        docker("exec", "--env", "MUTUAL_TLS=off", orchestrator, *check)


def test_payment_is_reachable_only_in_its_own_network(swarm: Swarm) -> None:
    connect = ("timeout", "5", "bash", "-c", "exec 3<>/dev/tcp/payment-service/50053")
    assert docker("exec", swarm.container("order_executor_1"), *connect) == ""
    for stranger in ("db-node1", "suggestions", "frontend"):
        with pytest.raises(AssertionError, match="Name or service not known"):
            docker("exec", swarm.container(stranger), *connect)


@on_both_engines
def test_orders_continue_while_a_setting_changes(swarm: Swarm) -> None:
    """All executors are replaced, one after the other, and every order is approved."""
    # A fast machine sells out a title during the update, so the customer continues with the next one.
    before = {book.key: swarm.stock(book.key) for book in sample_books()}
    containers = {swarm.container(f"order_executor_{number}") for number in (1, 2, 3)}
    changed = threading.Event()

    def customer() -> Counter[str]:
        placed: Counter[str] = Counter()
        for title in Counter(before).elements():
            if changed.is_set():
                return placed
            response = swarm.order(title)
            assert response["status"] == "Order Approved", response
            placed[title] += 1
        pytest.fail("the shop was sold out before the update ended")

    with ThreadPoolExecutor(1) as threads:
        customers = threads.submit(customer)
        try:
            swarm.deploy(LEADERSHIP_ROTATION="every:50")
        finally:
            changed.set()
        placed = customers.result()
    assert placed.total() > 10
    assert not containers & {swarm.container(f"order_executor_{number}") for number in (1, 2, 3)}
    assert {title: before[title] - swarm.stock(title) for title in placed} == placed
