"""Tests how DatabaseClient chooses a node for a read, and which request id it uses to retry a write."""

import asyncio
import contextlib
from unittest import mock

import pytest

from bookstore.launcher.ports import reserve_ports
from tests.support.waiting import eventually_async
from tests.unit.db_client.fake_node import Node, serving
from utils.db_client import client as db_client, round_robin
from utils.db_client.client import DatabaseClient
from utils.db_client.round_robin import RoundRobinChannel
from utils.pb import database_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import DeadlineExceeded, FailedPrecondition, NotFound, NotLeader, Unavailable
from utils.rpc.server import RpcServer


async def read_times(client: DatabaseClient, times: int) -> None:
    for _ in range(times):
        assert (await client.read("price:a", timeout_s=60)).value == 7


@pytest.fixture(autouse=True)
def _long_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes the counts of reads independent of the machine's speed."""
    monkeypatch.setattr(round_robin, "SKIP_S", 600)
    monkeypatch.setattr(round_robin, "TRY_TIMEOUT_S", 600)
    monkeypatch.setattr(db_client, "STALE_TRY_TIMEOUT_S", 600)
    monkeypatch.setattr("utils.rpc.stream.CONNECT_WAIT_S", 600)
    monkeypatch.setattr("utils.rpc.stream.SILENCE_S_MAX", 600)


async def test_reads_go_to_the_nodes_in_turn_and_skip_one_that_is_down() -> None:
    nodes, [port] = [Node(), Node(), Node()], reserve_ports(1)
    async with serving(*nodes, down=[f"127.0.0.1:{port}"]) as client:
        await read_times(client, 4)
        before = [node.reads for node in nodes]
        await read_times(client, 6)
    assert [node.reads - had for node, had in zip(nodes, before, strict=True)] == [2, 2, 2]


