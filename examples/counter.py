"""One node of a replicated counter. docs/learn/raft.md shows how to start three, and counter_client.py calls them."""

import asyncio
import json

import grpc

from utils.config import from_environment
from utils.observe.logging import configure_logging
from utils.raft.config import RaftConfig
from utils.raft.io.node import RaftNode
from utils.raft.io.service_errors import raft_errors
from utils.rpc.server import RpcServer
from utils.rpc.service import run_service


class Counter:
    """A command is the id of a request. A retry has the same id, and gets the same number."""

    def __init__(self) -> None:
        self.numbers: dict[str, int] = {}

    def apply(self, index: int, command: bytes) -> int:
        return self.numbers.setdefault(command.hex(), len(self.numbers) + 1)

    def snapshot(self) -> bytes:
        return json.dumps(self.numbers).encode()

    def restore(self, snapshot: bytes) -> None:
        self.numbers = json.loads(snapshot)


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(RaftConfig)
    configure_logging("counter", config.node_id)
    counter = Counter()
    node = RaftNode(config, counter)

    async def increment(request_id: bytes, context: object) -> bytes:
        with raft_errors():  # A follower's error redirects the client to the leader.
            return b"%d" % await node.propose(request_id, timeout_s=5)

    async def read(request: bytes, context: object) -> bytes:
        with raft_errors():  # Without the barrier, a deposed leader could return an old value.
            await node.read_barrier(timeout_s=5)
        return b"%d" % len(counter.numbers)

    server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
    handlers = {  # Plain bytes need no .proto file.
        "Increment": grpc.unary_unary_rpc_method_handler(increment, bytes, bytes),
        "Read": grpc.unary_unary_rpc_method_handler(read, bytes, bytes),
    }
    server.add_registered_method_handlers("Counter", handlers)
    node.add_to(server)
    await node.start()
    await server.start()
    await stopping.wait()
    await node.stop()  # This transfers the leadership, so the server must still be running.
    await server.stop()


if __name__ == "__main__":
    run_service(main)
