"""The gRPC streams between a node's real transport and its peer's real servicer. They are fast and keep their order."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any, Final, NoReturn
from unittest import mock

import grpc

from tests.faults.simulation.loop import this_process
from tests.faults.simulation.node import SimulatedNode, World
from utils.pb.raft_pb2 import MessageBatch
from utils.raft.io.codec import message_from_proto

_LATENCY_US: Final = 500


class Streams:
    """All streams of a run."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._opened: list[Stream] = []

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Replaces gRPC, DNS, the probe of a leader's port, and the jitter of retries."""
        with (
            mock.patch("utils.raft.io.transport.open_channel", self._open),
            mock.patch("utils.rpc.names._ip_addresses", _ip_addresses),
            mock.patch("asyncio.open_connection", self._probe),
            mock.patch("utils.runtime.retries.random", self._world.rng),
        ):
            yield

    def latest(self, sender: SimulatedNode, recipient: SimulatedNode) -> "Stream":
        return next(it for it in reversed(self._opened) if it.sender is sender and it.recipient is recipient)

    def _open(self, address: str, *_: Any, **_options: Any) -> "Stream":
        """`address` is name:port or name@ip:port."""
        nodes = self._world.nodes
        sender = next(node for node in nodes.values() if node.process is this_process())
        recipient = nodes[address.partition("@")[0].partition(":")[0]]
        self._opened.append(Stream(self._world, sender, recipient))
        return self._opened[-1]

    async def _probe(self, host: str, _port: int) -> NoReturn:
        """A live peer sends nothing, as with TLS."""
        if self._world.nodes[host].process is None:
            raise ConnectionRefusedError
        raise TimeoutError


class Stream:
    """One connection. It is the sender's channel and call, and the context of the recipient's handler."""

    def __init__(self, world: World, sender: SimulatedNode, recipient: SimulatedNode) -> None:
        self.sender = sender
        self.recipient = recipient
        # While this is True, the sender's writes succeed, but nothing arrives, not even the end of the stream.
        self.swallows = False
        self.writes = 0
        self._is_closed = False
        self._world = world
        self._server = recipient.process
        # None marks the end.
        self._arrived: asyncio.Queue[MessageBatch | None] = asyncio.Queue()
        self._is_accepted = asyncio.Event()
        assert sender.process is not None
        sender.process.on_exit.append(self.cancel)
        if recipient.raft is not None:
            recipient.spawn(self._serve(recipient.raft._servicer.Deliver))

    # The sender's side

    def stream_unary(self, *_: Any, **_options: Any) -> "Callable[[], Stream]":
        return lambda: self

    def unary_unary(self, *_: Any, **_options: Any) -> None:
        """A generated stub asks for all its methods."""

    async def write(self, batch: MessageBatch) -> None:
        """The first write waits for the handshake, which a paused peer does not complete."""
        if self.done():
            raise ConnectionError(await self.details())
        await self._is_accepted.wait()
        for message in batch.messages:
            self._world.invariants.message_sent(message_from_proto(message), self.sender.witness.hard_state)
        self.writes += 1
        self._send(batch)

    def done(self) -> bool:
        return self._is_closed or self._server is None or not self._server.is_alive

    async def details(self) -> str:
        return "the stream is closed"

    def cancel(self) -> None:
        self._is_closed = True
        self._send(None)

    async def close(self) -> None:
        self.cancel()

    def _send(self, batch: MessageBatch | None) -> None:
        if not self.swallows:
            self._world.loop.schedule(_LATENCY_US, self._arrived.put_nowait, batch)

    # The recipient's side

    def auth_context(self) -> dict[str, Any]:
        return {}

    def peer(self) -> str:
        return self.sender.node_id

    async def abort(self, _code: grpc.StatusCode, _details: str) -> None:
        self._is_closed = True

    async def _serve(self, deliver: Callable[..., Any]) -> None:
        self._is_accepted.set()
        await deliver(self._batches(), self)

    async def _batches(self) -> AsyncIterator[MessageBatch]:
        while (batch := await self._arrived.get()) is not None:
            yield batch


async def _ip_addresses(_host: str, _port: int) -> list[str]:
    # This address is reserved for documentation. A stream finds its recipient by name.
    return ["192.0.2.1"]
