"""Bully election among four executor containers: the running executor with the highest id becomes the leader."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser

from bookstore.testing.shop_client import runtime
from lab.live_shop import CLOSED
from tests.deploy.compose.customers import checkout
from tests.deploy.compose.lab_page import open_lab, run_experiment
from tests.support.chromium import needs_chromium
from tests.support.compose import ROOT, Compose, docker, docker_is_there
from tests.support.needs import skip_without
from tests.support.waiting import eventually
from utils.pb import order_executor_pb2, order_executor_pb2_grpc
from utils.pb.billing_pb2 import SetLiveRequest
from utils.pb.billing_pb2_grpc import BillServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

PORTS = range(16061, 16065)
QUEUE_PORTS = range(16071, 16074)
TIMEOUT_S = 120
SETTINGS = ROOT / "docker/bully.env"


@pytest.fixture(scope="module")
def compose() -> Iterator[Compose]:
    if not docker_is_there():
        skip_without("docker", "no Docker engine is available")
    with Compose("--env-file", str(SETTINGS)) as compose:
        yield compose


def leader() -> str:
    """Returns the executor that claims leadership in the highest epoch, or "" if none does."""

    async def ask(port: int) -> tuple[int, str]:
        channel: Any = Channel(f"127.0.0.1:{port}")
        stub = order_executor_pb2_grpc.OrderExecutorServiceStub(channel)
        try:
            status = await stub.GetExecutorStatus(order_executor_pb2.GetExecutorStatusRequest(), timeout=5)
        except ServiceError:
            return 0, ""
        finally:
            await channel.close()
        return (status.epoch, status.node_id) if status.is_leader else (0, "")

    async def ask_all() -> tuple[int, str]:
        return max([await ask(port) for port in PORTS])

    return runtime().run(ask_all())[1]


def test_the_highest_of_four_leads(compose: Compose) -> None:
    eventually(lambda: leader() == "order_executor_4", "the highest leads", TIMEOUT_S)
    assert checkout("Book A")["status"] == "Order Approved"


def test_the_next_highest_leads_while_the_highest_is_down(compose: Compose) -> None:
    compose("kill", "order_executor_4")
    eventually(lambda: leader() == "order_executor_3", "the next leads", TIMEOUT_S)
    assert checkout("Book A")["status"] == "Order Approved"
    compose("start", "order_executor_4")
    eventually(lambda: leader() == "order_executor_4", "the highest leads again", TIMEOUT_S)
    assert checkout("Book A")["status"] == "Order Approved"


@needs_chromium
def test_the_labs_bully_experiment_succeeds(compose: Compose, browser: Browser) -> None:
    with open_lab(browser, compose) as page:
        run_experiment(page, "bully")


def test_an_upgrade_with_the_same_settings_keeps_bully(compose: Compose) -> None:
    settings = dict(line.split("=", 1) for line in SETTINGS.read_text().splitlines() if not line.startswith("#"))
    before = {service: container["Id"] for service, container in compose.inspect().items()}
    executors = [f"order_executor_{number}" for number in (1, 2, 3, 4)]
    upgraded = compose.upgrade(*executors, settings=settings)
    assert upgraded.returncode == 0, upgraded.stdout + upgraded.stderr
    after = compose.inspect()
    assert {service for service in before if after[service]["Id"] != before[service]} == {*executors}
    eventually(lambda: leader() == "order_executor_4", "the highest leads again", TIMEOUT_S)
    assert checkout("Book A")["status"] == "Order Approved"


# What a lab that ignores the shop's mode could try. It prints the supervisor's response, and the queue's error.
ROGUE_LAB = """
import contextlib, socket
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.service import run_service

async def main(_):
    with socket.socket(socket.AF_UNIX) as supervisor, contextlib.suppress(ConnectionError):
        supervisor.connect("/run/supervisors/db-node1/socket")
        supervisor.sendall(b"signal KILL\\n")
        print(supervisor.recv(100))
    async with contextlib.aclosing(Channel("order_queue_1:50054")) as channel:
        try:
            request = raft_pb2.TransferLeadershipRequest(node_id="order_queue_2")
            await raft_pb2_grpc.RaftAdminServiceStub(channel).TransferLeadership(request, timeout=30)
        except Exception as error:
            print(error)

run_service(main)
"""


def test_a_live_shop_obeys_no_lab(compose: Compose) -> None:
    """This test comes last, because the lab never returns."""

    async def go_live() -> None:
        async with contextlib.aclosing(ClusterChannel([f"127.0.0.1:{port}" for port in QUEUE_PORTS])) as channel:
            await BillServiceStub(channel).SetLive(SetLiveRequest(live=True), timeout=TIMEOUT_S)

    def processes() -> list[str]:
        listing = docker("top", compose.container("db-node1"), "-o", "pid,args").splitlines()
        return [line for line in listing if "db_node" in line]

    before = processes()
    runtime().run(go_live())
    eventually(lambda: CLOSED in compose("logs", "lab"), "the lab is off", TIMEOUT_S)
    printed = compose("exec", "-T", "lab", "python", "-c", ROGUE_LAB)
    assert "obeys no lab" in printed
    assert "pid" not in printed
    assert processes() == before
    compose("restart", "db-node1")
    eventually(lambda: processes()[-1].split()[1:] == ["python", "-m", "db_node"], "it has no supervisor", TIMEOUT_S)
