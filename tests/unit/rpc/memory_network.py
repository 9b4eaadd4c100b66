"""Real channels, servers and links in virtual time. Only gRPC's streams are replaced, by queues that can fail."""

import asyncio
import contextlib
import functools
import math
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any
from unittest import mock

import grpc
import pytest

from tests.support.rpc.payment_double import PaymentDouble
from utils.pb.servicers import add_servicers
from utils.rpc import peer, server
from utils.rpc.links import Links
from utils.rpc.transport import Credentials

# Each fault of a link is a one-way delay.
DEAD = -1.0
SILENT = math.inf
SLOW = 0.6


@functools.cache
class Host(Credentials):
    """Tells the network who opens a channel. Like a process, each name has one instance."""

    def __init__(self, name: str) -> None:
        self.name = name


class MemoryNetwork:
    """A node's address is its name."""

    def __init__(self, patch: pytest.MonkeyPatch, stack: contextlib.AsyncExitStack) -> None:
        self.stack = stack
        self.delays: dict[tuple[str, str], float] = {}
        # The bytes per second of each direction of each stream.
        self.bandwidth = math.inf
        self.servers: dict[str, server.RpcServer] = {}
        self.doubles: dict[str, PaymentDouble] = {}
        self.links: dict[str, Links] = {}
        # The last part of the name of each method that was called.
        self.called: list[str] = []
        patch.setattr("grpc.aio.server", mock.Mock())
        patch.setattr(peer, "open_channel", self._open)

    def add(self, *cluster: str, callees: tuple[str, ...] = ()) -> None:
        peers = {name: name for name in cluster}
        for name in cluster:
            self.add_without_links(name)
            self.links[name] = Links(self.servers[name], peers=peers, callees=callees)
            self.stack.push_async_callback(self.links[name].close)

    def add_without_links(self, name: str) -> None:
        self.servers[name] = server.RpcServer(name, node_id=name, credentials=Host(name))
        self.doubles[name] = PaymentDouble()
        add_servicers(self.servers[name], self.doubles[name])

    def _open(self, address: str, host: Host, **_: Any) -> Any:
        def exchange() -> _Exchange:
            return _Exchange(self, host.name, address)

        return mock.Mock(
            close=lambda: asyncio.sleep(0),
            stream_stream=lambda *_, **__: exchange,
            get_state=lambda: grpc.ChannelConnectivity.READY,
        )


class _Pipe:
    def __init__(self, network: MemoryNetwork, sender: str, receiver: str) -> None:
        self._network = network
        self._delays = network.delays
        self._free_at = 0.0
        self._link = (sender, receiver)
        self._arrived: asyncio.Queue[Any] = asyncio.Queue()

    @property
    def delay_s(self) -> float:
        return self._delays.get(self._link, 0.001)

    def send(self, message: Any) -> None:
        if self.delay_s not in (DEAD, SILENT):
            loop = asyncio.get_running_loop()
            self._free_at = max(self._free_at, loop.time()) + message.ByteSize() / self._network.bandwidth
            loop.call_at(self._free_at + self.delay_s, self._arrived.put_nowait, message)

    def __aiter__(self) -> "_Pipe":
        return self

    async def __anext__(self) -> Any:
        return await self._arrived.get()


class _Exchange:
    def __init__(self, network: MemoryNetwork, caller: str, callee: str) -> None:
        self._called = network.called
        self._requests = _Pipe(network, caller, callee)
        self._responses = _Pipe(network, callee, caller)
        self._serving = asyncio.create_task(self._serve(network.servers[callee]))

    async def wait_for_connection(self) -> None:
        pass

    async def write(self, batch: Any) -> None:
        self._called.extend(call.method.rpartition("/")[2] for call in batch.calls)
        if DEAD in (self._requests.delay_s, self._responses.delay_s):
            raise ConnectionRefusedError("refused")
        self._requests.send(batch)

    def __aiter__(self) -> AsyncIterator[Any]:
        return self._responses

    def cancel(self) -> None:
        self._serving.cancel()

    async def _serve(self, callee: server.RpcServer) -> None:
        multiplex = server._Multiplex(callee._respond, callee._stopping)
        async for batch in multiplex.Exchange(self._requests, SimpleNamespace(auth_context=dict)):
            self._responses.send(batch)
