"""A rolling upgrade, with mutual TLS, from a release whose replicas served only stale reads."""

import asyncio
import contextlib
import itertools
import os
import sys
from pathlib import Path

import pytest

from tests.integration.db_node.database_cluster import NODE_IDS, TIMEOUT_S, DatabaseProcesses, read_at
from tests.support.identities import Identities
from tests.support.released import NEW_CODE, released_code
from tests.support.waiting import eventually_async
from utils.db_client.client import DatabaseClient
from utils.pb import database_pb2 as pb, raft_pb2
from utils.pb.database_pb2_grpc import DatabaseServiceStub
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import NotLeader, ServiceError

pytestmark = pytest.mark.slow

_RELEASE = "34aec63"
# Reads a key, and writes the next number to it.
_OLD_CLIENT = """
import sys
from utils.db_client.client import DatabaseClient
from utils.rpc.service import run_service

async def main(_):
    client = DatabaseClient(sys.argv[1:])
    await client.write("count", (await client.read("count", timeout_s=30)).value + 1, timeout_s=30)
    await client.close()

run_service(main)
"""


async def test_reads_stay_current_with_old_and_new_primaries_replicas_and_clients(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    old = released_code(tmp_path / "old", "db_node", "utils", commit=_RELEASE)
    identities = Identities(tmp_path / "identities")
    operator = identities.of("operator/operator")
    # The new nodes start empty, and that release cannot confirm a recovery.
    processes = DatabaseProcesses(tmp_path, "127.0.0.1:1", 60, {"RAFT_RECOVERY": "off"})
    first, second, third = NODE_IDS
    values = itertools.count()

    async def start(node_id: str, code: Path) -> None:
        await processes.start(node_id, code, TLS_DIR=str(identities.files_of(f"db_node/{node_id}")))

    async def lead(node_id: str) -> None:
        async def leads() -> bool:
            with contextlib.suppress(ServiceError):
                request = raft_pb2.TransferLeadershipRequest(node_id=node_id)
                await RaftAdminServiceStub(cluster).TransferLeadership(request, timeout=TIMEOUT_S)
            statuses = list((await client.node_statuses(timeout_s=TIMEOUT_S)).values())
            return all(not isinstance(status, ServiceError) and status.primary_id == node_id for status in statuses)

        await eventually_async(leads, f"all nodes follow {node_id}", 4 * TIMEOUT_S)

    async def check_reads(*, served_by: tuple[str, ...]) -> None:
        for node_id, address in processes.peers.items():
            value = next(values)
            await client.write("count", value, timeout_s=TIMEOUT_S)
            assert (await client.read("count", timeout_s=TIMEOUT_S)).value == value
            if node_id in served_by:
                assert await read_at(address, "count", operator) == value
                continue
            async with contextlib.aclosing(Channel(address, operator)) as channel:
                with pytest.raises(NotLeader):
                    await DatabaseServiceStub(channel).Read(pb.ReadRequest(key="count"), timeout=TIMEOUT_S)

    async with (
        contextlib.aclosing(DatabaseClient(processes.addresses, credentials=operator)) as client,
        contextlib.aclosing(ClusterChannel(processes.addresses, operator)) as cluster,
        contextlib.AsyncExitStack() as cleanup,
    ):
        cleanup.push_async_callback(processes.close)
        for node_id, code in ((first, NEW_CODE), (second, NEW_CODE), (third, old)):
            await start(node_id, code)
        await lead(third)
        await check_reads(served_by=(third,))
        await lead(second)
        await check_reads(served_by=(first, second))

        # The old client starts at a new replica, which serves its read and redirects its write.
        environment = {**os.environ, "TLS_DIR": str(identities.files_of("operator/operator"))}
        old_client = await asyncio.create_subprocess_exec(
            sys.executable, "-c", _OLD_CLIENT, *processes.addresses, cwd=old, env=environment
        )
        assert await old_client.wait() == 0
        assert (await client.read("count", timeout_s=TIMEOUT_S)).value == next(values)

        # The old node can apply a write that has no request id. It would refuse the request itself, and `cluster` may
        # still point at it, so the request goes straight to the new primary.
        async with contextlib.aclosing(Channel(processes.peers[second], operator)) as primary:
            request = pb.WriteRequest(key="bare", value=pb.Value(integer=7))
            await DatabaseServiceStub(primary).Write(request, timeout=TIMEOUT_S)
        await lead(third)
        assert await read_at(processes.peers[third], "bare", operator) == 7

        await processes.kill(third)
        await start(third, NEW_CODE)
        await lead(first)
        await check_reads(served_by=NODE_IDS)
        assert (await DatabaseServiceStub(cluster).GetStatus(pb.GetDatabaseStatusRequest(), timeout=TIMEOUT_S)).keys
    assert "refused a stream" not in (tmp_path / f"{third}.log").read_text()
