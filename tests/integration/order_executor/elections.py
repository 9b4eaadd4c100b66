"""In-process clusters for each kind of election, over real sockets, with crashes and partitions on demand."""

import asyncio
import contextlib
import dataclasses
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterable, Sequence
from pathlib import Path

from bookstore.launcher.ports import reserve_ports
from order_executor.bully.core import Message
from order_executor.bully.election import BullyElection
from order_executor.bully.fenced_log_client import FencedLogClient
from order_executor.config import ExecutorConfig
from order_executor.consensus_election import ConsensusElection
from order_executor.ports import Election
from tests.support.etcd import EtcdMembers, Links, etcd_members
from tests.support.raft_cluster import PartitionedTransport
from tests.support.waiting import eventually_async
from utils.etcd.node import EtcdNode
from utils.raft.io.node import RaftNode
from utils.rpc.errors import FailedPrecondition, Unavailable
from utils.rpc.server import RpcServer
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog
from utils.two_phase_commit.fenced_log import Epoch, FencedLog


class FencedLogDouble(FencedLogClient):
    """One node's connection to the shared fenced log. It can delay writes and lose responses."""

    def __init__(self, log: FencedLog) -> None:
        self.log = log
        self.is_down = False
        self.responses_lost = 0
        # Clear this event to block writes, and set it to let them proceed.
        self.may_write = asyncio.Event()
        self.may_write.set()
        self.raises = 0
        self.failed_calls = 0

    async def epoch(self) -> Epoch:
        await self._reach()
        return self.log.epoch

    async def raise_epoch(self, expected_number: int, node_id: str, incarnation: str) -> Epoch:
        await self._reach()
        self.raises += 1
        epoch = self.log.raise_epoch(expected_number, node_id, incarnation, above=0)
        if self.responses_lost:
            self.responses_lost -= 1
            raise Unavailable("the response was lost")
        return epoch

    async def record(self, epoch: Epoch, commands: Sequence[Command]) -> Sequence[OrderDecision | None]:
        await self._reach()
        await self.may_write.wait()
        recorded = self.log.record(epoch, commands)
        if isinstance(recorded, Epoch):
            raise FailedPrecondition("the epoch is over")
        if self.responses_lost:
            self.responses_lost -= 1
            raise Unavailable("the response was lost")
        return recorded

    async def read_into(self, log: DecisionLog) -> None:
        await self._reach()
        log.restore(self.log.decisions.snapshot())

    async def _reach(self) -> None:
        await asyncio.sleep(0)
        if self.is_down:
            self.failed_calls += 1
            raise Unavailable("the database is down")


class Member(ABC):
    """One node, from its start until it stops. Restarting the node creates a new Member."""

    election: Election

    def __init__(self, config: ExecutorConfig) -> None:
        self.node_id = config.node_id
        self.server = RpcServer(f"127.0.0.1:{config.port}", node_id=config.node_id)

    @abstractmethod
    async def start(self) -> None: ...

    @abstractmethod
    async def crash(self) -> None:
        """Stops without notifying the other nodes."""

    @abstractmethod
    def receive_only_from(self, node_ids: Iterable[str]) -> None: ...


class RaftMember(Member):
    def __init__(self, config: ExecutorConfig) -> None:
        super().__init__(config)
        self._transport = PartitionedTransport(config)
        self._peers = config.peers
        decisions = DecisionLog()
        self.node = RaftNode(config, decisions, transport=self._transport)
        self.election = ConsensusElection(self.node, decisions)
        self.node.add_to(self.server)

    async def start(self) -> None:
        await self.server.start()
        await self.node.start()

    async def crash(self) -> None:
        await self.node.stop()
        await self.server.stop(grace_s=0)

    def receive_only_from(self, node_ids: Iterable[str]) -> None:
        self._transport.partitioned_from = set(self._peers) - set(node_ids)


class BullyMember(Member):
    def __init__(self, config: ExecutorConfig, log: FencedLog) -> None:
        super().__init__(config)
        self.fenced_log = FencedLogDouble(log)
        self.election: BullyElection = BullyElection(config, self.fenced_log)
        self.election.add_to(self.server)
        self._received = frozenset(config.peers)
        self._send = self.election._messenger.send
        self.election._messenger.send = self._deliver

    async def start(self) -> None:
        await self.server.start()
        await self.election.start()

    async def crash(self) -> None:
        self._received = frozenset()
        await self.election.stop()
        await self.server.stop(grace_s=0)

    def receive_only_from(self, node_ids: Iterable[str]) -> None:
        self._received = frozenset(node_ids)

    def _deliver(self, message: Message, epoch: int) -> None:
        if message.recipient in self._received:
            self._send(message, epoch)


