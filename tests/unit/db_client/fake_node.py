"""Serves fake database nodes."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from typing import Any

from utils.db_client.client import DatabaseClient
from utils.pb import database_pb2 as pb, database_pb2_grpc
from utils.rpc.server import RpcServer


class _Unserved(database_pb2_grpc.DatabaseServiceServicer):
    """Stubs for the methods that these tests never call."""

    async def WriteAll(self, request: Any, context: Any) -> pb.WriteAllResponse:
        raise NotImplementedError

    async def DecrementStock(self, request: Any, context: Any) -> pb.DecrementStockResponse:
        raise NotImplementedError

    async def GetStatus(self, request: Any, context: Any) -> pb.GetDatabaseStatusResponse:
        raise NotImplementedError


class Node(_Unserved):
    """A fake database node with two keys.

    A test can set the node's staleness, make reads and writes fail with given errors, and hold them at `gate`.
    """

    def __init__(self, stale_ms: int | None = 5) -> None:
        self.stale_ms = stale_ms
        self.reads = 0
        self.writes: list[tuple[str, int]] = []
        self.arrived: asyncio.Queue[None] = asyncio.Queue()
        self.errors: list[Exception] = []
        self.gate = asyncio.Event()
        self.gate.set()

    async def Read(self, request: pb.ReadRequest, context: Any) -> pb.ReadResponse:
        assert request.consistency == pb.CONSISTENCY_LINEARIZABLE
        self.reads += 1
        await self.gate.wait()
        if self.errors:
            raise self.errors.pop(0)
        return pb.ReadResponse(entry=pb.Entry(key=request.key, value=pb.Value(integer=7), version=1))

    async def ReadAll(self, request: pb.ReadAllRequest, context: Any) -> pb.ReadAllResponse:
        assert request.consistency == pb.CONSISTENCY_STALE
        self.reads += 1
        # Ignore the requested page size, and return one key per page.
        key = "price:b" if request.after_key else "price:a"
        entry = pb.Entry(key=key, value=pb.Value(integer=7), version=1)
        return pb.ReadAllResponse(entries=[entry], more=key == "price:a", stale_ms=self.stale_ms)

    async def Write(self, request: pb.WriteRequest, context: Any) -> pb.WriteResponse:
        self.writes.append((request.request_id.client_id, request.request_id.sequence))
        self.arrived.put_nowait(None)
        await self.gate.wait()
        if self.errors:
            raise self.errors.pop(0)
        return pb.WriteResponse(version=len(self.writes))


@contextlib.asynccontextmanager
async def serving(*nodes: Node, down: Sequence[str] = ()) -> AsyncIterator[DatabaseClient]:
    servers = []
    for node in nodes:
        server = RpcServer("127.0.0.1:0", node_id="db-node")
        database_pb2_grpc.add_DatabaseServiceServicer_to_server(node, server)
        await server.start()
        servers.append(server)
    client = DatabaseClient([*down, *(f"127.0.0.1:{server.port}" for server in servers)])
    try:
        yield client
    finally:
        await client.close()
        for server in servers:
            await server.stop(grace_s=0)
