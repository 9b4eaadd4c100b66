"""Tests database processes on the etcd engine by killing them, or by pausing them until their lease expires."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from tests.integration.db_node.database_cluster import TIMEOUT_S, DatabaseProcesses, database_processes
from tests.support.etcd import etcd_members, needs_etcd
from utils.db_client.client import DatabaseClient
from utils.pb import database_pb2 as pb, database_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import DeadlineExceeded, NotLeader, Unavailable

# Not in CI: it starts processes with an engine that is off by default. In CI, test_faults.py tests that engine.
pytestmark = [pytest.mark.not_in_ci, needs_etcd, pytest.mark.asyncio(loop_scope="module")]

BOOK = "Book A"


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("database")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def database(directory: Path) -> AsyncIterator[DatabaseProcesses]:
    async with etcd_members(directory) as etcd:
        settings = {"STORE": "etcd", "ETCD_ENDPOINTS": ",".join(etcd.endpoints.values())}
        async with database_processes(directory, settings=settings) as running:
            await running.primary()
            yield running


async def decrement(client: DatabaseClient) -> int:
    # This timeout is generous, so that it expires only if something is broken.
    return await client.decrement_stock(BOOK, 1, timeout_s=4 * TIMEOUT_S)


async def test_a_primary_that_is_killed_loses_nothing(database: DatabaseProcesses, directory: Path) -> None:
    client = DatabaseClient(database.addresses)
    before = await decrement(client)
    killed = await database.primary()
    await database.kill(killed)
    assert await decrement(client) == before - 1
    await database.start(killed)
    await database.until(lambda status: status.node_id == killed and status.last_applied >= 3)
    assert await decrement(client) == before - 2
    assert {path.name for path in (directory / killed).iterdir()} == {"engine"}, "the log is not on a node's own disk"
    await client.close()


async def test_a_primary_that_was_paused_past_its_lease_serves_no_old_value_to_queued_reads(
    database: DatabaseProcesses,
) -> None:
    everyone = DatabaseClient(database.addresses)
    before = await decrement(everyone)
    stopped = await database.primary()
    channel = Channel(database.peers[stopped])
    stub = database_pb2_grpc.DatabaseServiceStub(channel)
    key = f"stock:{BOOK}"
    read = pb.ReadRequest(key=key, consistency=pb.CONSISTENCY_LINEARIZABLE)

    async def ask() -> int:
        return int((await stub.Read(read, timeout=TIMEOUT_S)).entry.value.integer)

    assert await ask() == before
    database.send_signal(stopped, signal.SIGSTOP)
    try:
        # These reads wait in the paused primary's socket, so they are the first requests that the node sees when it
        # resumes.
        reads = [asyncio.create_task(ask()) for _ in range(5)]
        await database.until(lambda status: status.is_primary and status.node_id != stopped)
        others = DatabaseClient([address for node, address in database.peers.items() if node != stopped])
        assert await decrement(others) == before - 1
    finally:
        database.send_signal(stopped, signal.SIGCONT)
    for waiting in reads:
        # The node may redirect the read, or serve it as a replica. The read may also have timed out during the pause.
        with contextlib.suppress(NotLeader, Unavailable, DeadlineExceeded):
            assert await waiting == before - 1
    await database.until(lambda status: status.node_id == stopped and not status.is_primary and status.primary_id)
    assert await decrement(everyone) == before - 2
    for client in (everyone, others, channel):
        await client.close()
