"""Address changes and concurrent membership changes, with real files and streams in one event loop."""

import asyncio
import dataclasses
import shutil
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from tests.integration.raft.traffic import TIMEOUT_S, addresses, others_than, traffic_on
from tests.support.journal import Journal
from tests.support.raft_cluster import RaftCluster, raft_cluster
from tests.support.waiting import eventually_async
from utils.raft.core.configuration import Remove
from utils.raft.core.messages import Doubt
from utils.raft.errors import NotLeaderError, OutcomeUnknownError


async def move(cluster: RaftCluster[Journal], *node_ids: str) -> dict[str, str]:
    """Restarts the nodes on new ports, with updated peer settings. Returns the addresses of all nodes."""
    for node_id in node_ids:
        await cluster.stop(cluster.members[node_id])
    ports = dict(zip(node_ids, reserve_ports(len(node_ids)), strict=True))
    peers = cluster.configs[node_ids[0]].peers | {node_id: f"127.0.0.1:{port}" for node_id, port in ports.items()}
    for node_id, port in ports.items():
        cluster.configs[node_id] = dataclasses.replace(cluster.configs[node_id], port=port, peers=peers)
        await cluster.start(node_id)
    return dict(peers)


async def test_one_node_or_all_nodes_can_restart_at_new_addresses(
    tmp_path: Path,
) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        async with traffic_on(cluster) as traffic:
            leader = await cluster.leader()
            node_id = others_than(cluster, leader)[0].config.node_id
            peers = await move(cluster, node_id)
            moved = cluster.members[node_id]
            # The leader records the new address in the log.
            await leader.until(lambda: addresses(leader) == peers)
            await traffic.progresses()
            # Other nodes redirect clients to the new address.
            await leader.node.transfer_leadership(node_id, timeout_s=TIMEOUT_S)
            [third] = others_than(cluster, leader, moved)
            await third.until(lambda: third.node.status.leader_address == moved.address)
        peers = await move(cluster, *cluster.configs)
        async with traffic_on(cluster) as traffic:
            leader = await cluster.leader()
            await leader.until(lambda: addresses(leader) == peers)
            await traffic.progresses()


async def test_concurrent_membership_changes_are_serialized(tmp_path: Path) -> None:
    node_ids = ("node_1", "node_2", "node_3", "node_4", "node_5")
    async with raft_cluster(tmp_path, Journal, node_ids=node_ids) as cluster:
        leader = await cluster.leader()
        first, second, *_ = (node_id for node_id in node_ids if node_id != leader.config.node_id)
        await asyncio.gather(
            leader.node.change_membership(Remove(first), timeout_s=TIMEOUT_S),
            leader.node.change_membership(Remove(second), timeout_s=TIMEOUT_S),
        )
        assert addresses(leader).keys() == set(node_ids) - {first, second}
        with pytest.raises(NotLeaderError):
            await others_than(cluster, leader)[0].node.change_membership(Remove(first), timeout_s=TIMEOUT_S)


async def test_a_removed_node_that_must_finish_its_removal_can_reach_the_voters(tmp_path: Path) -> None:
    """The scenarios test the rule. This test shows that real streams carry the campaign of a non-member."""
    async with raft_cluster(tmp_path, Journal, node_ids=("node_1", "node_2")) as cluster:
        removed = await cluster.leader()
        [other] = others_than(cluster, removed)
        cluster.partition([removed], [other])
        with pytest.raises(OutcomeUnknownError):
            await removed.node.change_membership(Remove(removed.config.node_id), timeout_s=TIMEOUT_S)
        await cluster.stop(removed)
        await cluster.start(removed.config.node_id)
        cluster.heal()
        assert await cluster.leader() is other
        assert addresses(other) == {other.config.node_id: other.address}


async def empty_with_raft_join(cluster: RaftCluster[Journal], *node_ids: str) -> None:
    """Restarts the nodes without their data. Nothing listens at their RAFT_JOIN, so a Join never succeeds."""
    (unused,) = reserve_ports(1)
    for node_id in node_ids:
        await cluster.stop(cluster.members[node_id])
        shutil.rmtree(cluster.configs[node_id].data_dir)
    for node_id in node_ids:
        cluster.configs[node_id] = dataclasses.replace(cluster.configs[node_id], join=(f"127.0.0.1:{unused}",))
        await cluster.start(node_id)


async def test_a_node_with_raft_join_that_recovers_as_a_member_stops_joining(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster, traffic_on(cluster) as traffic:
        await traffic.progresses()
        await empty_with_raft_join(cluster, "node_2")
        node = cluster.members["node_2"].node
        await eventually_async(node._joining.done, "the node stops calling Join")
        assert node.status.doubt is Doubt.NONE


async def test_an_emptied_node_is_not_ready_until_it_has_recovered(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        leader = await cluster.leader()
        await leader.node.propose(b"an entry", timeout_s=20)
        emptied, silent = (member for member in cluster.members.values() if member is not leader)
        node_id = emptied.config.node_id
        await cluster.stop(emptied)
        shutil.rmtree(emptied.config.data_dir)
        # A recovery needs every other voter.
        await cluster.stop(silent)
        member = await cluster.start(node_id)
        # A service reports this as soon as its node knows a leader.
        await member.server.set_serving(True)
        assert not member.server._is_ready()
        await cluster.start(silent.config.node_id)
        await eventually_async(member.server._is_ready, "the node is ready")
        assert member.node.status.doubt is Doubt.NONE


async def test_a_new_node_reports_no_disk_fault(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        cluster.add_config("node_4", tmp_path, join=(await cluster.leader()).address)
        node = (await cluster.start("node_4")).node
        assert node.status.doubt is Doubt.DAMAGED
        await eventually_async(lambda: node.status.doubt is Doubt.NONE, "the node has the log")
        assert node.disk_fault == ""


async def test_empty_nodes_with_raft_join_count_as_damaged_so_they_found_no_cluster(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        await empty_with_raft_join(cluster, *cluster.configs)
        assert [it.node.status.doubt for it in cluster.members.values()] == [Doubt.DAMAGED] * 3
