"""Bully election among four executor containers: the running executor with the highest id becomes the leader."""

from collections.abc import Iterator
from typing import Any

import pytest

from bookstore.testing.shop_client import runtime
from tests.deploy.compose.customers import checkout
from tests.support.compose import ROOT, Compose, docker_is_there
from tests.support.needs import skip_without
from tests.support.waiting import eventually
from utils.pb import order_executor_pb2, order_executor_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

PORTS = range(16061, 16065)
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
