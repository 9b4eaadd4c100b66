"""What a download does when its node fails, on real gRPC."""

import contextlib
import io
from collections.abc import AsyncIterator
from dataclasses import dataclass
from unittest import mock

import pytest

from bookstore.backup import downloads
from tests.support.relay import Relay
from utils.cluster import backup_service
from utils.cluster.backup_service import BackupServicer, Capture
from utils.pb import backup_pb2 as pb
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import NotFound
from utils.rpc.server import RpcServer

STATE = bytes(range(100))


@dataclass
class Cluster:
    stub: BackupServiceStub
    # The link to the first node.
    link: Relay

    async def capture(self) -> pb.CaptureStateResponse:
        return await self.stub.CaptureState(pb.CaptureStateRequest(), timeout=60)


@contextlib.asynccontextmanager
async def running(*node_ids: str) -> AsyncIterator[Cluster]:
    async with contextlib.AsyncExitStack() as stack:
        relays = []
        for node_id in node_ids:
            server = RpcServer("127.0.0.1:0", node_id=node_id)
            BackupServicer(mock.AsyncMock(return_value=Capture(lambda: io.BytesIO(STATE)))).add_to(server)
            await server.start()
            stack.push_async_callback(server.stop, grace_s=0)
            relays.append(await stack.enter_async_context(Relay(server.port)))
        channel = await stack.enter_async_context(contextlib.aclosing(ClusterChannel([it.address for it in relays])))
        yield Cluster(BackupServiceStub(channel), relays[0])


async def test_a_download_continues_on_its_node_after_a_broken_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backup_service, "PIECE_BYTES", 10)
    async with running("leader", "follower") as cluster:
        pieces = downloads.read_pieces(cluster.stub, await cluster.capture())
        first = await anext(pieces)
        cluster.link.disconnect()
        assert first + b"".join([piece async for piece in pieces]) == STATE


async def test_the_error_tells_another_backup_from_a_restart() -> None:
    async with running("leader") as cluster:
        capture = await cluster.capture()
        await cluster.capture()
        with pytest.raises(NotFound, match=r"^db_node: another backup has replaced the capture$"):
            await anext(downloads.read_pieces(cluster.stub, capture, "db_node"))
    async with running("leader") as restarted:
        with pytest.raises(NotFound, match=r"^db_node: the node that had the capture has restarted$"):
            await anext(downloads.read_pieces(restarted.stub, capture, "db_node"))
