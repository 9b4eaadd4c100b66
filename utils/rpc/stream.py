"""The stream that carries a channel's calls in batches, and detects a silent peer with pings.

utils/pb/multiplex.proto defines its messages.
Silence is measured from the first unanswered message, even if its call has since timed out or been cancelled.
"""

import asyncio
import itertools
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import grpc
from google.rpc import status_pb2

from utils.observe import metrics, tracing
from utils.observe.counters import count
from utils.pb import multiplex_pb2
from utils.rpc.errors import STOPPING, DeadlineExceeded, ServiceError, Unavailable, Unreachable, from_status
from utils.rpc.outbox import Outbox

# Small writes to a paused (SIGSTOP) or partitioned peer keep succeeding, so only unanswered pings reveal the failure.
PING_INTERVAL_S = 0.5
SILENCE_S_MAX = 1.5
# Calls wait this long for a connection, so that they still have time to try another node.
CONNECT_WAIT_S = 1.0
# A ping that takes longer is late. The peer does no work for it, so the link may be faulty (utils.rpc.detours).
LATE_S = 0.2
# A failover uses streams that were idle. Without pings, it would wait for the silence of each dead one in turn.
_IDLE_PING_INTERVAL_S = 5.0
# A channel lingers only while this many calls are in flight, like commit_siblings of PostgreSQL's group commit.
LINGER_CALLS_MIN = 4
# An older call is a long poll, or waits for a failed peer. It does not show that the caller is busy.
LINGER_CALL_AGE_S_MAX = 0.5


@dataclass
class Contact:
    """How the successive streams of a channel watch the peer, and what they have learned about it."""

    is_connecting: Callable[[], bool]
    was_slow_to_connect: bool = False
    failed_at: float | None = None
    pings_when_idle: bool = True
    on_late: Callable[[], None] | None = None


class Stream:
    """A multiplexed stream to a peer. The first failure closes the stream permanently and fails all its calls."""

    def __init__(self, address: str, exchange: Any, linger_s: float, contact: Contact) -> None:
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
        self._has_connected = False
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
        error = Unreachable(f"{self._address} is unavailable: {why}")
        error.outcome_unknown = self._has_connected and why != STOPPING
        return error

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
        await self._exchange.wait_for_connection()
        self._has_connected = True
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
