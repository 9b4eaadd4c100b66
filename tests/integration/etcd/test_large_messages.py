"""Nodes on a real etcd that is behind a slow link, or that refuses large requests."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from bookstore.operation.servers import own_problems
from tests.support.etcd import WAIT_S_MAX, etcd_members, needs_etcd
from tests.support.etcd_cluster import LEASE_S, etcd_cluster
from tests.support.journal import Journal
from tests.support.relay import Bandwidth, Relay
from tests.support.waiting import eventually_async
from utils.etcd.client import EtcdClient
from utils.etcd.config import EtcdConfig
from utils.etcd.layout import Layout, SnapshotPointer
from utils.etcd.node import EtcdNode
from utils.raft.errors import ProposalRefusedError

pytestmark = needs_etcd

LARGE = bytes(750_000)
PEERS = {"node_1": "127.0.0.1:1", "node_2": "127.0.0.1:2"}


@contextlib.asynccontextmanager
async def node_of(node_id: str, endpoint: str, directory: Path) -> AsyncIterator[EtcdNode]:
    config = EtcdConfig(node_id=node_id, port=1, peers=PEERS, data_dir=str(directory), etcd_endpoints=(endpoint,))
    node = EtcdNode(config, Journal())
    await node.start()
    try:
        yield node
    finally:
        await node.stop()


@pytest.fixture
async def endpoint(tmp_path: Path) -> AsyncIterator[str]:
    async with etcd_members(tmp_path, 1) as etcd:
        yield etcd.endpoints["etcd_1"]


def port_of(endpoint: str) -> int:
    return int(endpoint.rpartition(":")[2])


@pytest.mark.slow
async def test_a_large_command_crosses_a_slow_link_once_in_each_direction(endpoint: str, tmp_path: Path) -> None:
    up, down = Bandwidth(2), Bandwidth(2)
    async with (
        Relay(port_of(endpoint), to_server=up, to_client=down) as relay,
        node_of("node_1", relay.address, tmp_path) as leader,
    ):
        await eventually_async(lambda: leader.status.ready, "a node leads", WAIT_S_MAX)
        term = leader.status.term
        async with node_of("node_2", relay.address, tmp_path) as follower:
            await eventually_async(lambda: follower.status.leader_id, "its peer follows", WAIT_S_MAX)
            await leader.propose(LARGE, timeout_s=WAIT_S_MAX)

            def has_applied() -> bool:
                assert follower.status.leader_id == "node_1", "a long read does not hide the leader"
                return follower.status.last_applied == 1

            await eventually_async(has_applied, "the follower has the command", WAIT_S_MAX)
            assert (leader.status.ready, leader.status.term) == (True, term)
    assert max(up.carried_bytes, down.carried_bytes) < 1.5 * len(LARGE)


@pytest.mark.slow
async def test_a_lease_grows_while_it_keeps_expiring_and_shrinks_within_the_term(endpoint: str, tmp_path: Path) -> None:
    # A renewal gets a quarter of the lease.
    round_trip_s = 0.3 * LEASE_S
    async with Relay(port_of(endpoint), round_trip_s) as relay, node_of("node_1", relay.address, tmp_path) as node:

        def leads_with_lease_of_at_least(ttl_s: int) -> bool:
            return node.status.ready and node._leading.lease.granted_s >= ttl_s

        await eventually_async(lambda: leads_with_lease_of_at_least(2 * LEASE_S), "the lease grows", 2 * WAIT_S_MAX)
        relay.round_trip_s = 0
        term = node.status.term
        await eventually_async(lambda: not leads_with_lease_of_at_least(2 * LEASE_S), "it shrinks", 2 * WAIT_S_MAX)
        # The key would vanish with the long lease if it had not moved.
        await asyncio.sleep(2.5 * LEASE_S)
        await node.propose(b"still the leader", term=term, timeout_s=WAIT_S_MAX)


async def test_a_node_that_needs_the_snapshot_is_not_sent_the_later_commands(endpoint: str) -> None:
    layout = Layout("test")
    # While there is no leader key, the term is 0.
    writes = (
        layout.append(0, 1, (b"compacted",)),
        layout.append(0, 2, (b"kept",)),
        layout.adopt_snapshot(0, SnapshotPointer(last_included_index=1, chunks=0), keep_after=1),
    )
    async with contextlib.AsyncExitStack() as stack:
        client = EtcdClient((endpoint,))
        stack.push_async_callback(client.close)
        for write in writes:
            assert (await client.txn(write, timeout_s=WAIT_S_MAX)).succeeded
        views = [layout.view(await client.txn(layout.follow(after), timeout_s=WAIT_S_MAX)) for after in (0, 1)]
    assert [(view.head, len(view.entries)) for view in views] == [(2, 0), (2, 1)]


async def test_a_refused_write_fails_with_its_cause_and_is_a_problem(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ETCD_MAX_REQUEST_BYTES", "100000")
    async with etcd_cluster(tmp_path, Journal, node_ids=("node_1",), etcd_count=1) as nodes:
        leader = await nodes.leader()
        # etcd's gRPC server refuses a request that is far above the limit, before etcd sees it.
        for command, cause in ((LARGE, "larger than max"), (bytes(200_000), "request is too large")):
            with pytest.raises(ProposalRefusedError, match=cause):
                await leader.node.propose(command, timeout_s=WAIT_S_MAX)
        await leader.node.propose(b"small", timeout_s=WAIT_S_MAX)
        assert leader.machine.commands == [b"small"]
        [problem] = await own_problems("node_1", [leader.address])
        assert "request is too large" in problem
