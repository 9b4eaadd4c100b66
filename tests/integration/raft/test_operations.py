"""Runs the operator commands of `python -m bookstore cluster` against a cluster under load."""

import dataclasses
import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from bookstore.cli import cluster as command_line
from bookstore.launcher.ports import reserve_ports
from tests.integration.raft.commands import cluster_command, command, failing_command
from tests.integration.raft.traffic import addresses, others_than, traffic_on
from tests.support.journal import Journal
from tests.support.raft_cluster import Member, raft_cluster
from tests.support.waiting import eventually_async
from utils.raft.core.ready import RaftRole
from utils.raft.io.admin_servicer import RaftAdminServicer

# These are column indexes in a row of `status`. The columns after the role are counted from the end, because a role may
# have several words.
_ROLE = 2
_TERM, _COMMIT, _, _HELD, _LAG, _SNAPSHOT = range(-6, 0)
# Commands are proposed one at a time, so a healthy node lags by at most this many entries.
_LAG_MAX = 8


@pytest.fixture(autouse=True)
def long_status_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """Raises the status timeout, so that a slow node is not reported as down.

    A stopped node is still reported without delay, because it refuses connections immediately.
    """
    monkeypatch.setattr(command_line, "_STATUS_TIMEOUT_S", 60.0)


async def shown(via: Member[Journal], condition: Callable[[dict[str, list[str]]], bool]) -> dict[str, list[str]]:
    """Polls `status` until its rows satisfy `condition`, and returns the rows by node id."""

    async def matching() -> dict[str, list[str]] | None:
        table = await command(via, "status")
        rows = {row.split()[0]: row.split() for row in table.splitlines() if re.match(r"node_\d +127", row)}
        return rows if condition(rows) else None

    return await eventually_async(matching, "`status` shows the expected rows", 100)


async def test_nodes_are_added_removed_and_replaced_and_a_restart_with_the_old_environment_keeps_that(
    tmp_path: Path,
) -> None:
    # Only a node that does not recover by itself has to be replaced after it has lost its disk.
    async with raft_cluster(tmp_path, Journal, snapshot_entries=50, recovery="off") as cluster:
        async with traffic_on(cluster) as traffic:
            first = await cluster.leader()
            second, third = others_than(cluster, first)
            # A new node joins through a follower, and learns the addresses of all members.
            cluster.add_config("node_4", tmp_path, join=second.address)
            fourth = await cluster.start("node_4")
            assert "node_4 is a voter" in await command(second, "add", "node_4", fourth.address)
            everybody = {node_id: config.peers[node_id] for node_id, config in cluster.configs.items()}
            await fourth.until(lambda: addresses(fourth) == everybody)
            # Remove the leader.
            assert f"{first.config.node_id} is removed" in await command(third, "remove", first.config.node_id)
            await first.until(lambda: first.node.status.role is not RaftRole.LEADER)
            await traffic.progresses()
            await cluster.stop(first)
            # A node loses its disk and restarts with its old id. It has lost its log and its record of voting, so it
            # must be removed from the cluster before it may rejoin and vote. It then catches up from a multi-chunk
            # snapshot.
            leader = await cluster.leader()
            for number in range(40):
                await leader.node.propose(bytes([number]) * 30_000, timeout_s=20)
            await cluster.stop(fourth)
            shutil.rmtree(fourth.config.data_dir)
            fourth = await cluster.start("node_4")
            assert "remove it first" in await failing_command(third, "add", "node_4", "127.0.0.1:1")
            await traffic.progresses()
            assert (fourth.node.status.term, fourth.node.status.last_log_index) == (0, 0)
            assert "node_4 is a voter" in await command(third, "replace", "node_4")
            await traffic.progresses()
        # Restart all nodes with their original settings.
        for member in list(cluster.members.values()):
            await cluster.stop(member)
        for member in (second, third, fourth):
            await cluster.start(member.config.node_id)
        async with traffic_on(cluster) as traffic:
            leader = await cluster.leader()
            assert addresses(leader).keys() == {second.config.node_id, third.config.node_id, "node_4"}
            # The second node is down, so the cluster can form a majority only if node_4 takes part.
            await cluster.stop(cluster.members[second.config.node_id])
            await traffic.progresses()


