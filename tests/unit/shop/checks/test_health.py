"""What the owner is told about services that are down, backups and lost orders."""

import asyncio
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from bookstore.shop.checks import health
from bookstore.shop.connection import Shop
from tests.support.identities import Identities
from tests.support.wording import Containing
from utils.catalogue.covers import ALL_COVERS
from utils.pb.archive_pb2 import CheckArchiveResponse
from utils.rpc.errors import DeadlineExceeded, Unreachable
from utils.rpc.server import RpcServer

DAY_MS = 86_400_000
NOW_MS = int(time.time() * 1_000)
LATE = DeadlineExceeded("no response")
REFUSED = Unreachable("connection refused")


@pytest.fixture
def servers(shop: Shop) -> Iterator[list[str]]:
    """The addresses of a healthy server, a server without a leader, and a server that has stopped."""

    async def start() -> list[RpcServer]:
        started = [RpcServer("127.0.0.1:0", node_id="node") for _ in range(3)]
        for server, is_serving in zip(started, (True, False, True), strict=True):
            await server.start()
            await server.set_serving(is_serving)
        await started[2].stop(grace_s=0)
        return started

    running = shop.run(start)
    yield [f"127.0.0.1:{server.port}" for server in running]
    for server in running[:2]:
        shop.run(server.stop, grace_s=0)


def test_services_that_are_down_are_named_with_their_effect(
    shop: Shop, servers: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "_PROBE_TIMEOUT_S", 60)
    up, leaderless, stopped = servers
    nodes = health.Nodes(
        database=(up, up.replace("127.0.0.1", "localhost"), stopped), executors=(leaderless, stopped), payment=(up,)
    )
    assert [problem.text for problem in health.problems(shop, nodes)] == [
        Containing("1 of the 3", "inventory", f"is down ({stopped})", "inventory still works"),
        Containing("order processing", "down", "orders wait"),
        Containing("order history", "unavailable", "backup"),
    ]


async def problems_of(
    monkeypatch: pytest.MonkeyPatch, field: str, **results: list[object]
) -> list[health.HealthProblem]:
    """`results` has the results of each server's probes, of which the last repeats. The clusters give no advice."""

    async def ask_each(addresses: list[str], *_: object) -> list[object]:
        found = [results[it].pop(0) if len(results[it]) > 1 else results[it][0] for it in addresses]
        if LATE in found:
            await asyncio.sleep(0.02)
        return found

    monkeypatch.setattr(health, "_PROBE_TIMEOUT_S", 0.01)
    monkeypatch.setattr("bookstore.operation.servers.ask_each", ask_each)
    advised = asyncio.ensure_future(AsyncMock(return_value=[])())
    return await health._service_problems(Mock(), health.Nodes(**{field: tuple(results)}), field, advised)


@pytest.mark.parametrize("field", ["database", "queue", "executors", "payment"])
@pytest.mark.parametrize(
    ("result", "words"), [(LATE, "do not respond in time"), (REFUSED, "are down"), (False, "are not ready")]
)
async def test_a_cluster_without_a_majority_of_healthy_servers_is_not_said_to_work(
    monkeypatch: pytest.MonkeyPatch, field: str, result: object, words: str
) -> None:
    (problem,) = await problems_of(monkeypatch, field, a=[True], b=[result], c=[result])
    name, _ = health._SERVICES[field]
    assert problem.text == f"2 of the 3 servers for {name} {words} (b, c). This may slow down or stop the shop."


async def test_one_replica_suffices_for_a_service_that_is_no_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    (problem,) = await problems_of(monkeypatch, "fraud_detection", a=[True], b=[LATE], c=[REFUSED])
    assert problem.text == Containing("is down (c)", "does not respond in time (b)", "The fraud check still works")


async def test_a_server_that_is_late_once_is_not_named_beside_a_silent_one(monkeypatch: pytest.MonkeyPatch) -> None:
    (problem,) = await problems_of(monkeypatch, "database", a=[True], b=[LATE, True], c=[LATE])
    assert problem.text == Containing("1 of the 3", "does not respond in time (c)", "The inventory still works")


async def test_a_late_service_is_not_called_down_but_is_the_same_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    (late,) = await problems_of(monkeypatch, "queue", a=[LATE], b=[LATE], c=[REFUSED])
    (down,) = await problems_of(monkeypatch, "queue", a=[REFUSED], b=[REFUSED], c=[REFUSED])
    assert late.text == Containing("order storage does not respond in time", "Otherwise, customers cannot order.")
    assert down.text == "The order storage is down. Customers cannot order."
    # Release 1.5 has stored this identity for a fault that it has reported.
    assert late.identity == down.identity == "The order storage is down"


def test_every_replica_of_a_list_or_a_name_is_checked(
    shop: Shop, servers: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    up, _, stopped = servers

    async def resolve(name: str) -> list[str]:
        if name == "gone:1":
            raise OSError("no such name")
        return [up, stopped]

    monkeypatch.setattr(health, "_PROBE_TIMEOUT_S", 60)
    monkeypatch.setattr("bookstore.operation.servers.resolve", resolve)
    nodes = health.Nodes(payment=(f"{up},{up}",), verification=("dns:///gone:1",), fraud_detection=("dns:///fraud:1",))
    assert [problem.text for problem in health.problems(shop, nodes)[:-1]] == [
        Containing("The order check is down"),
        Containing("1 of the 2", "fraud check", "127."),
    ]


def test_the_owner_is_warned_before_the_certificates_expire(shop: Shop, tmp_path: Path) -> None:
    def warnings() -> list[str]:
        return [problem.text for problem in health.problems(shop, health.Nodes()) if "certificates" in problem.text]

    identities = Identities(tmp_path)
    shop.credentials = identities.of("back_office/back_office")
    assert warnings() == []
    shop.credentials = identities.expiring("back_office/back_office", in_s=3_600)
    end = f"{shop.credentials.certificate.not_after:%Y-%m-%d %H:%M} UTC"
    assert warnings() == [Containing("certificates", "not being renewed", f"{end}", "authority's log")]


def test_lost_covers_are_reported(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    async def start() -> RpcServer:
        server = RpcServer("127.0.0.1:0", node_id="suggestions")
        await server.start()
        await server.set_serving(True)
        return server

    def is_reported() -> bool:
        nodes = health.Nodes(suggestions=(f"127.0.0.1:{server.port}",))
        return any("cover images are lost" in problem.text for problem in health.problems(shop, nodes))

    monkeypatch.setattr(health, "_PROBE_TIMEOUT_S", 60)
    server = shop.run(start)
    assert not is_reported()
    for has_all in (False, True):
        shop.run(server.set_serving, has_all, ALL_COVERS)
        assert is_reported() != has_all
    shop.run(server.stop, grace_s=0)


@pytest.mark.parametrize(
    ("status", "texts"),
    [
        ({}, []),
        ({"is_live": True}, ["The shop has no backup yet."]),
        ({"is_live": True, "last_backup_ms": NOW_MS - DAY_MS}, []),
        ({"last_backup_ms": NOW_MS - 3 * DAY_MS}, ["The last backup is 3 days old."]),
        ({"unprotected": 1}, ["Only one disk has the history of 1 older order. Make a backup now."]),
        (
            {"missing": 1_200},
            ["The order history has lost 1,200 older orders. Restore the history from your last backup."],
        ),
    ],
)
def test_backups_and_endangered_orders_are_reported(status: dict[str, Any], texts: list[str]) -> None:
    assert [problem.text for problem in health.archive_problems(CheckArchiveResponse(**status))] == texts
