"""The audit compares real nodes at one log index, and reports only those whose data differs."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Iterable
from pathlib import Path

import pytest

from bookstore.operation import replicas
from bookstore.operation.replicas import ReplicaComparison
from db_node.database_machine import DatabaseMachine, Write, encode
from db_node.remembered_requests import RequestId
from db_node.values import StoredValue
from tests.support import etcd_cluster
from tests.support.raft_cluster import Member, RaftCluster
from tests.support.wording import Containing
from utils.cluster.digest_service import DigestServicer, ObservedMachine
from utils.pb.servicers import add_servicers
from utils.rpc.channel import StubChannel

on_both_engines = pytest.mark.parametrize("engine", ["raft", "etcd"])
_CLIENTS = itertools.count()


class Database(ObservedMachine):
    def __init__(self) -> None:
        self.state = DatabaseMachine()
        super().__init__(self.state, self.state)


Cluster = RaftCluster[Database]


@pytest.fixture
def engine() -> str:
    return "raft"


@pytest.fixture
def formats() -> dict[str, int]:
    """The nodes whose format is not 1."""
    return {}


@pytest.fixture
async def cluster(tmp_path: Path, engine: str, formats: dict[str, int]) -> AsyncIterator[Cluster]:
    def serve(member: Member[Database]) -> None:
        version = formats.get(member.config.node_id, 1)
        add_servicers(member.server, DigestServicer(member.node, member.machine, version))

    async with etcd_cluster.cluster(engine, tmp_path, Database, etcd_count=1, add_services=serve) as started:
        await started.applied(await write(started, "price"))
        yield started


async def write(cluster: Cluster, key: str) -> int:
    leader = await cluster.leader()
    await leader.node.propose(encode(Write(key, 1000, None, RequestId(str(next(_CLIENTS)), 1))), timeout_s=20)
    return leader.node.status.last_applied


def plant(member: Member[Database], price: int) -> None:
    member.machine.state.keyspace.stored["price"] = StoredValue(price, 1)


async def compare(cluster: Cluster) -> ReplicaComparison:
    return await replicas.compare({"db_node": cluster.addresses})


@on_both_engines
async def test_equal_replicas_agree_while_the_log_grows(cluster: Cluster) -> None:
    async def keep_writing() -> None:
        while not done.is_set():
            await write(cluster, "stock")

    done = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        for _ in range(8):
            group.create_task(keep_writing())
        found = [await compare(cluster) for _ in range(3)]
        done.set()
    assert found == [ReplicaComparison(replicas=3)] * 3


@on_both_engines
async def test_a_leader_that_differs_is_named_and_nothing_is_logged(cluster: Cluster, engine: str) -> None:
    leader = await cluster.leader()
    name, index = leader.config.node_id, leader.node.status.last_log_index
    plant(leader, 100)
    (mismatch,) = (await compare(cluster)).mismatches
    peers = " and ".join(sorted(cluster.members.keys() - {name}))
    remedy = "Restart it" if engine == "etcd" else "Move its data directory aside"
    assert mismatch.startswith(f"The replica of {name} differs from {peers} at log index {index}. {remedy}")
    assert leader.node.status.last_log_index == index
    if engine == "etcd":
        await cluster.stop(leader)
        await cluster.start(name)
        await cluster.applied(index)
        assert await compare(cluster) == ReplicaComparison(replicas=3)


async def test_nodes_that_are_always_ahead_of_their_status_meet_at_a_later_index(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def outdated_status(node: StubChannel) -> object:
        found = await status(node)
        await write(cluster, "stock")
        return found

    status = replicas._status
    monkeypatch.setattr(replicas, "_status", outdated_status)
    assert await compare(cluster) == ReplicaComparison(replicas=3)


async def test_without_a_majority_no_node_is_blamed(cluster: Cluster) -> None:
    await cluster.stop(cluster.members["node_3"])
    await cluster.leader()
    plant(cluster.members["node_1"], 100)
    found = await compare(cluster)
    assert found.notes == [Containing("Not checked", "node_3", "does not respond")]
    (mismatch,) = found.mismatches
    assert "no majority agrees: node_1; node_2." in mismatch


async def test_a_node_that_lags_is_not_checked(cluster: Cluster) -> None:
    leader = await cluster.leader()
    behind, follower = (member for member in cluster.members.values() if member is not leader)
    cluster.partition([leader, follower], [behind])
    await write(cluster, "stock")
    note = Containing("Not checked", behind.config.node_id, "not caught up")
    assert await compare(cluster) == ReplicaComparison(replicas=2, notes=[note])


async def test_a_node_that_hangs_while_hashing_is_not_checked(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    abandoned = asyncio.Event()

    def endless() -> Iterable[object]:
        try:
            yield from itertools.count()
        finally:
            abandoned.set()

    monkeypatch.setattr(replicas, "_DIGEST_TIMEOUT_S", 2.0)
    cluster.members["node_2"].machine.contents = endless
    found = await compare(cluster)
    assert (found.replicas, found.mismatches) == (2, [])
    assert [note.partition(" (")[0] for note in found.notes] == ["Not checked: the replica of node_2"]
    await asyncio.wait_for(abandoned.wait(), 20)


@pytest.mark.parametrize("formats", [{"node_2": 2}])
async def test_a_node_of_another_version_raises_no_alarm(cluster: Cluster) -> None:
    why = "no peer of the same version is available"
    plant(cluster.members["node_2"], 100)
    assert await compare(cluster) == ReplicaComparison(
        replicas=2, notes=[f"Not checked: the replica of node_2 ({why})."]
    )
