"""Operator tasks on live containers: status, leadership transfer, snapshots, a lost volume and upgrades."""

import asyncio
import json
import re
from contextlib import aclosing
from pathlib import Path

import httpx
import pytest

from bookstore.testing.shop_client import CLUSTERS
from tests.deploy.compose.customers import CLIENTS, PLENTY, bookstore, checkout, customers, stock
from tests.support.compose import ORCHESTRATOR_URL, READY_TIMEOUT_S, Compose, docker
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

# The first node's port in each cluster, as published on the host's loopback interface.
FIRST_PORTS = {"order_queue": 16071, "order_executor": 16061, "db_node": 16066}


def cluster(name: str, *action: str) -> str:
    """Runs `python -m bookstore cluster` on the host."""
    nodes = ",".join(f"127.0.0.1:{FIRST_PORTS[name] + number}" for number in range(3))
    return bookstore("cluster", "--nodes", nodes, action[0], name, *action[1:])


def leader(name: str) -> str:
    (line,) = [line for line in cluster(name, "status").splitlines() if " leader " in line]
    return line.split()[0]


@pytest.mark.parametrize("name", FIRST_PORTS)
def test_status_shows_every_node_and_its_leader(compose: Compose, name: str) -> None:
    output = cluster(name, "status")
    assert [node for node in CLUSTERS[name] if node in output] == list(CLUSTERS[name])
    assert "does not answer" not in output
    assert leader(name) in CLUSTERS[name]


@pytest.mark.parametrize("name", FIRST_PORTS)
def test_leadership_is_transferred_to_the_named_node(compose: Compose, name: str) -> None:
    follower = next(node for node in CLUSTERS[name] if node != leader(name))
    assert f"{follower} leads now" in cluster(name, "transfer", follower)
    assert leader(name) == follower
    assert checkout("1984")["status"] == "Order Approved"


def operator(compose: Compose, *arguments: str) -> str:
    return compose("run", "--rm", "-T", "--no-deps", "operator", *arguments)


def test_the_operator_sees_the_services_an_order_in_doubt_and_its_log_entries(compose: Compose) -> None:
    rows = [line.split() for line in operator(compose, "status").splitlines()]
    healthy = {row[0] for row in rows if row[2:3] == ["healthy"]}
    assert healthy >= {"orchestrator", "fraud_detection", "payment-service", *CLUSTERS["order_queue"]}

    compose("pause", "payment-service")
    try:
        reply = httpx.post(f"{ORCHESTRATOR_URL}/v2/checkout", json=order_body(("1984", 2)), trust_env=False, timeout=60)
        order_id = reply.json()["orderId"]

        def is_listed() -> bool:
            # The exit status is 1, because payment is missing from the list.
            with pytest.raises(AssertionError, match="payment did not respond") as incomplete:
                operator(compose, "orders", "in-doubt")
            return bool(re.search(rf"{order_id} +database .* 2 × 1984", str(incomplete.value)))

        eventually(is_listed, "the database holds the copies", READY_TIMEOUT_S)
        assert "payment did not respond" in operator(compose, "orders", "show", order_id)
    finally:
        compose("unpause", "payment-service")
    log = json.loads(operator(compose, "cluster", "log", "order_queue", "--order", order_id, "--json"))
    enqueue = log["entries"][0]
    assert enqueue["content"]["type"] == "Enqueue"

    node = log["node"]
    compose("stop", node)
    try:
        in_its_container = ("run", "--rm", "-T", "--no-deps", "--entrypoint", "bookstore", node)
        stored = compose(*in_its_container, "cluster", "log", "order_queue", "--folder", "/data", "--json")
        assert enqueue["content"] in [entry["content"] for entry in json.loads(stored)["entries"]]
        assert re.search(rf"Warning: .*{node}", operator(compose, "status"))
    finally:
        compose("up", "--detach", "--no-deps", "--no-recreate", node)
    eventually(lambda: "does not answer" not in cluster("order_queue", "status"), f"{node} runs", READY_TIMEOUT_S)


def test_every_node_takes_a_snapshot(compose: Compose) -> None:
    assert cluster("db_node", "snapshot").count("a snapshot of the entries up to") == 3


