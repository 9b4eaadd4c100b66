"""What DatabaseClient does so that a large transfer survives a slow link."""

import asyncio
import contextlib
from typing import Any
from unittest import mock

import pytest

from tests.support.waiting import eventually_async
from tests.unit.db_client.fake_node import Node, serving
from utils.db_client.client import Operation
from utils.db_client.round_robin import RoundRobinChannel
from utils.pb import database_pb2 as pb
from utils.rpc.channel import Channel
from utils.rpc.errors import DeadlineExceeded, NotLeader


class Transacting(Node):
    def __init__(self, *, is_primary: bool) -> None:
        super().__init__()
        self._is_primary = is_primary
        self.requests: list[pb.TransactRequest] = []

    async def Transact(self, request: pb.TransactRequest, context: Any) -> pb.TransactResponse:
        self.requests.append(request)
        if not self._is_primary:
            raise NotLeader("this is a replica")
        return pb.TransactResponse()


async def test_a_large_transaction_is_sent_only_to_the_primary() -> None:
    replica, primary = Transacting(is_primary=False), Transacting(is_primary=True)
    large = [Operation("text", put="x" * 200_000)]
    async with serving(replica, primary) as client:
        await client.transact(large, timeout_s=60)
        await client.transact(large, timeout_s=60)
    check, *writes = primary.requests
    assert list(check.operations) == [pb.Operation(key="text")]
    assert (replica.requests, len(writes)) == ([check], 2)


async def test_each_page_of_a_scan_gets_the_whole_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    timeouts_s = []

    async def read_page(_: object, method: str, request: bytes, *, timeout_s: float) -> bytes:
        timeouts_s.append(timeout_s)
        return pb.ReadAllResponse(entries=[pb.Entry(key="a")], more=len(timeouts_s) < 3).SerializeToString()

    monkeypatch.setattr(RoundRobinChannel, "call", read_page)
    async with serving(Node()) as client:
        await client.read_all("", timeout_s=5)
    assert timeouts_s == [5, 5, 5]


async def test_a_stale_reads_timeout_grows_while_it_fails_and_shrinks_again(monkeypatch: pytest.MonkeyPatch) -> None:
    loop = asyncio.get_running_loop()
    now = loop.time()
    needed_s = 0.0
    timeouts_s = []

    async def read_page(_: object, method: str, request: bytes, *, timeout_s: float) -> bytes:
        nonlocal now
        timeouts_s.append(timeout_s)
        now += min(needed_s, timeout_s)
        if needed_s > timeout_s:
            raise DeadlineExceeded("the node is slow")
        return pb.ReadAllResponse(stale_ms=1).SerializeToString()

    monkeypatch.setattr(Channel, "call", read_page)
    monkeypatch.setattr(Channel, "ping", lambda _: None)
    async with serving(Node()) as client:
        with mock.patch.object(loop, "time", side_effect=lambda: now):
            for needed_s in [3] * 6 + [0] * 4:  # noqa: B007 - `read_page` uses it
                with contextlib.suppress(DeadlineExceeded):
                    await client.read_page_stale("", "", timeout_s=1_000)
                now += 4.5
    assert timeouts_s[:6] == sorted(timeouts_s[:6])
    assert (timeouts_s[0], timeouts_s[-1]) == (1, 1)
    assert timeouts_s[4] > 3


async def test_the_first_read_connects_to_all_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.rpc.peer.IDLE_PING_INTERVAL_S", 600)
    async with serving(Node(), Node(), Node()) as client:
        await client.read("price:a", timeout_s=60)
        peers = [channel.peer for channel in client._channels.values()]
        await eventually_async(lambda: all(peer.health.responded_at > 0 for peer in peers), "all nodes have responded")
