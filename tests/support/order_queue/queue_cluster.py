"""A three-node queue on loopback, either in this event loop or as real processes."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

from bookstore.launcher.ports import reserve_ports
from order_queue.config import QueueConfig
from order_queue.node import QueueNode
from tests.support.etcd import endpoints_for
from tests.support.order_queue.harness import enqueue_request
from tests.support.order_queue.words import number_of, order_id
from tests.support.replicated_processes import ReplicatedProcesses, running
from tests.support.waiting import eventually_async
from utils.pb import order_queue_pb2 as pb
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.refund_pb2_grpc import RefundServiceStub
from utils.rpc.cluster import ClusterChannel

NODE_IDS = ("order_queue_1", "order_queue_2", "order_queue_3")
# A generous timeout, which expires only if something is broken.
TIMEOUT_S = 100.0
WAIT_MS = 20_000


class QueueClient:
    """Makes the calls of an orchestrator and an executor. Orders are identified by small integers."""

    def __init__(self, addresses: Sequence[str]) -> None:
        self._channel = ClusterChannel(addresses)
        self.stub = OrderQueueServiceStub(self._channel)
        self.changes = ChangeServiceStub(self._channel)
        self.refunds = RefundServiceStub(self._channel)

    async def enqueue(self, number: int, quantity: int = 1) -> pb.OrderRecord:
        return (await self.stub.Enqueue(enqueue_request(number, quantity), timeout=TIMEOUT_S)).record

    async def get(self, number: int, wait_ms: int = 0) -> pb.OrderRecord:
        request = pb.GetOrderRequest(order_id=order_id(number), wait_ms=wait_ms)
        return (await self.stub.GetOrder(request, timeout=TIMEOUT_S)).record

    async def poll(self, *held: int, epoch: int = 1, max_orders: int = 100, wait_ms: int = 0) -> list[int]:
        response = await self.stub.Dequeue(
            poll_request(*held, epoch=epoch, max_orders=max_orders, wait_ms=wait_ms), timeout=TIMEOUT_S
        )
        return [number_of(claimed.order.order_id) for claimed in response.orders]

    async def complete(self, *results: pb.OrderResult) -> None:
        await self.stub.Complete(pb.CompleteRequest(results=results), timeout=TIMEOUT_S)

    async def stats(self) -> pb.GetQueueStatsResponse:
        return await self.stub.GetQueueStats(pb.GetQueueStatsRequest(), timeout=TIMEOUT_S)

    async def all_recorded(self) -> None:
        """Waits until PostgreSQL has every completed order."""

        async def is_so() -> bool:
            return (await self.stats()).unrecorded == 0

        await eventually_async(is_so, "all orders are recorded", TIMEOUT_S)

    async def close(self) -> None:
        await self._channel.close()


def poll_request(*held: int, epoch: int = 1, max_orders: int = 100, wait_ms: int = 0) -> pb.DequeueRequest:
    return pb.DequeueRequest(
        executor_id=f"order_executor_{epoch}",
        epoch=epoch,
        held_order_ids=[order_id(number) for number in held],
        max_orders=max_orders,
        wait_ms=wait_ms,
    )


class LocalQueue:
    """Three nodes in this event loop."""

    def __init__(
        self, directory: Path, database_url: str, keys_remembered_s: float, etcd_endpoints: tuple[str, ...]
    ) -> None:
        """The nodes keep their log in etcd if one is given, and otherwise use Raft."""
        ports = reserve_ports(len(NODE_IDS))
        peers = {node_id: f"127.0.0.1:{port}" for node_id, port in zip(NODE_IDS, ports, strict=True)}
        self._configs = {
            node_id: QueueConfig(
                node_id=node_id,
                bind_host="127.0.0.1",
                port=port,
                peers=peers,
                data_dir=str(directory / node_id),
                database_url=database_url,
                text_key="the key of this queue",
                record_interval_ms=20,
                record_backoff_ms_max=100,
                keys_remembered_s=keys_remembered_s,
                engine="etcd" if etcd_endpoints else "raft",
                etcd_endpoints=etcd_endpoints,
            )
            for node_id, port in zip(NODE_IDS, ports, strict=True)
        }
        self.nodes: dict[str, QueueNode] = {}
        self.client = QueueClient(tuple(peers.values()))

    def address(self, node_id: str) -> str:
        return self._configs[node_id].peers[node_id]

    async def start(self, node_id: str) -> None:
        self.nodes[node_id] = QueueNode(self._configs[node_id])
        await self.nodes[node_id].start()

    async def leader(self) -> str:
        """Waits for a leader that is ready, and returns its node id."""
        async with asyncio.timeout(TIMEOUT_S):
            while True:
                for node_id, node in self.nodes.items():
                    if node.consensus.status.ready:
                        return node_id
                changes = [asyncio.create_task(node.consensus.changed()) for node in self.nodes.values()]
                await asyncio.wait(changes, return_when=asyncio.FIRST_COMPLETED)
                for change in changes:
                    change.cancel()

    async def stop(self, node_id: str) -> None:
        await self.nodes.pop(node_id).stop()


@contextlib.asynccontextmanager
async def local_queue(
    directory: Path, database_url: str = "", *, keys_remembered_s: float = 86_400, engine: str = "raft"
) -> AsyncIterator[LocalQueue]:
    async with endpoints_for(engine, directory) as etcd_endpoints:
        queue = LocalQueue(directory, database_url, keys_remembered_s, etcd_endpoints)
        try:
            for node_id in NODE_IDS:
                await queue.start(node_id)
            yield queue
        finally:
            await queue.client.close()
            for node_id in list(queue.nodes):
                await queue.stop(node_id)


class QueueProcesses(ReplicatedProcesses):
    """Three processes, each `python -m order_queue`."""

    def __init__(self, directory: Path, database_url: str) -> None:
        def settings(node_id: str, port: int, peers: dict[str, str]) -> dict[str, str]:
            return queue_settings(node_id, port, peers) | {"DATABASE_URL": database_url}

        super().__init__("order_queue", settings, directory)
        self.client = QueueClient(tuple(self.addresses.values()))

    async def stop(self, node_id: str) -> int:
        """Stops the node gracefully, as a supervisor does, and returns its exit status."""
        process = self.processes.pop(node_id)
        process.terminate()
        return await asyncio.wait_for(process.wait(), TIMEOUT_S)

    async def close(self) -> None:
        await self.client.close()
        await super().close()


def queue_settings(node_id: str, port: int, peers: dict[str, str]) -> dict[str, str]:
    return {
        "NODE_ID": node_id,
        "BIND_HOST": "127.0.0.1",
        "PORT": str(port),
        "RAFT_PEERS": ",".join(f"{peer}={address}" for peer, address in peers.items()),
        "SNAPSHOT_ENTRIES": "200",
    }


def queue_processes(directory: Path, database_url: str = "") -> contextlib.AbstractAsyncContextManager[QueueProcesses]:
    return running(QueueProcesses(directory, database_url))
