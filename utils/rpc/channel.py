"""The RPC client. Generated stubs accept these channels in place of gRPC's own.

All unary calls to a peer are batched on one bidirectional stream (utils/pb/multiplex.proto). Every call requires a
timeout, and either returns the peer's response or raises an error from `utils.rpc.errors`.

| the peer | calls in flight | later calls |
|---|---|---|
| is slow, but answers pings | wait until their timeout | use the same stream |
| closes or refuses the connection | raise Unreachable | reconnect |
| takes over CONNECT_WAIT_S to connect | raise Unreachable | raise it immediately, while the handshake continues |
| has no DNS record for hours | raise Unreachable | resolve the name again, at least every REOPEN_S |
| is silent for SILENCE_S_MAX | raise Unreachable | resolve the name again and use a new connection |

Silence is measured from the first unanswered message, even if its call has since timed out or been cancelled.
"""

import asyncio
import itertools
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol, TypeVar

import grpc
from google.rpc import status_pb2

from utils.observe import metrics, tracing
from utils.observe.counters import count
from utils.pb import multiplex_pb2, multiplex_pb2_grpc
from utils.rpc.errors import STOPPING, DeadlineExceeded, ServiceError, Unavailable, Unreachable, from_status
from utils.rpc.outbox import Outbox
from utils.rpc.transport import CONNECT_TIMEOUT_S, Credentials, open_channel, own_credentials

# Small writes to a paused (SIGSTOP) or partitioned peer keep succeeding, so only unanswered pings reveal the failure.
PING_INTERVAL_S = 0.5
SILENCE_S_MAX = 1.5
# Calls wait this long for a connection, so that they still have time to try another node.
CONNECT_WAIT_S = 1.0
# A ping that takes longer is late. The peer does no work for it, so the link may be faulty (utils.rpc.detours).
LATE_S = 0.2
# A failover uses streams that were idle. Without pings, it would wait for the silence of each dead one in turn.
_IDLE_PING_INTERVAL_S = 5.0
# gRPC backs off for up to 2 minutes while a name does not resolve, and no option limits that. So a channel that keeps
# failing starts afresh at this interval. A shorter one would interrupt handshakes.
REOPEN_S = CONNECT_TIMEOUT_S
# A channel lingers only while this many calls are in flight, like commit_siblings of PostgreSQL's group commit.
LINGER_CALLS_MIN = 4
# An older call is a long poll, or waits for a failed peer. It does not show that the caller is busy.
LINGER_CALL_AGE_S_MAX = 0.5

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
        self._stream: _Stream | None = None
        self._contact = _Contact(self._is_connecting, pings_when_idle=pings_when_idle)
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

    def _live_stream(self) -> "_Stream":
        if self._is_stuck() or self._version is not self._credentials.version:
            self._replace()
        if self._stream is None or self._stream.closed:
            self._stream = _Stream(self.address, self._exchange(), self._linger_s, self._contact)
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


async def _drain_and_close(stream: "_Stream | None", grpc_channel: grpc.aio.Channel) -> None:
    try:
        if stream is not None:
            await stream.drained()
    finally:
        if stream is not None:
            await stream.close()
        await grpc_channel.close()


@dataclass
class _Contact:
    """How the successive streams of a channel watch the peer, and what they have learned about it."""

    is_connecting: Callable[[], bool]
    was_slow_to_connect: bool = False
    failed_at: float | None = None
    pings_when_idle: bool = True
    on_late: Callable[[], None] | None = None


