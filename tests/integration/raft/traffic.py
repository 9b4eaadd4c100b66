"""Proposes commands continuously while a test changes the cluster, and then checks that none was lost."""

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator

from tests.support.journal import Journal
from tests.support.raft_cluster import Member, RaftCluster
from utils.raft.errors import NotLeaderError, OutcomeUnknownError, ProposalDroppedError

TIMEOUT_S = 20.0
_numbers = itertools.count()


class Traffic:
    """Proposes one command after another, and records those that were acknowledged."""

    def __init__(self, cluster: RaftCluster[Journal]) -> None:
        self._cluster = cluster
        self._more = asyncio.Condition()
        self.acknowledged: list[bytes] = []

    async def run(self) -> None:
        while True:
            leader = await self._cluster.leader()
            command = b"%d" % next(_numbers)
            with contextlib.suppress(NotLeaderError, OutcomeUnknownError, ProposalDroppedError):
                await leader.node.propose(command, timeout_s=TIMEOUT_S)
                async with self._more:
                    self.acknowledged.append(command)
                    self._more.notify_all()
            await asyncio.sleep(0.001)

    async def progresses(self, count: int = 5) -> None:
        """Waits until `count` more commands are acknowledged."""
        enough = len(self.acknowledged) + count
        async with asyncio.timeout(TIMEOUT_S), self._more:
            await self._more.wait_for(lambda: len(self.acknowledged) >= enough)


@contextlib.asynccontextmanager
async def traffic_on(cluster: RaftCluster[Journal]) -> AsyncIterator[Traffic]:
    traffic = Traffic(cluster)
    flowing = asyncio.create_task(traffic.run())
    try:
        yield traffic
    finally:
        flowing.cancel()
        await asyncio.gather(flowing, return_exceptions=True)
    leader = await cluster.leader()
    # Propose one last command and wait until it is applied. Waiting for the log's current last entry instead could
    # hang, because that may be an internal Raft entry, which never reaches the state machines.
    index, _ = await leader.node.propose(b"last of %d" % len(leader.machine.commands), timeout_s=TIMEOUT_S)
    await cluster.applied(index)
    assert set(traffic.acknowledged) <= set(leader.machine.commands)
    assert len(leader.machine.commands) == len(set(leader.machine.commands))
    for member in cluster.members.values():
        assert member.machine.commands == leader.machine.commands


def addresses(member: Member[Journal]) -> dict[str, str]:
    """Returns the address of each voter, according to this node's configuration."""
    return {other.node_id: other.address for other in member.node.members if other.is_voter}


def others_than(cluster: RaftCluster[Journal], *members: Member[Journal]) -> list[Member[Journal]]:
    return [member for member in cluster.members.values() if member not in members]
