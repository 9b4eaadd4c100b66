"""`cluster recover` and `cluster replace` on nodes that repair themselves."""

import asyncio
import io
import itertools
import shutil
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from bookstore.cli import cluster as command_line
from bookstore.operation import clusters
from tests.integration.raft.commands import cluster_command, command, failing_command
from tests.support.journal import Journal
from tests.support.raft_cluster import RaftCluster, raft_cluster
from tests.support.waiting import eventually_async
from utils.rpc import stream

Cluster = RaftCluster[Journal]


@pytest.fixture
async def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Cluster]:
    # A node that is down refuses connections here, so a slow one must not count as down. Each limit would end its call.
    monkeypatch.setattr(command_line, "_STATUS_TIMEOUT_S", 60.0)
    monkeypatch.setattr(stream, "CONNECT_WAIT_S", 60.0)
    monkeypatch.setattr(stream, "SILENCE_S_MAX", 60.0)
    async with raft_cluster(tmp_path, Journal) as running:
        leader = await running.leader()
        await leader.node.propose(b"kept", timeout_s=20)
        await running.applied(leader.node.status.last_applied)
        await eventually_async(lambda: not any(it.node.status.doubt for it in running.members.values()), "all vote")
        yield running


async def lose(cluster: Cluster, node: str) -> None:
    await cluster.stop(cluster.members[node])
    shutil.rmtree(cluster.configs[node].data_dir)


async def test_recover_needs_a_lost_majority_every_voter_and_consent(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    survivor = cluster.members["node_3"]
    assert "needs no recovery" in await failing_command(survivor, "recover", "--yes")
    index = survivor.node.status.last_applied
    for node in ("node_1", "node_2"):
        await lose(cluster, node)
    await survivor.until(lambda: survivor.node.status.leader_id is None)
    await cluster.start("node_1")
    assert "It waits for node_2," in await failing_command(survivor, "recover", "--yes")
    await cluster.start("node_2")
    assert f"cluster --nodes {survivor.address} recover order_queue`" in await command(survivor, "status")
    for typed in ("", "n\n"):
        monkeypatch.setattr("sys.stdin", io.StringIO(typed))
        assert "Nothing was changed" in await failing_command(survivor, "recover")
    own_name = cluster.configs["node_3"].cluster_id
    assert (
        "Nothing was changed. In a script" in (await cluster_command(survivor.address, "recover", cluster=own_name))[1]
    )
    monkeypatch.setattr("sys.stdin", io.StringIO("y\n"))
    output = await command(survivor, "recover")
    assert "continue from the log of node_3" in output.partition("Continue?")[0]
    assert not any(it.node.status.doubt for it in cluster.members.values())
    await cluster.applied(index)
    assert [it.machine.commands for it in cluster.members.values()] == [[b"kept"]] * 3


async def test_a_poll_without_any_response_ends_a_wait_only_after_its_time(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    describe = clusters.describe
    via = cluster.members["node_1"]

    def miss_the_second_poll() -> None:
        polls = itertools.count(1)

        async def describe_or_miss(name: str, addresses: list[str], **options: Any) -> clusters.ClusterState:
            return await describe(name, [] if next(polls) == 2 else addresses, **options)

        monkeypatch.setattr(clusters, "describe", describe_or_miss)

    await lose(cluster, "node_2")
    await cluster.start("node_2")
    miss_the_second_poll()
    assert "node_2 is a voter" in await command(via, "replace", "node_2")
    miss_the_second_poll()
    assert "no node answers" in await failing_command(via, "replace", "node_2", "--wait", "0")


async def test_replace_succeeds_before_and_after_a_node_has_repaired_itself(cluster: Cluster) -> None:
    other = cluster.members["node_1"]
    await lose(cluster, "node_2")
    await cluster.start("node_2")
    for _ in range(2):
        assert "is removed" not in await command(other, "replace", "node_2")
        assert not cluster.members["node_2"].node.status.doubt
    # This node is removed while it is down, and then starts without RAFT_JOIN.
    await lose(cluster, "node_3")
    replacing = asyncio.create_task(command(other, "replace", "node_3"))
    await eventually_async(lambda: not any(len(it.node.members) == 3 for it in cluster.members.values()), "all know")
    third = await cluster.start("node_3")
    assert "node_3 is a voter" in await replacing
    assert not third.node.status.doubt