@pytest.mark.parametrize("fault", ["refuses", "hangs"])
async def test_only_one_read_goes_to_a_node_that_refuses_or_hangs(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    faulty, *others = Node(), Node(), Node()
    if fault == "refuses":
        faulty.errors = [NotLeader("partitioned")] * 9
    else:
        faulty.gate.clear()
        monkeypatch.setattr(round_robin, "TRY_TIMEOUT_S", 3)
    async with serving(faulty, *others) as client:
        await read_times(client, 9)
    assert (faulty.reads, sum(node.reads for node in others)) == (1, 9)


async def test_a_read_is_retried_while_no_node_serves_it_but_not_after_a_definite_error() -> None:
    nodes = [Node(), Node()]
    for node in nodes:
        node.errors = [NotLeader("there is an election")] * 2
    async with serving(*nodes) as client:
        await read_times(client, 1)
    for node in nodes:
        node.reads, node.errors = 0, [NotFound("never written")]
    async with serving(*nodes) as client:
        with pytest.raises(NotFound):
            await client.read("price:a", timeout_s=60)
    assert sum(node.reads for node in nodes) == 1


async def test_an_unreachable_node_is_pinged_instead_of_read_until_it_has_recovered(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("utils.rpc.peer.IDLE_PING_INTERVAL_S", 0.01)
    [port] = reserve_ports(1)
    async with contextlib.aclosing(Channel(f"127.0.0.1:{port}")) as node:
        channel = RoundRobinChannel([node], mock.Mock())
        # Another user of the shared connection finds the failure, before this channel has made a call.
        node.peer.ping()
        await eventually_async(lambda: not channel.next_nodes(), "the node is skipped")
        server = RpcServer(node.address, node_id="db")
        await server.start()
        await eventually_async(channel.next_nodes, "the node is used again")
        await server.stop(0)


async def test_stale_reads_go_to_the_nodes_in_turn() -> None:
    nodes = [Node(), Node(), Node()]
    async with serving(*nodes) as client:
        for _ in range(6):
            response = await client.read_all_stale("price:", timeout_s=60)
            assert [entry.key for entry in response.entries] == ["price:a", "price:b"]
            assert response.stale_ms == 5
    # Each read fetches two pages.
    assert [node.reads for node in nodes] == [4, 4, 4]


async def test_a_response_with_known_staleness_is_preferred() -> None:
    unsure, sure = Node(stale_ms=None), Node(stale_ms=9)
    async with serving(unsure, sure) as client:
        for _ in range(4):
            assert (await client.read_all_stale("price:", timeout_s=60)).stale_ms == 9
    assert unsure.reads > 0
    # If no node knows its staleness, the client still returns a response, in which `stale_ms` is None.
    async with serving(unsure) as client:
        response = await client.read_all_stale("price:", timeout_s=60)
    assert (response.stale_ms, len(response.entries)) == (None, 2)


async def test_unavailable_nodes_are_skipped() -> None:
    nobody = [f"127.0.0.1:{port}" for port in reserve_ports(2)]
    server = RpcServer("127.0.0.1:0", node_id="db-node3")
    database_pb2_grpc.add_DatabaseServiceServicer_to_server(Node(), server)
    await server.start()
    async with contextlib.aclosing(DatabaseClient([*nobody, f"127.0.0.1:{server.port}"])) as client:
        try:
            for _ in range(3):
                assert (await client.read_all_stale("price:", timeout_s=60)).stale_ms == 5
        finally:
            await server.stop(grace_s=0)
        with pytest.raises(Unavailable):
            await client.read_all_stale("price:", timeout_s=60)


async def test_a_write_is_retried_with_the_same_request_id() -> None:
    node = Node()
    node.errors = [Unavailable("lost"), NotLeader("deposed")]
    async with serving(node) as client:
        assert await client.write("motd", "x", timeout_s=60) == 3
        assert len(set(node.writes)) == 1
        # A refused write is not retried.
        node.errors = [FailedPrecondition("another version")]
        with pytest.raises(FailedPrecondition):
            await client.write("motd", "y", timeout_s=60)
        assert (len(node.writes), len(set(node.writes))) == (4, 2)


async def test_one_client_id_never_has_two_writes_in_flight(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(db_client, "WRITES_IN_FLIGHT_MAX", 2)
    node = Node()
    async with serving(node) as client:
        node.gate.clear()
        first = [asyncio.create_task(client.write("motd", "x", timeout_s=60)) for _ in range(2)]
        for _ in first:
            await node.arrived.get()
        with pytest.raises(DeadlineExceeded, match="2 writes are in flight"):
            await client.write("motd", "x", timeout_s=0.3)
        assert len({client_id for client_id, _ in node.writes}) == len(node.writes) == 2
        node.gate.set()
        await asyncio.gather(*first)
        # The client has now used two client ids. Sequential writes share one id, with increasing sequence numbers.
        for _ in range(2):
            await client.write("motd", "x", timeout_s=60)
        (identity, third), (same, fourth) = node.writes[2:]
        assert (identity, third, fourth) == (same, 2, 3)


async def test_a_float_value_or_a_single_address_string_raises_a_clear_error() -> None:
    with pytest.raises(TypeError, match=r"a list, not a single string: \['127.0.0.1:1'\]"):
        DatabaseClient("127.0.0.1:1")
    async with contextlib.aclosing(DatabaseClient(["127.0.0.1:1"])) as client:
        with pytest.raises(TypeError, match=r"an integer or a string, not 9\.99"):
            await client.write("price:a", 9.99, timeout_s=1)


@pytest.mark.parametrize(("ages_ms", "chosen_ms"), [((600_000, 40), 40), ((600_000, 9_000, None), 9_000)])
async def test_a_partitioned_node_is_read_only_if_no_node_is_fresher(ages_ms: tuple[int, ...], chosen_ms: int) -> None:
    async with serving(*map(Node, ages_ms)) as client:
        for _ in ages_ms:
            assert (await client.read_all_stale("price:", timeout_s=60)).stale_ms == chosen_ms