class _Stream:
    """A multiplexed stream to a peer. The first failure closes the stream permanently and fails all its calls."""

    def __init__(self, address: str, exchange: Any, linger_s: float, contact: _Contact) -> None:
        self._address = address
        self._contact = contact
        self._linger_s = linger_s
        self._exchange = exchange
        self._ids = itertools.count(1)
        self._pending: dict[int, asyncio.Future[bytes]] = {}
        self._began_at: dict[int, float] = {}
        self._outbox: Outbox[multiplex_pb2.CallBatch] = Outbox()
        self._loop = asyncio.get_running_loop()
        self._last_response_at = self._loop.time()
        # True if a call or a ping was sent after the peer's last message.
        self._is_unanswered = False
        self._is_watched = asyncio.Event()
        # The number of the latest ping of `_watch`, and the timer that its response cancels.
        self._ping_number = 1
        self._late: asyncio.TimerHandle | None = None
        self._is_peer_stopping = False
        # True once the peer has responded, which counts the stream as an open connection.
        self._is_open = False
        self.closed = False
        self.fell_silent = False
        self.is_standing_by = False
        self._task = asyncio.create_task(self._run())

    async def call(self, method: str, request: bytes, timeout_s: float) -> bytes:
        call_id = next(self._ids)
        future: asyncio.Future[bytes] = self._loop.create_future()
        self._expect_response()
        if self.is_standing_by:
            self._end_standby()
        self._pending[call_id], self._began_at[call_id] = future, self._loop.time()
        batch = multiplex_pb2.CallBatch()
        batch.calls.add(
            id=call_id,
            method=method,
            request=request,
            timeout_ms=max(1, int(timeout_s * 1000)),
            traceparents=tracing.here(),
        )
        self._outbox.put(batch, len(request))
        timer = self._loop.call_later(timeout_s, self._time_out, future, method, timeout_s)
        try:
            return await future
        finally:
            timer.cancel()
            del self._began_at[call_id]
            # If the call is still pending, it timed out or was cancelled: tell the peer to cancel it too.
            if self._pending.pop(call_id, None) is not None:
                self._outbox.put(multiplex_pb2.CallBatch(cancelled=[call_id]))

    def ping(self) -> None:
        self._expect_response()
        self._outbox.put(multiplex_pb2.CallBatch(ping=1))

    async def drained(self) -> None:
        """Waits until no call is in flight. The caller must not start new calls on this stream."""
        while self._pending:
            await asyncio.wait(list(self._pending.values()))
            # Yield, so that `call` can resume and remove its future.
            await asyncio.sleep(0)

    async def close(self) -> None:
        self._task.cancel()
        await asyncio.wait((self._task,))

    def _time_out(self, call: asyncio.Future[bytes], method: str, timeout_s: float) -> None:
        if not call.done():
            late = DeadlineExceeded(f"{method} at {self._address} did not respond within {timeout_s:.3f} s")
            call.set_exception(late)

    def _end_standby(self) -> None:
        """The peer may have died unnoticed. Finding that out must take no longer than a new connection would."""
        self.is_standing_by = False
        self.ping()
        self._last_response_at -= SILENCE_S_MAX / 2

    def _is_idle(self) -> bool:
        return not self._pending and not self._is_unanswered

    def _expect_response(self) -> None:
        if self._is_idle():
            # An idle peer owed no response, so restart the silence timer now.
            self._last_response_at = self._loop.time()
            self._is_watched.set()
        self._is_unanswered = True

    def _unreachable(self, why: str) -> Unreachable:
        return Unreachable(f"{self._address} is unavailable: {why}")

    async def _run(self) -> None:
        why = "the channel was closed"
        try:
            async with asyncio.TaskGroup() as group:
                for part in (self._write, self._read, self._watch, self._expect_connection):
                    group.create_task(part())
        except ExceptionGroup as errors:
            error = errors.exceptions[0]
            why = error.details() or "no reason given" if isinstance(error, grpc.aio.AioRpcError) else str(error)
            self._contact.failed_at = self._loop.time()
        finally:
            self.closed = True
            if self._is_open:
                metrics.record("bookstore.connections.open", -1)
            self._exchange.cancel()
            for future in self._pending.values():
                if not future.done():
                    future.set_exception(self._unreachable(why))
            self._pending.clear()

    async def _write(self) -> None:
        while True:
            batch = multiplex_pb2.CallBatch()
            for part in await self._outbox.take():
                batch.MergeFrom(part)
            count("rpc.client.messages")
            # Decide before the write. A call that begins during it may follow this batch's response, and must not wait.
            lingers = self._linger_s and self._is_busy()
            try:
                await self._exchange.write(batch)
            except asyncio.InvalidStateError:
                # gRPC raises this error once the stream has closed. `_read` reports why the stream closed.
                await asyncio.Event().wait()
            if lingers:
                await asyncio.sleep(self._linger_s)

    def _is_busy(self) -> bool:
        newest = list(itertools.islice(reversed(self._began_at.values()), LINGER_CALLS_MIN))
        return len(newest) == LINGER_CALLS_MIN and self._loop.time() - newest[-1] < LINGER_CALL_AGE_S_MAX

    async def _read(self) -> None:
        async for batch in self._exchange:
            if not self._is_open:
                self._is_open = True
                metrics.record("bookstore.connections.open", 1)
            self._last_response_at, self._is_unanswered = self._loop.time(), False
            if not self._is_peer_stopping:
                self._contact.failed_at = None
            if self._late is not None and batch.pong == self._ping_number:
                self._late.cancel()
            for outcome in batch.outcomes:
                future = self._pending.pop(outcome.id, None)
                if future is None or future.done():
                    continue
                if outcome.WhichOneof("result") == "status":
                    future.set_exception(self._error(outcome.status))
                else:
                    future.set_result(outcome.response)
        raise Unavailable("the peer closed the stream")

    def _error(self, status: bytes) -> ServiceError:
        error = from_status(status_pb2.Status.FromString(status))
        if type(error) is not Unavailable or error.message != STOPPING:
            return error
        self._is_peer_stopping = True
        self._contact.failed_at = self._loop.time()
        return self._unreachable(STOPPING)

    async def _expect_connection(self) -> None:
        await asyncio.sleep(CONNECT_WAIT_S)
        if not self._is_open and self._contact.is_connecting():
            self._contact.was_slow_to_connect = True
            raise Unavailable(f"not connected after {CONNECT_WAIT_S} s")

    async def _watch(self) -> None:
        loop = self._loop
        while True:
            idle_ping = loop.call_later(_IDLE_PING_INTERVAL_S, self.ping)
            if self.is_standing_by or not self._contact.pings_when_idle:
                idle_ping.cancel()
            await self._is_watched.wait()
            idle_ping.cancel()
            woken_at = loop.time()
            await asyncio.sleep(PING_INTERVAL_S)
            if self._is_idle():
                self._is_watched.clear()
                continue
            # A late wake-up means that this process was stalled, so do not count that time as silence from the peer.
            if loop.time() - woken_at > 2 * PING_INTERVAL_S:
                self._last_response_at = loop.time()
            if loop.time() - self._last_response_at > SILENCE_S_MAX:
                self.fell_silent = True
                raise Unavailable(f"silent for {SILENCE_S_MAX} s")
            self._ping_number += 1
            self._outbox.put(multiplex_pb2.CallBatch(ping=self._ping_number))
            if self._contact.on_late is not None:
                self._late = loop.call_later(LATE_S, self._contact.on_late)
