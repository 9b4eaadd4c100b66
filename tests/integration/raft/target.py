"""Runs one real Raft node, with a real port and real files. The test plays the other two nodes of the cluster."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bookstore.launcher.ports import reserve_ports
from tests.support.journal import Journal
from tests.support.raft_cluster import WAIT_S_MAX
from tests.support.waiting import eventually_async
from utils.pb import raft_pb2 as pb
from utils.raft.config import RaftConfig
from utils.raft.io.node import RaftNode
from utils.raft.io.status import RaftStatus
from utils.rpc.server import RpcServer
from utils.rpc.transport import Credentials, open_channel

_DELIVER = "/bookstore.v1.raft.RaftService/Deliver"


@dataclass(frozen=True)
class Target:
    """The node under test. Its election timeout never expires during a test, so only messages change its state.

    `second` is a socket that stands in for the cluster's second node. It listens until the test closes it.
    """

    node: RaftNode
    address: str
    directory: Path
    second: socket.socket

    async def deliver(self, *batches: bytes, credentials: Credentials | None = None) -> None:
        """Sends the batches on a new stream and closes it. Raises AioRpcError if the node rejects them."""
        async with open_channel(self.address, credentials) as channel:
            deliver: Any = channel.stream_unary(_DELIVER)
            await deliver(iter(batches), timeout=WAIT_S_MAX)

    async def processed(self) -> None:
        """Waits until the node has processed all delivered messages."""
        done = asyncio.Event()
        self.node._owner.tell(lambda _: done.set())
        await done.wait()

    async def until(self, condition: Callable[[RaftStatus], bool]) -> None:
        """Polls until `condition` holds, because `RaftNode.changed` does not report appended entries."""
        await eventually_async(
            lambda: condition(self.node.status), lambda: f"the status changes from {self.node.status}", WAIT_S_MAX
        )


@contextlib.asynccontextmanager
async def running_target(
    directory: Path,
    node_ids: Sequence[str] = ("node_1", "node_2", "node_3"),
    *,
    cluster_id: str = "bookstore",
    credentials: Credentials | None = None,
) -> AsyncIterator[Target]:
    ports = reserve_ports(3)
    peers = {node_id: f"127.0.0.1:{port}" for node_id, port in zip(node_ids, ports, strict=True)}
    config = RaftConfig(
        node_id=node_ids[0],
        port=ports[0],
        peers=peers,
        cluster_id=cluster_id,
        data_dir=str(directory),
        election_timeout_ms=60_000,
        # The test plays the peers, and they take no part in a recovery.
        recovery="off",
    )
    node = RaftNode(config, Journal(), credentials=credentials, random_ticks=lambda fewest, _: fewest)
    server = RpcServer(peers[config.node_id], node_id=config.node_id, credentials=credentials)
    node.add_to(server)
    async with contextlib.AsyncExitStack() as stack:
        second = stack.enter_context(socket.create_server(("127.0.0.1", ports[1])))
        await node.start()
        stack.push_async_callback(node.stop)
        await server.start()
        stack.push_async_callback(server.stop, grace_s=0)
        yield Target(node, peers[config.node_id], directory, second)


def heartbeat_from(sender: str, *, recipient: str, term: int, cluster_id: str = "bookstore") -> bytes:
    """Returns a serialized batch with one heartbeat from the leader `sender`."""
    message = pb.Message(sender=sender, recipient=recipient, append_entries_request=pb.AppendEntriesRequest(term=term))
    return pb.MessageBatch(cluster_id=cluster_id, messages=[message]).SerializeToString()
