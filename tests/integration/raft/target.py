"""One node of three at its real port, with real files. The others are what a test says in their names."""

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
    """The first of the three. No election timeout ends while a test lasts: what changes, the messages have changed.

    `second`: the port of the second one, which takes connections until a test closes it.
    """

    node: RaftNode
    address: str
    directory: Path
    second: socket.socket

    async def deliver(self, *batches: bytes, credentials: Credentials | None = None) -> None:
        """On a stream of its own, until its end. Raises what the node says of it."""
        async with open_channel(self.address, credentials) as channel:
            deliver: Any = channel.stream_unary(_DELIVER)
            await deliver(iter(batches), timeout=WAIT_S_MAX)

    async def has_heard(self) -> None:
        """Returns once the node has made of everything that was delivered what it makes of it."""
        heard = asyncio.Event()
        self.node._owner.tell(lambda _: heard.set())
        await heard.wait()

    async def until(self, condition: Callable[[RaftStatus], bool]) -> None:
        """It polls, because `changed` does not announce an append."""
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


def leader_says(sender: str, *, recipient: str, term: int, cluster_id: str = "bookstore") -> bytes:
    """A heartbeat: `sender` leads."""
    message = pb.Message(sender=sender, recipient=recipient, append_entries_request=pb.AppendEntriesRequest(term=term))
    return pb.MessageBatch(cluster_id=cluster_id, messages=[message]).SerializeToString()
