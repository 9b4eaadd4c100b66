"""A replica's staleness bound depends on how much of the primary's log it has applied."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from db_node.freshness import Freshness
from db_node.servicer import DatabaseServicer
from tests.support.db_node.words import Database
from tests.support.fake_consensus import FakeConsensus
from utils.pb.database_pb2_grpc import add_DatabaseServiceServicer_to_server
from utils.raft.errors import OutcomeUnknownError
from utils.rpc.server import RpcServer


class Pair:
    """A primary that listens on a socket, and a replica that knows the primary's address."""

    def __init__(self) -> None:
        self.primary = FakeConsensus(Database())
        self.primary_freshness = Freshness(self.primary)
        servicer = DatabaseServicer(self.primary, Database(), self.primary_freshness)
        self.server = RpcServer("127.0.0.1:0", node_id="db-node1")
        add_DatabaseServiceServicer_to_server(servicer, self.server)
        self.replica = FakeConsensus(Database())
        self.replica.become(node_id="db-node2", leader_address=f"127.0.0.1:{self.server.port}", ready=False)
        self.freshness = Freshness(self.replica)

        self._loop, self._time, self._later_s = asyncio.get_running_loop(), asyncio.get_running_loop().time, 0.0
        self._loop.time = lambda: self._time() + self._later_s

    def pass_time(self, seconds: float) -> None:
        """Advances the clock without really waiting."""
        self._later_s += seconds

    def primary_applied(self, index: int) -> None:
        self.primary.status = replace(self.primary.status, last_applied=index)

    def replica_applied(self, index: int) -> None:
        self.replica.status = replace(self.replica.status, last_applied=index)


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    nodes = Pair()
    await nodes.server.start()
    yield nodes
    for channel in nodes.freshness._channels.values():
        await channel.close()
    await nodes.server.stop(grace_s=0)


async def test_a_replica_is_fresh_only_once_it_has_applied_what_the_primary_had(pair: Pair) -> None:
    await pair.freshness.measure()
    assert pair.freshness.stale_ms is None, "the primary itself does not know"
    await pair.primary_freshness.measure()
    pair.primary_applied(5)
    await pair.freshness.measure()
    assert pair.freshness.stale_ms is None
    pair.replica_applied(4)
    assert pair.freshness.stale_ms is None
    pair.replica_applied(5)
    assert pair.freshness.stale_ms is not None


async def test_a_replica_stays_fresh_even_if_nobody_reads_its_staleness(pair: Pair) -> None:
    await pair.primary_freshness.measure()
    for _ in range(20):
        await pair.freshness.measure()
    pair.pass_time(10)
    await pair.primary_freshness.measure()
    await pair.freshness.measure()
    assert pair.freshness.stale_ms is not None
    assert pair.freshness.stale_ms < 10_000


async def test_a_replicas_staleness_includes_that_of_the_primary(pair: Pair) -> None:
    await pair.primary_freshness.measure()
    pair.pass_time(10)
    await pair.freshness.measure()
    assert pair.freshness.stale_ms is not None
    assert 10_000 <= pair.freshness.stale_ms < 20_000


async def test_staleness_counts_from_the_start_of_a_slow_confirmation(pair: Pair) -> None:
    pair.primary.majority.clear()
    measuring = asyncio.create_task(pair.primary_freshness.measure())
    await asyncio.sleep(0)
    pair.pass_time(10)
    pair.primary.majority.set()
    await measuring
    assert pair.primary_freshness.stale_ms is not None
    assert pair.primary_freshness.stale_ms >= 10_000


async def test_a_replica_that_lags_for_long_gets_fresher_step_by_step(pair: Pair) -> None:
    for index in (3, 6):
        await pair.primary_freshness.measure()
        pair.primary_applied(index)
        await pair.freshness.measure()
        pair.pass_time(10)
    pair.replica_applied(3)
    older = pair.freshness.stale_ms
    pair.replica_applied(6)
    newer = pair.freshness.stale_ms
    assert older is not None
    assert newer is not None
    assert newer <= older - 10_000


async def test_measuring_continues_after_a_failure(pair: Pair) -> None:
    pair.primary.failures = [OutcomeUnknownError("deposed")]
    task = asyncio.create_task(pair.primary_freshness.run())
    async with asyncio.timeout(10):
        await pair.primary.confirmed.wait()
    assert pair.primary_freshness.stale_ms is not None
    task.cancel()
    await asyncio.wait((task,))