class EtcdElectionMember(Member):
    def __init__(self, config: ExecutorConfig, links: Links) -> None:
        super().__init__(config)
        self._links = links
        self._majority = len(config.peers) // 2 + 1
        decisions = DecisionLog()
        self.node = EtcdNode(dataclasses.replace(config, etcd_endpoints=links.endpoints), decisions)
        self.election = ConsensusElection(self.node, decisions)
        self.node.add_to(self.server)

    async def start(self) -> None:
        await self.server.start()
        await self.node.start()

    async def crash(self) -> None:
        self._links.cut()
        await self.node.stop()
        await self.server.stop(grace_s=0)
        await self._links.close()

    def receive_only_from(self, node_ids: Iterable[str]) -> None:
        """Simulates a partition. The node can still reach etcd only if it is on the majority side."""
        if len(set(node_ids)) < self._majority:
            self._links.cut()
        else:
            self._links.heal()


def member_configs(kind: str, directory: Path, count: int, timeout_ms: int = 300) -> dict[str, ExecutorConfig]:
    """Returns each node's configuration, keyed by node id, for a cluster that has no queue and no participants."""
    node_ids = [f"order_executor_{number}" for number in range(1, count + 1)]
    ports = reserve_ports(count)
    peers = {node_id: f"127.0.0.1:{port}" for node_id, port in zip(node_ids, ports, strict=True)}
    return {
        node_id: ExecutorConfig(
            node_id=node_id,
            port=port,
            peers=peers,
            data_dir=str(directory / node_id),
            election_timeout_ms=timeout_ms,
            heartbeat_interval_ms=50,
            election=kind,
            etcd_endpoints=("-",),
            order_queue=("-",),
            db_nodes=("-",),
            payment_service="-",
        )
        for node_id, port in zip(node_ids, ports, strict=True)
    }


class ElectionCluster:
    def __init__(self, kind: str, directory: Path, count: int, etcd: EtcdMembers | None, timeout_ms: int) -> None:
        self._etcd = etcd
        self.log = FencedLog()
        self._configs = member_configs(kind, directory, count, timeout_ms)
        self.members: dict[str, Member] = {}

    async def start(self, node_id: str) -> Member:
        member = await self._member(self._configs[node_id])
        await member.start()
        self.members[node_id] = member
        return member

    async def _member(self, config: ExecutorConfig) -> Member:
        if config.election == "raft":
            return RaftMember(config)
        if self._etcd is None:
            return BullyMember(config, self.log)
        links = Links(self._etcd.endpoints)
        await links.start()
        return EtcdElectionMember(config, links)

    async def start_all(self) -> None:
        for node_id in self._configs:
            await self.start(node_id)

    async def crash(self, member: Member) -> None:
        del self.members[member.node_id]
        await member.crash()

    async def ready(self, among: Iterable[str] | None = None) -> Member:
        """Waits for a leader that all of `among` recognise. The default is all running nodes."""
        chosen: list[Member] = []

        def known() -> bool:
            members = [self.members[node_id] for node_id in among or self.members]
            chosen[:] = [member for member in members if member.election.status.ready]
            leaders = {member.election.status.leader_id for member in members}
            epochs = {member.election.status.epoch for member in members}
            # With Bully, a short-lived leader may have raised the epoch unnoticed, so wait until all nodes know the
            # latest epoch.
            if any(isinstance(member, BullyMember) for member in chosen) and epochs != {self.log.epoch.number}:
                return False
            return len(chosen) == 1 and leaders == {chosen[0].node_id} and len(epochs) == 1

        await eventually_async(known, "one node leads, and all know it")
        return chosen[0]

    def split(self, *groups: Iterable[str]) -> None:
        for group in groups:
            for node_id in group:
                self.members[node_id].receive_only_from(group)

    def heal(self) -> None:
        self.split(self._configs)

    @property
    def node_ids(self) -> list[str]:
        return list(self._configs)


@contextlib.asynccontextmanager
async def elections(
    kind: str, directory: Path, count: int = 3, timeout_ms: int = 300
) -> AsyncIterator[ElectionCluster]:
    async with contextlib.AsyncExitStack() as stack:
        etcd = await stack.enter_async_context(etcd_members(directory, 1)) if kind == "etcd" else None
        cluster = ElectionCluster(kind, directory, count, etcd, timeout_ms)
        await cluster.start_all()
        try:
            yield cluster
        finally:
            for member in list(cluster.members.values()):
                await cluster.crash(member)


def bully_member(member: Member) -> BullyMember:
    assert isinstance(member, BullyMember)
    return member
