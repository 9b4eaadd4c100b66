"""A rolling upgrade of the order queue under load: from 1.0, which had no founding ids, and from an older version.

A node of the older version listens on an extra "direct" port and advertises it in its gRPC batches. It connects to
the direct port of each peer that advertises such a port, and uses gRPC with all other peers.
"""

import asyncio
import contextlib
import itertools
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import psutil
import pytest

from bookstore.launcher.ports import reserve_ports
from tests.support.identities import Identities
from tests.support.order_queue.harness import enqueue_request
from tests.support.order_queue.queue_cluster import NODE_IDS, TIMEOUT_S, queue_settings
from tests.support.processes import Process, start_module
from tests.support.released import NEW_CODE, OLD_COMMIT, released_code
from tests.support.waiting import eventually_async
from utils.pb import order_queue_pb2, raft_pb2
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub, RaftServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.rpc.transport import CLEAR_TEXT, Credentials

_WRITES_PER_LEADER = 10


class MixedCluster:
    """Three order queue processes, which may run different versions, and a client that writes to them."""

    def __init__(self, directory: Path, *, tls: bool) -> None:
        self._directory = directory
        self._identities = Identities(directory / "identities") if tls else None
        self._ports = dict(zip(NODE_IDS, reserve_ports(len(NODE_IDS)), strict=True))
        self._addresses = {node_id: f"127.0.0.1:{port}" for node_id, port in self._ports.items()}
        self._processes: dict[str, Process] = {}
        operator = self._credentials("operator/operator")
        self._operator = {node_id: Channel(address, operator) for node_id, address in self._addresses.items()}
        self._channel = ClusterChannel(tuple(self._addresses.values()), self._credentials("orchestrator/orchestrator"))
        self.queue = OrderQueueServiceStub(self._channel)
        self.acknowledged: list[order_queue_pb2.OrderRecord] = []

    async def start(self, node_id: str, code: Path) -> None:
        settings = queue_settings(node_id, self._ports[node_id], self._addresses)
        settings |= {"DATA_DIR": str(self._directory / node_id), "DATABASE_URL": "", "PYTHONPATH": str(code)}
        if self._identities is not None:
            settings["TLS_DIR"] = str(self._identities.files_of(f"order_queue/{node_id}"))
        self._processes[node_id] = await start_module("order_queue", os.environ | settings, code=code)

    async def stop(self, node_id: str, how: signal.Signals) -> None:
        process = self._processes[node_id]
        if process.returncode is None:
            process.send_signal(how)
        await process.wait()

    async def close(self) -> None:
        for channel in (self._channel, *self._operator.values()):
            await channel.close()
        for node_id in self._processes:
            await self.stop(node_id, signal.SIGKILL)

    async def write_forever(self) -> None:
        for number in itertools.count(1):
            response = await self.queue.Enqueue(enqueue_request(number), timeout=TIMEOUT_S)
            self.acknowledged.append(response.record)
            await asyncio.sleep(0.01)

    async def commit_with_leader(self, leader: str) -> None:
        """Transfers leadership to `leader`, and waits until it has committed several writes in a single term.

        Returns once all nodes have applied those writes.
        """

        async def attempt() -> bool:
            with contextlib.suppress(ServiceError):
                await self._transfer_leadership(leader)
                before = await self._status(leader)
                if before.ready:
                    enough = len(self.acknowledged) + _WRITES_PER_LEADER
                    await eventually_async(lambda: len(self.acknowledged) >= enough, "writes succeed", TIMEOUT_S)
                    statuses = [await self._status(node_id) for node_id in NODE_IDS]
                    return all(
                        status.term == before.term and status.last_applied > before.last_log_index
                        for status in statuses
                    )
            return False

        await eventually_async(attempt, f"all nodes apply what {leader} commits", TIMEOUT_S)

    def direct_port_states(self, node_id: str) -> set[str]:
        """Returns the TCP state of each socket on the node's listening ports. The gRPC port is excluded."""
        sockets = psutil.Process(self._processes[node_id].pid).net_connections("tcp")
        ports = {one.laddr.port for one in sockets if one.status == psutil.CONN_LISTEN} - {self._ports[node_id]}
        return {one.status for one in sockets if one.laddr.port in ports}

    async def _transfer_leadership(self, to: str) -> None:
        leader = (await self._status(to)).leader_id
        if leader not in ("", to):
            request = raft_pb2.TransferLeadershipRequest(node_id=to)
            await RaftAdminServiceStub(self._operator[leader]).TransferLeadership(request, timeout=TIMEOUT_S)

    async def _status(self, node_id: str) -> raft_pb2.GetRaftStatusResponse:
        assert self._processes[node_id].returncode is None, f"{node_id} has exited"
        stub = RaftServiceStub(self._operator[node_id])
        return await stub.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=TIMEOUT_S)

    def _credentials(self, name: str) -> Credentials:
        return CLEAR_TEXT if self._identities is None else self._identities.of(name)


@pytest.fixture
async def cluster(tmp_path: Path, tls: bool) -> AsyncIterator[MixedCluster]:
    cluster = MixedCluster(tmp_path, tls=tls)
    yield cluster
    await cluster.close()


@pytest.mark.parametrize(("commit", "tls"), [(OLD_COMMIT, False), (OLD_COMMIT, True), ("3636c48", True)])
async def test_a_rolling_upgrade_commits_with_every_leader_and_loses_no_acknowledged_write(
    cluster: MixedCluster, commit: str, tmp_path_factory: pytest.TempPathFactory
) -> None:
    old_code = released_code(tmp_path_factory.mktemp("old_code"), "order_queue", "utils", commit=commit)
    first, second, third = NODE_IDS
    for node_id in NODE_IDS:
        await cluster.start(node_id, old_code)
    async with asyncio.TaskGroup() as tasks:
        writer = tasks.create_task(cluster.write_forever())
        await cluster.commit_with_leader(first)
        if commit == OLD_COMMIT:
            await eventually_async(
                lambda: all(psutil.CONN_ESTABLISHED in cluster.direct_port_states(node_id) for node_id in NODE_IDS),
                "the old nodes use direct connections",
            )
        # Upgrade one node at a time. Stop the first node gracefully while it is the leader, kill the second while it is
        # the leader, and stop the third while it is a follower. Every node takes a turn as leader of the mixed-version
        # cluster.
        for node_id, how, leaders in (
            (first, signal.SIGTERM, (third, first, second)),
            (second, signal.SIGKILL, (first, third, second)),
            (third, signal.SIGTERM, (third,)),
        ):
            await cluster.stop(node_id, how)
            await cluster.start(node_id, NEW_CODE)
            for leader in leaders:
                await cluster.commit_with_leader(leader)
            assert not cluster.direct_port_states(node_id)
        writer.cancel()
    for record in cluster.acknowledged:
        request = order_queue_pb2.GetOrderRequest(order_id=record.order_id)
        assert (await cluster.queue.GetOrder(request, timeout=TIMEOUT_S)).record == record
