"""Two nodes return with swapped addresses. Ports stand in for the addresses, and the TLS is real."""

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from unittest import mock

import grpc
import pytest

from tests.support.identities import Identities
from tests.support.waiting import eventually_async
from utils.rpc import names, transport
from utils.rpc.channel import Channel
from utils.rpc.errors import Unreachable
from utils.rpc.server import RpcServer


@contextlib.asynccontextmanager
async def _served(identities: Identities, node: str) -> AsyncIterator[int]:
    server = RpcServer("127.0.0.1:0", node_id=node, credentials=identities.of(f"db_node/{node}"))
    await server.start()
    try:
        yield server.port
    finally:
        await server.stop(grace_s=0)


async def test_an_idle_caller_stops_dialling_an_address_that_another_node_has_taken(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    identities, resolve = Identities(tmp_path), mock.AsyncMock()
    # This is the shortest idle timeout that gRPC accepts.
    monkeypatch.setattr(transport, "CONNECT_TIMEOUT_S", 1)
    monkeypatch.setattr(names, "resolve", resolve)
    async with _served(identities, "other") as old_port, _served(identities, "moved") as new_port:
        resolve.return_value = [f"moved@127.0.0.1:{old_port}"]
        channel = Channel("moved:1", credentials=identities.of("order_executor/caller"))
        async with contextlib.aclosing(channel):
            await eventually_async(lambda: resolve.await_count, "the name is resolved")
            with pytest.raises(Unreachable):
                await channel.call("/any/Method", b"", timeout_s=30)
            connection = channel.peer.connection()
            await eventually_async(lambda: connection.get_state() is grpc.ChannelConnectivity.IDLE, "dialling stops")

            monkeypatch.setattr(transport, "CONNECT_TIMEOUT_S", 30)
            resolve.return_value = [f"moved@127.0.0.1:{new_port}"]

            def responds() -> bool:
                channel.peer.ping()
                return channel.failed_at is None

            await eventually_async(responds, "the node responds at its new address")
