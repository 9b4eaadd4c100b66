"""A node of utils.raft that runs its own proposers, and also offers a unary RPC for commands."""

import asyncio

import grpc
import msgspec

from benchmarks.raft.load import Load, drive, key_of
from benchmarks.raft.worker import serve_requests
from utils.config import from_environment
from utils.observe.logging import configure_logging
from utils.raft.config import RaftConfig
from utils.raft.errors import RaftError
from utils.raft.io.node import RaftNode
from utils.rpc.server import RpcServer
from utils.rpc.service import run_service

METHOD = "/bench.Commands/Propose"
_TIMEOUT_S = 10.0


class LatestCommands:
    """A state machine that stores the most recent command for each key."""

    def __init__(self) -> None:
        self._latest: dict[bytes, bytes] = {}

    def apply(self, index: int, command: bytes) -> int:
        self._latest[key_of(command)] = command
        return index

    def snapshot(self) -> bytes:
        return msgspec.msgpack.encode(self._latest)

    def restore(self, snapshot: bytes) -> None:
        self._latest = msgspec.msgpack.decode(snapshot, type=dict[bytes, bytes])


class OurNode:
    def __init__(self, node: RaftNode) -> None:
        self._node = node

    async def propose(self, command: bytes, _context: object = None) -> bytes:
        """Proposes a command. This method is also the handler of the unary RPC."""
        await self._node.propose(command, timeout_s=_TIMEOUT_S)
        return b""

    async def settle(self) -> None:
        while self._node.status.leader_id is None:
            await self._node.changed()

    async def commit(self) -> None:
        while True:
            while not self._node.status.ready:
                await self._node.changed()
            try:
                await self.propose(bytes(8))
            except RaftError:
                continue
            return

    async def load(self, in_flight: int, load: Load) -> None:
        await drive(self.propose, in_flight, load)


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(RaftConfig)
    configure_logging("bench", config.node_id)
    node = RaftNode(config, LatestCommands())
    ours = OurNode(node)
    server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
    node.add_to(server)
    _, service, method = METHOD.split("/")
    handler = grpc.unary_unary_rpc_method_handler(ours.propose, request_deserializer=bytes, response_serializer=bytes)
    server.add_registered_method_handlers(service, {method: handler})
    await node.start()
    await server.start()
    requests = asyncio.create_task(serve_requests(ours))
    await asyncio.wait((requests, asyncio.create_task(stopping.wait())), return_when=asyncio.FIRST_COMPLETED)
    await node.stop()
    await server.stop(grace_s=0)


if __name__ == "__main__":
    run_service(main)
