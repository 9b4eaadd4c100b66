"""The order queue under load, with nodes of this checkout and of earlier releases."""

import asyncio
import contextlib
import itertools
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from tests.support.identities import Identities
from tests.support.order_queue.harness import enqueue_request
from tests.support.order_queue.queue_cluster import NODE_IDS, TIMEOUT_S, queue_settings
from tests.support.processes import Process, start_module
from tests.support.released import NEW_CODE, PREVIOUS_RELEASE, released_code
from tests.support.waiting import eventually_async
from utils.pb import order_queue_pb2, raft_pb2
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub, RaftServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError

_WRITES_PER_LEADER = 10


class MixedCluster:
    """Three nodes of the queue with mutual TLS, which may run different releases, and a client that writes to them."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._identities = Identities(directory / "identities")
        self._ports = dict(zip(NODE_IDS, reserve_ports(len(NODE_IDS)), strict=True))
        self._addresses = {node_id: f"127.0.0.1:{port}" for node_id, port in self._ports.items()}
        self._processes: dict[str, Process] = {}
        operator = self._identities.of("operator/operator")
        self._operator = {node_id: Channel(address, operator) for node_id, address in self._addresses.items()}
        self._channel = ClusterChannel(
            tuple(self._addresses.values()), self._identities.of("orchestrator/orchestrator")
        )
        self.queue = OrderQueueServiceStub(self._channel)
        self.acknowledged: list[order_queue_pb2.OrderRecord] = []

    async def start(self, node_id: str, code: Path) -> None:
        settings = queue_settings(node_id, self._ports[node_id], self._addresses)
        settings |= {"DATA_DIR": str(self._directory / node_id), "DATABASE_URL": "", "PYTHONPATH": str(code)}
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

    async def check_acknowledged(self) -> None:
        for record in self.acknowledged:
            request = order_queue_pb2.GetOrderRequest(order_id=record.order_id)
            assert (await self.queue.GetOrder(request, timeout=TIMEOUT_S)).record == record

    async def write(self, number: int, timeout_s: float = TIMEOUT_S) -> None:
        response = await self.queue.Enqueue(enqueue_request(number), timeout=timeout_s)
        self.acknowledged.append(response.record)

    async def write_forever(self) -> None:
        for number in itertools.count(1):
            await self.write(number)
            await asyncio.sleep(0.01)

    async def commit_with_leader(self, leader: str) -> None:
        """Transfers leadership to `leader`, and waits until it has committed several writes in a single term.

        Returns once all nodes have applied those writes.
        """

        async def attempt() -> bool:
            with contextlib.suppress(ServiceError):
                await self.transfer_leadership(leader)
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

    async def exit_status(self, node_id: str) -> int:
        return await asyncio.wait_for(self._processes[node_id].wait(), TIMEOUT_S)

    async def transfer_leadership(self, to: str) -> None:
        leader = (await self._status(to)).leader_id
        if leader not in ("", to):
            request = raft_pb2.TransferLeadershipRequest(node_id=to)
            await RaftAdminServiceStub(self._operator[leader]).TransferLeadership(request, timeout=TIMEOUT_S)

    async def _status(self, node_id: str) -> raft_pb2.GetRaftStatusResponse:
        assert self._processes[node_id].returncode is None, f"{node_id} has exited"
        stub = RaftServiceStub(self._operator[node_id])
        return await stub.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=TIMEOUT_S)


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[MixedCluster]:
    cluster = MixedCluster(tmp_path)
    yield cluster
    await cluster.close()


async def test_a_rolling_upgrade_and_its_rollback_commit_with_every_leader_and_lose_no_acknowledged_write(
    cluster: MixedCluster, tmp_path_factory: pytest.TempPathFactory
) -> None:
    packages = ("order_queue", "bookstore", "utils")
    old_code = released_code(tmp_path_factory.mktemp("old_code"), *packages, commit=PREVIOUS_RELEASE)
    first, second, third = NODE_IDS
    for node_id in NODE_IDS:
        await cluster.start(node_id, old_code)
    async with asyncio.TaskGroup() as tasks:
        writer = tasks.create_task(cluster.write_forever())
        await cluster.commit_with_leader(first)
        # The first node stops gracefully as the leader, the second is killed as the leader, and the third stops as a
        # follower. Every node takes a turn as leader of the mixed cluster.
        for node_id, how, code, leaders in (
            (first, signal.SIGTERM, NEW_CODE, (third, first, second)),
            (second, signal.SIGKILL, NEW_CODE, (first, third, second)),
            (third, signal.SIGTERM, NEW_CODE, (third,)),
            (third, signal.SIGKILL, old_code, (third,)),
        ):
            await cluster.stop(node_id, how)
            await cluster.start(node_id, code)
            for leader in leaders:
                await cluster.commit_with_leader(leader)
        writer.cancel()
    await cluster.check_acknowledged()


# Not in CI: it starts a cluster of release 1.0, for a rare condition.
@pytest.mark.slow
async def test_a_node_of_release_1_0_is_refused_while_it_runs_and_exits_when_it_returns(
    cluster: MixedCluster, tmp_path_factory: pytest.TempPathFactory, capfd: pytest.CaptureFixture[str]
) -> None:
    old_code = released_code(tmp_path_factory.mktemp("old_code"), "order_queue", "utils", commit="3636c48")
    first, second, old = NODE_IDS
    for node_id in NODE_IDS:
        await cluster.start(node_id, old_code)
    await cluster.write(1)
    for node_id in NODE_IDS:
        await cluster.stop(node_id, signal.SIGTERM)
    for node_id, code in ((old, old_code), (first, NEW_CODE), (second, NEW_CODE)):
        await cluster.start(node_id, code)

    async def is_refused() -> bool:
        try:
            await cluster.transfer_leadership(first)
            await cluster.write(2, timeout_s=2)
        except ServiceError as error:
            return f"a release before 1.2 runs on {old}" in error.message
        return False

    await eventually_async(is_refused, "the new leader names the old node", TIMEOUT_S)
    await cluster.stop(old, signal.SIGTERM)
    await cluster.write(3)
    await cluster.start(old, old_code)
    assert await cluster.exit_status(old) != 0
    assert "of format 17 cannot be read" in "".join(capfd.readouterr())
    await cluster.check_acknowledged()
