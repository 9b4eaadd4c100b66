"""The RPC client. Generated stubs accept these channels in place of gRPC's own.

All unary calls to a peer are batched on one bidirectional stream (stream.py). Every call requires a timeout, and
either returns the peer's response or raises an error from `utils.rpc.errors`.

| the peer | calls in flight | later calls |
|---|---|---|
| is slow, but answers pings | wait until their timeout | use the same stream |
| closes or refuses the connection | raise Unreachable | reconnect |
| takes over CONNECT_WAIT_S to connect | raise Unreachable | raise it immediately, while the handshake continues |
| has no DNS record for hours | raise Unreachable | resolve the name again, at least every REOPEN_S |
| is silent for SILENCE_S_MAX | raise Unreachable | resolve the name again and use a new connection |
"""

import asyncio
import time
from collections.abc import Callable
from typing import Any, Protocol, TypeVar

import grpc

from utils.observe.counters import count
from utils.pb import multiplex_pb2_grpc
from utils.rpc.errors import DeadlineExceeded, Unavailable, Unreachable
from utils.rpc.stream import Contact, Stream
from utils.rpc.transport import CONNECT_TIMEOUT_S, Credentials, open_channel, own_credentials

# gRPC backs off for up to 2 minutes while a name does not resolve, and no option limits that. So a channel that keeps
# failing starts afresh at this interval. A shorter one would interrupt handshakes.
REOPEN_S = CONNECT_TIMEOUT_S

_Request_contra = TypeVar("_Request_contra", contravariant=True)
_Response_co = TypeVar("_Response_co", covariant=True)


class UnaryMethod(Protocol[_Request_contra, _Response_co]):
    """A method of a generated stub. Unlike gRPC's own, it requires a timeout in seconds and takes no other option."""

    async def __call__(self, request: _Request_contra, *, timeout: float) -> _Response_co: ...


class StubChannel:
    """Base class that routes the unary calls of generated stubs through `call`."""

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Takes and returns serialized messages. Raises ServiceError."""
        raise NotImplementedError

    def unary_unary(
        self, method: str, request_serializer: Any, response_deserializer: Any, **_generated: Any
    ) -> UnaryMethod[Any, Any]:
        async def call(request: Any, *, timeout: float) -> Any:
            return response_deserializer(await self.call(method, request_serializer(request), timeout_s=timeout))

        return call


class Channel(StubChannel):
    """A channel to one peer at host:port, for use on a single event loop.

    The channel connects lazily and reconnects. While it is busy, it sends at most one message every `linger_s`, so that
    more calls share a message.
    """

    def __init__(
        self,
        address: str,
        credentials: Credentials | None = None,
        *,
        linger_s: float = 0.0,
        pings_when_idle: bool = True,
    ) -> None:
        self.address = address
        self._linger_s = linger_s
        self._credentials = credentials or own_credentials()
        self._draining: set[asyncio.Task[None]] = set()
        self._stream: Stream | None = None
        self._contact = Contact(self._is_connecting, pings_when_idle=pings_when_idle)
        self._closed = False
        self._open()

    @property
    def failed_at(self) -> float | None:
        """The event loop time at which the peer was last found unreachable, or None if it has responded since."""
        return self._contact.failed_at

    def stream_stream(self, *arguments: Any, **options: Any) -> Any:
        """Generated stubs call this method. Streaming calls are not multiplexed: each has its own gRPC stream."""
        return self._grpc_channel.stream_stream(*arguments, **options)

    stream_unary = unary_stream = stream_stream

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Raises what the peer raised, Unreachable, Unavailable, or DeadlineExceeded."""
        if timeout_s <= 0:
            raise DeadlineExceeded(f"{method} was not called: the deadline has passed")
        count("rpc.client.calls")
        if self._closed:
            raise Unreachable(f"{self.address} is unavailable: the channel was closed")
        if expired := self._credentials.expiry_error():
            raise Unavailable(f"{method} was not called: {expired}")
        if self._is_connection_overdue():
            raise Unreachable(f"{self.address} is unavailable: still connecting")
        return await self._live_stream().call(method, request, timeout_s)

    def ping(self) -> None:
        """Checks in the background whether the peer responds. The result appears in `failed_at`."""
        if not self._closed:
            self._live_stream().ping()

    def stand_by(self) -> None:
        """Connects if there is no connection, so that a later call needs no DNS. Until then, nothing else is sent."""
        if not self._closed and (self._stream is None or self._stream.closed):
            stream = self._live_stream()
            stream.is_standing_by = True
            stream.ping()

    def when_late(self, callback: Callable[[], None]) -> None:
        """Calls `callback` whenever a ping that accompanies calls has no response after LATE_S."""
        self._contact.on_late = callback

    async def drain(self) -> None:
        """Refuses new calls, and waits for the calls in flight. The channel must still be closed."""
        self._closed = True
        if self._stream is not None:
            await self._stream.drained()

    async def close(self) -> None:
        """Closes the channel. Calls in flight raise Unavailable."""
        self._closed = True
        for task in self._draining:
            task.cancel()
        await asyncio.gather(*self._draining, return_exceptions=True)
        if self._stream is not None:
            await self._stream.close()
        await self._grpc_channel.close()

    # This alias lets contextlib.aclosing close the channel.
    aclose = close

    def _live_stream(self) -> Stream:
        if self._is_stuck() or self._version is not self._credentials.version:
            self._replace()
        if self._stream is None or self._stream.closed:
            self._stream = Stream(self.address, self._exchange(), self._linger_s, self._contact)
        return self._stream

    def _is_stuck(self) -> bool:
        if self._stream is None or not self._stream.closed:
            return False
        return self._stream.fell_silent or time.monotonic() - self._opened_at > REOPEN_S

    def _is_connecting(self) -> bool:
        return self._grpc_channel.get_state() is grpc.ChannelConnectivity.CONNECTING

    def _is_connection_overdue(self) -> bool:
        if not self._contact.was_slow_to_connect or time.monotonic() - self._opened_at > REOPEN_S:
            return False
        return self._is_connecting()

    def _open(self) -> None:
        self._opened_at = time.monotonic()
        self._contact.was_slow_to_connect = False
        self._version = self._credentials.version
        self._grpc_channel = open_channel(self.address, self._credentials)
        self._exchange = multiplex_pb2_grpc.MultiplexServiceStub(self._grpc_channel).Exchange

    def _replace(self) -> None:
        """Opens a new connection for new calls, and lets calls in flight finish on the old one.

        A new connection is needed when the credentials are renewed or the peer stops responding. If the peer's address
        has changed, TCP would take about 15 minutes to detect the dead connection.
        """
        task = asyncio.create_task(_drain_and_close(self._stream, self._grpc_channel))
        self._draining.add(task)
        task.add_done_callback(self._draining.discard)
        self._stream = None
        self._open()


async def _drain_and_close(stream: Stream | None, grpc_channel: grpc.aio.Channel) -> None:
    try:
        if stream is not None:
            await stream.drained()
    finally:
        if stream is not None:
            await stream.close()
        await grpc_channel.close()
