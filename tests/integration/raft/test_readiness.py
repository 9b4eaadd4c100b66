"""The orchestrator's probes follow a cluster whose members change."""

import contextlib
from pathlib import Path

from orchestrator.clients.probes import _ClusterProber
from tests.integration.raft.commands import command
from tests.support.journal import Journal
from tests.support.raft_cluster import raft_cluster
from tests.support.waiting import eventually_async


async def test_a_cluster_stays_ready_while_a_joined_node_replaces_the_configured_ones(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster, contextlib.AsyncExitStack() as stack:
        leader = await cluster.leader()
        configured = list(cluster.members.values())
        prober = _ClusterProber(cluster.addresses)
        stack.push_async_callback(prober.close)

        async def expect(detail: str) -> None:
            async def is_reported() -> bool:
                return (await prober.quorum()).ready and detail in (await prober.all_nodes()).detail

            await eventually_async(is_reported, detail)

        cluster.add_config("node_4", tmp_path, join=leader.address)
        joined = await cluster.start("node_4")
        await command(leader, "add", "node_4", joined.address)
        await expect("leads 4 of 4 nodes")
        for member in configured:
            await command(joined, "remove", member.config.node_id)
        await expect("node_4 leads 1 of 1 nodes")
        for member in configured:
            await cluster.stop(member)
        await expect("node_4 leads 1 of 1 nodes")
        await cluster.stop(joined)
        assert not (await prober.all_nodes()).ready
