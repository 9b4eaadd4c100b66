"""The RPC client. Generated stubs accept these channels in place of gRPC's own.

Every call requires a timeout, and either returns the peer's response or raises an error from `utils.rpc.errors`.
A channel is cheap, because it shares its connection (peer.py).
"""

import asyncio
import contextlib
from collections.abc import Iterable
from functools import cached_property
from typing import Any, Protocol, TypeVar

from utils.rpc.detours import Origin, Route
from utils.rpc.errors import DeadlineExceeded
from utils.rpc.peer import Peer, acquire_peer
from utils.rpc.stream import CLOSED, Calls, unreachable
from utils.rpc.transport import Credentials, credentials_for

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
    """A channel to one peer at host:port, for use on a single event loop. It sends each request at most once.

    While it is busy, it sends at most one message every `linger_s`, so that more calls share a message. With an
    `origin`, calls take a detour around a faulty link. The peer may keep an empty response for up to
    `acknowledgement_delay_s`, so that several share a message, like TCP's delayed acknowledgements.
    """

    def __init__(
        self,
        address: str,
        credentials: Credentials | None = None,
        *,
        linger_s: float = 0.0,
        acknowledgement_delay_s: float = 0.0,
        pings_when_idle: bool = True,
        origin: Origin | None = None,
    ) -> None:
        self.address = address
        self._credentials = credentials or credentials_for(address)
        self._calls = Calls(linger_s, acknowledgement_delay_s)
        self._pings_when_idle = pings_when_idle
        self._origin = origin
        self._accepts_calls = True
        self._resources = contextlib.AsyncExitStack()
        # The peer resolves its name now, while DNS works. Without a running loop, that waits for the first call.
        with contextlib.suppress(RuntimeError):
            _ = self.peer

    @cached_property
    def peer(self) -> Peer:
        peer = acquire_peer(self.address, self._credentials)
        self._resources.push_async_callback(peer.release)
        return peer

    @cached_property
    def _route(self) -> Peer | Route:
        if self._pings_when_idle:
            self.peer.watch()
        if self._origin is None:
            return self.peer
        return self._resources.enter_context(contextlib.closing(Route(self.peer, self._origin)))

    @property
    def failed_at(self) -> float | None:
        """The event loop time at which the peer was last found unreachable, or None if it has responded since."""
        return self.peer.health.failed_at

    def stream_stream(self, *arguments: Any, **options: Any) -> Any:
        """Generated stubs call this method. A streaming call has its own gRPC stream, and takes no detour."""

        def call(*requests: Any, **call_options: Any) -> Any:
            return self.peer.connection().stream_stream(*arguments, **options)(*requests, **call_options)

        return call

    stream_unary = unary_stream = stream_stream

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Raises what the peer raised, Unreachable, Unavailable, or DeadlineExceeded."""
        if timeout_s <= 0:
            error = DeadlineExceeded(f"{method} was not called: the deadline has passed")
            error.outcome_unknown = False
            raise error
        if not self._accepts_calls:
            raise unreachable(self.address, CLOSED, outcome_unknown=False)
        return await self._route.call(method, request, timeout_s, self._calls)

    def ping(self) -> None:
        """Checks in the background whether the peer responds. The result appears in `failed_at`."""
        if self._accepts_calls:
            if self._pings_when_idle:
                self.peer.watch()
            self.peer.ping()

    async def drain(self) -> None:
        """Refuses new calls, and waits for the calls in flight. The channel must still be closed."""
        self._accepts_calls = False
        if self._calls.began_at:
            await asyncio.wait(self._calls.began_at)

    async def close(self) -> None:
        """Closes the channel. Calls in flight raise Unavailable."""
        self._accepts_calls = False
        for call in self._calls.began_at:
            if not call.done():
                call.set_exception(unreachable(self.address, CLOSED, outcome_unknown=True))
        await self._resources.aclose()

    # This alias lets contextlib.aclosing close the channel.
    aclose = close


async def close_all(channels: Iterable[Channel]) -> None:
    await asyncio.gather(*(channel.close() for channel in channels))
