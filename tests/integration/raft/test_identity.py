"""With mutual TLS, a Raft node accepts a message only if the sender field matches the caller's certificate."""

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import grpc
import pytest

from bookstore.launcher.ports import reserve_ports
from tests.integration.raft.target import Target, heartbeat_from, running_target
from tests.support.identities import Identities
from tests.support.journal import Journal
from tests.support.raft_cluster import WAIT_S_MAX
from tests.support.waiting import eventually_async
from utils.pb import raft_pb2 as pb, raft_pb2_grpc
from utils.raft.config import RaftConfig
from utils.raft.io.node import RaftNode
from utils.rpc.channel import Channel
from utils.rpc.errors import InvalidArgument, PermissionDenied
from utils.rpc.server import RpcServer
from utils.rpc.transport import CLEAR_TEXT

CLUSTER = "order_queue"
NODES = tuple(f"order_queue_{number}" for number in (1, 2, 3))


@pytest.fixture
def identities(tmp_path: Path) -> Identities:
    return Identities(tmp_path / "identities")


@pytest.fixture
async def target(tmp_path: Path, identities: Identities) -> AsyncIterator[Target]:
    credentials = identities.of(f"order_queue/{NODES[0]}")
    async with running_target(tmp_path, NODES, cluster_id=CLUSTER, credentials=credentials) as started:
        yield started


async def test_a_message_is_accepted_only_with_its_senders_certificate(target: Target, identities: Identities) -> None:
    before = target.node.status
    for caller, cluster_id, code in (
        ("order_queue/order_queue_3", CLUSTER, grpc.StatusCode.PERMISSION_DENIED),
        ("order_queue/order_queue_9", CLUSTER, grpc.StatusCode.PERMISSION_DENIED),
        ("db_node/order_queue_2", CLUSTER, grpc.StatusCode.PERMISSION_DENIED),
        ("operator/order_queue_2", CLUSTER, grpc.StatusCode.PERMISSION_DENIED),
        ("order_queue/order_queue_2", "db_node", grpc.StatusCode.INVALID_ARGUMENT),
    ):
        batch = heartbeat_from("order_queue_2", recipient=NODES[0], term=7, cluster_id=cluster_id)
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await target.deliver(batch, credentials=identities.of(caller))
        assert refused.value.code() is code, caller
        assert target.node.status == before, caller
    # As a control, send the same message with the certificate of its stated sender. The message is accepted.
    batch = heartbeat_from("order_queue_2", recipient=NODES[0], term=7, cluster_id=CLUSTER)
    await target.deliver(batch, credentials=identities.of("order_queue/order_queue_2"))
    await target.until(lambda status: (status.term, status.leader_id) == (7, "order_queue_2"))


async def test_a_caller_without_a_certificate_cannot_deliver_messages(target: Target) -> None:
    before = target.node.status
    heartbeat = heartbeat_from("order_queue_2", recipient=NODES[0], term=7, cluster_id=CLUSTER)
    with pytest.raises(grpc.aio.AioRpcError):
        await target.deliver(heartbeat, credentials=CLEAR_TEXT)
    await target.processed()
    assert target.node.status == before


async def test_a_node_can_join_only_with_its_own_id(target: Target, identities: Identities) -> None:
    channel = Channel(target.address, identities.of("order_queue/order_queue_3"))
    stub: Any = raft_pb2_grpc.RaftAdminServiceStub(channel)
    with pytest.raises(PermissionDenied, match="cannot speak for 'order_queue_2'"):
        await stub.Join(pb.JoinRequest(cluster_id=CLUSTER, node_id="order_queue_2", address="h:1"), timeout=10)
    # With the caller's own node id, the request passes the identity check, and fails on the wrong cluster id instead.
    with pytest.raises(InvalidArgument, match="not of 'another'"):
        await stub.Join(pb.JoinRequest(cluster_id="another", node_id="order_queue_3", address="h:1"), timeout=10)
    await channel.close()


async def test_three_nodes_elect_a_leader_and_agree_while_their_certificates_are_renewed(
    tmp_path: Path, identities: Identities, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Disable leadership transfer on shutdown. Otherwise the last node to stop would wait for a successor.
    monkeypatch.setattr(RaftNode, "_hand_over", AsyncMock())
    peers = {node: f"127.0.0.1:{port}" for node, port in zip(NODES, reserve_ports(3), strict=True)}
    async with contextlib.AsyncExitStack() as stack:
        nodes, machines = {}, {}
        for name in NODES:
            credentials = identities.of(f"order_queue/{name}")
            # The long election timeout prevents spurious elections on a busy machine.
            config = RaftConfig(
                node_id=name,
                port=1,
                peers=peers,
                cluster_id=CLUSTER,
                data_dir=str(tmp_path / name),
                election_timeout_ms=3_000,
            )
            machines[name] = Journal()
            # The first node starts an election after one tick, so the test need not wait for the long timeout.
            random_ticks = random.randint if name != NODES[0] else lambda *_: 1
            nodes[name] = RaftNode(config, machines[name], credentials=credentials, random_ticks=random_ticks)
            server = RpcServer(peers[name], node_id=name, credentials=credentials)
            nodes[name].add_to(server)
            await server.start()
            stack.push_async_callback(server.stop, grace_s=0)
            await nodes[name].start()
            stack.push_async_callback(nodes[name].stop)
        leader = nodes[NODES[0]]
        async with asyncio.timeout(WAIT_S_MAX):
            while not leader.status.ready:
                await leader.changed()
        term = leader.status.term
        await leader.propose(b"0", timeout_s=WAIT_S_MAX)
        for number, _ in enumerate(identities.replace_authority(), start=1):
            await leader.propose(str(number).encode(), timeout_s=WAIT_S_MAX)
        expected = [str(number).encode() for number in range(5)]
        await eventually_async(
            lambda: all(machine.commands == expected for machine in machines.values()),
            "every node has applied all commands",
            WAIT_S_MAX,
        )
        assert leader.status.role.value == "leader"
        assert leader.status.term == term