@pytest.mark.parametrize("name", FIRST_PORTS)
def test_a_node_whose_volume_is_deleted_repairs_itself_while_customers_order(compose: Compose, name: str) -> None:
    lost = leader(name)
    other = next(node for node in CLUSTERS[name] if node != lost)
    with customers("Pride and Prejudice") as ordering:
        # The chaos container mounts the volume too.
        compose("rm", "--stop", "--force", lost, "chaos")
        docker("volume", "rm", f"{compose.project}_{lost}")
        compose("up", "--detach", "--no-deps", lost, "chaos")
        ordering.wait_for(2 * CLIENTS)
        eventually(lambda: has_recovered(name, lost), f"{lost} has recovered", READY_TIMEOUT_S)
        # Now no order can complete without the repaired node.
        compose("stop", other)
        try:
            ordering.wait_for(2 * CLIENTS)
        finally:
            compose("start", other)
    assert stock("Pride and Prejudice") == PLENTY - len(set(ordering.order_ids))
    eventually(lambda: status(name, other).leader_id, f"{other} has restarted", READY_TIMEOUT_S)


def has_recovered(name: str, node: str) -> bool:
    """The node must also report that it has lost its data."""
    found = status(name, node)
    return bool(found.disk_fault) and found.doubt == raft_pb2.DOUBT_NONE


def status(name: str, node: str) -> raft_pb2.GetRaftStatusResponse:
    """Returns an empty status if the node does not respond."""

    async def ask() -> raft_pb2.GetRaftStatusResponse:
        async with aclosing(Channel(f"127.0.0.1:{FIRST_PORTS[name] + CLUSTERS[name].index(node)}")) as channel:
            stub = raft_pb2_grpc.RaftServiceStub(channel)
            return await stub.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=10)

    try:
        return asyncio.run(ask())
    except ServiceError:
        return raft_pb2.GetRaftStatusResponse()


def running(compose: Compose) -> dict[str, str]:
    """Returns the id of each running container, by service."""
    found = compose.inspect().items()
    return {service: container["Id"] for service, container in found if container["State"]["Running"]}


def test_a_rolling_upgrade_fails_no_order(compose: Compose) -> None:
    # Simulate an upgrade that adds a service: its certificate volume is empty and owned by root.
    new_volume = "chown root /granted/lab && rm -r /granted/lab/*"
    compose("run", "--rm", "--no-deps", "-T", "certificates", "sh", "-c", new_volume)
    before = running(compose)
    with customers("To Kill a Mockingbird") as ordering:
        upgraded = compose.upgrade()
        assert upgraded.returncode == 0, upgraded.stdout + upgraded.stderr
        ordering.wait_for(2 * CLIENTS)
    assert ordering.refused == []
    assert stock("To Kill a Mockingbird") == PLENTY - len(set(ordering.order_ids))
    after = running(compose)
    assert before.keys() == after.keys()
    docker("exec", after["authority"], "python", "-m", "utils.identity", "show", "/granted/lab")
    assert compose.inspect()["authority"]["RestartCount"] == 0
    # The upgrade recreates every container except the chaos container, a test helper that keeps the size-limited
    # volumes mounted, and the two that the manual leaves to the following `up`.
    assert {service for service in before if before[service] == after[service]} == {"chaos", "backups", "lab"}
    assert "nothing to finish" in compose("run", "--rm", "--no-deps", "-T", "operator", "upgrade", "finish")


def test_an_upgrade_repairs_a_majority_that_keeps_exiting(compose: Compose, tmp_path: Path) -> None:
    survivor, *broken = CLUSTERS["order_queue"]
    override = tmp_path / "exiting.json"
    override.write_text(json.dumps({"services": {node: {"command": ["false"]} for node in broken}}))
    compose("rm", "--stop", "--force", *broken)
    compose("--file", str(override), "up", "--detach", "--no-deps", *broken)
    upgraded = compose.upgrade(survivor, *broken)
    assert upgraded.returncode == 0, upgraded.stdout + upgraded.stderr
    assert upgraded.stdout.splitlines()[:3] == [*broken, survivor]
    assert checkout("1984")["status"] == "Order Approved"


def test_an_upgrade_of_an_unknown_service_changes_nothing(compose: Compose) -> None:
    before = running(compose)
    refused = compose.upgrade("db-node1", "db-node9")
    assert (refused.returncode, refused.stderr) == (1, 'No part of the bookstore that runs is "db-node9".\n')
    assert running(compose) == before
