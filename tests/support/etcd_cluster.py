"""A test cluster that keeps its log in etcd. It has the same interface as tests/support/raft_cluster.py."""

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator, Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar, cast

from tests.support.etcd import EtcdMembers, Links, etcd_members
from tests.support.raft_cluster import Member, RaftCluster, raft_cluster, running
from utils.etcd.config import EtcdConfig
from utils.etcd.node import EtcdNode
from utils.raft.config import RaftConfig
from utils.raft.io.node import RaftNode
from utils.raft.state_machine import StateMachine

_M = TypeVar("_M", bound=StateMachine)
# The shortest lease that etcd grants with its default election timeout. A short lease keeps the tests fast.
LEASE_S = 2


class EtcdMember(Member[_M]):
    links: Links

    def _make_node(self, config: RaftConfig, machine: StateMachine) -> RaftNode:
        assert isinstance(config, EtcdConfig)
        # The cast is safe, because tests that run on both engines call only methods that both node classes have.
        return cast("RaftNode", EtcdNode(config, machine))


class EtcdCluster(RaftCluster[_M]):
    """A cluster whose nodes communicate only through etcd."""

    def __init__(
        self,
        directory: Path,
        machine_factory: Callable[[], _M],
        node_ids: Sequence[str],
        add_services: Callable[[Member[_M]], None],
        etcd: EtcdMembers,
    ) -> None:
        super().__init__(directory, machine_factory, node_ids, add_services)
        self.etcd = etcd
        self._links: dict[str, Links] = {}

    async def start(self, node_id: str) -> Member[_M]:
        links = self._links.setdefault(node_id, Links(self.etcd.endpoints))
        if not links.endpoints:
            await links.start()
        settings: dict[str, Any] = {
            field.name: getattr(self.configs[node_id], field.name) for field in dataclasses.fields(RaftConfig)
        }
        config = EtcdConfig(**settings, etcd_endpoints=links.endpoints, etcd_lease_s=LEASE_S)
        member: EtcdMember[_M] = EtcdMember(config, self._machine_factory(), self._add_services)
        member.links = links
        await member.node.start()
        await member.server.start()
        self.members[node_id] = member
        return member

    def partition(self, *groups: Sequence[Member[_M]]) -> None:
        """Simulates a partition: only the largest group of nodes can still reach etcd."""
        largest = max(groups, key=len)
        for group in groups:
            for member in group:
                if group is not largest:
                    self.links(member).cut()

    def heal(self) -> None:
        for links in self._links.values():
            links.heal()

    def links(self, member: Member[_M]) -> Links:
        """Returns the node's connections to the etcd members."""
        return self._links[member.config.node_id]

    async def close(self) -> None:
        await asyncio.gather(*(links.close() for links in self._links.values()))

    def _followed_leader(self) -> Member[_M] | None:
        statuses = [member.node.status for member in self.members.values()]
        for member in self.members.values():
            status = member.node.status
            known = sum((other.term, other.leader_id) == (status.term, status.node_id) for other in statuses)
            if status.ready and known > len(self.configs) // 2:
                return member
        return None


@contextlib.asynccontextmanager
async def etcd_cluster(
    directory: Path,
    machine_factory: Callable[[], _M],
    *,
    node_ids: Sequence[str] = ("node_1", "node_2", "node_3"),
    add_services: Callable[[Member[_M]], None] = lambda _: None,
    etcd_count: int = 3,
    **settings: int,
) -> AsyncIterator[EtcdCluster[_M]]:
    """Starts `etcd_count` etcd members and all nodes. `settings` override fields of RaftConfig."""
    async with etcd_members(directory, etcd_count) as etcd:
        cluster = EtcdCluster(directory, machine_factory, node_ids, add_services, etcd)
        async with running(cluster, settings):
            yield cluster
        await cluster.close()


def cluster(
    engine: str, directory: Path, machine_factory: Callable[[], _M], *, etcd_count: int = 3, **arguments: Any
) -> contextlib.AbstractAsyncContextManager[RaftCluster[_M]]:
    """Returns a cluster that runs on `engine`, which is "raft" or "etcd"."""
    if engine == "etcd":
        return etcd_cluster(directory, machine_factory, etcd_count=etcd_count, **arguments)
    return raft_cluster(directory, machine_factory, **arguments)