async def test_initial_voters_still_elect_a_leader_after_a_restart_with_raft_join(tmp_path: Path) -> None:
    """Kubernetes gives all nodes of a cluster the same settings, whether they have lost their disk or not."""
    async with raft_cluster(tmp_path, Journal, recovery="off") as cluster:
        first = await cluster.leader()
        await first.node.propose(b"before", timeout_s=20)
        await cluster.applied(first.node.status.last_applied)
        for node_id, member in list(cluster.members.items()):
            await cluster.stop(member)
            cluster.configs[node_id] = dataclasses.replace(member.config, join=cluster.addresses)
        emptied, *others = cluster.configs
        shutil.rmtree(cluster.configs[emptied].data_dir)
        assert addresses(await cluster.start(emptied)) == {}
        for node_id in others:
            assert addresses(await cluster.start(node_id)).keys() == cluster.configs.keys()
        await (await cluster.leader()).node.propose(b"after", timeout_s=20)


async def test_operators_see_each_nodes_lag_transfer_leadership_and_get_clear_errors(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with raft_cluster(tmp_path, Journal, snapshot_entries=50) as cluster:
        async with traffic_on(cluster) as traffic:
            old = await cluster.leader()
            first, stopped = others_than(cluster, old)
            assert f"{first.config.node_id} leads now" in await command(old, "transfer", first.config.node_id)
            snapshots = (await command(old, "snapshot")).splitlines()
            saved = "(node_[123]): a snapshot of the entries up to [1-9][0-9]* is on its disk"
            assert {match[1] for line in snapshots if (match := re.fullmatch(saved, line))} == set(cluster.configs)
            rows = await shown(old, lambda rows: rows[first.config.node_id][_ROLE] == "leader")
            for row in rows.values():
                assert int(row[_HELD]) >= int(row[_SNAPSHOT]) > 0

            # A stopped follower falls behind.
            await cluster.stop(stopped)
            await traffic.progresses(10 * _LAG_MAX)
            before = {member.config.node_id: member.node.status for member in (first, old)}
            rows = await shown(first, lambda _: True)
            lost = rows.pop(stopped.config.node_id)
            assert lost[_ROLE:_HELD] == ["does", "not", "answer", "-", "-", "-"]
            assert int(lost[_LAG]) >= 10 * _LAG_MAX
            for node_id, row in rows.items():
                after = cluster.members[node_id].node.status
                assert int(row[_TERM]) == before[node_id].term == after.term
                assert 0 < before[node_id].commit_index <= int(row[_COMMIT]) <= after.commit_index
                assert 0 <= int(row[_LAG]) <= _LAG_MAX
            await cluster.start(stopped.config.node_id)
            await shown(first, lambda rows: rows[stopped.config.node_id][_LAG] in map(str, range(_LAG_MAX + 1)))

        assert "the members are node_1, node_2, node_3" in await failing_command(first, "remove", "node_9")
        assert "host:port" in await failing_command(first, "add", "node_4", "nowhere")
        assert "is not one of the other voters" in await failing_command(first, "transfer", "node_9")
        assert "RAFT_JOIN" in await failing_command(first, "add", "node_4", "127.0.0.1:1", "--wait", "0")
        await shown(first, lambda rows: rows["node_4"][_ROLE] == "does")
        for member in others_than(cluster, first):
            await cluster.stop(member)
        [port] = reserve_ports(1)
        nobody = await cluster_command(f"127.0.0.1:{port}", "status")
        assert nobody == (1, f"no node answers at 127.0.0.1:{port}")
        monkeypatch.setattr(command_line, "TIMEOUT_S", 1.0)
        assert "majority of the voters" in await failing_command(first, "remove", "node_4")


async def test_a_removal_that_is_in_force_but_not_committed_is_reported_as_unknown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        leader = await cluster.leader()
        removed, needed = others_than(cluster, leader)
        check_removal = RaftAdminServicer._check_removal

        async def check_and_partition(servicer: RaftAdminServicer, node_id: str) -> None:
            await check_removal(servicer, node_id)
            cluster.partition([leader], [removed], [needed])

        monkeypatch.setattr(RaftAdminServicer, "_check_removal", check_and_partition)
        monkeypatch.setattr(command_line, "TIMEOUT_S", 2.0)
        output = await failing_command(leader, "remove", removed.config.node_id)
        assert removed.config.node_id not in addresses(leader)
        assert output.startswith("The outcome is unknown")
