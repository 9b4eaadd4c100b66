"""The stream that carries the calls to a peer in batches, and detects a silent peer with pings.

utils/pb/multiplex.proto defines its messages.
Silence is measured from the first unanswered message, even if its call has since timed out or been cancelled.
Only a response to a ping ends it for sure: earlier calls may complete while the connection swallows all later ones.

On a slow link, calls wait behind large batches, which travel in fragments (fragments.py). A call's timeout therefore
starts again with each fragment that arrives at either end. The peer still enforces the timeout on its own work.
"""

import asyncio
import itertools
import math
from collections.abc import Collection

import grpc
from google.rpc import status_pb2

from utils.observe import metrics, tracing
from utils.observe.counters import count
from utils.pb.multiplex_pb2 import CallBatch, Outcome, OutcomeBatch
from utils.pb.multiplex_pb2_grpc import MultiplexServiceStub
from utils.rpc.errors import STOPPING, DeadlineExceeded, Unavailable, Unreachable, from_status
from utils.rpc.fragments import CALL_FRAGMENT_BYTES, Reassembly, fragments_of, needs_fragments
from utils.rpc.health import Health
from utils.rpc.outbox import Outbox
from utils.runtime.delays import process_delay
from utils.runtime.tasks import Tasks, background

# Small writes to a paused (SIGSTOP) or partitioned peer keep succeeding, so only unanswered pings reveal the failure.
PING_INTERVAL_S = 0.5
SILENCE_S_MAX = 1.5
# Calls wait this long for a connection, so that they still have time to try another node.
CONNECT_WAIT_S = 1.0
# A ping that takes longer is late. The peer does no work for it, so the link may be faulty (utils.rpc.detours).
LATE_S = 0.2
# A channel lingers only while this many calls are in flight, like commit_siblings of PostgreSQL's group commit.
LINGER_CALLS_MIN = 4
# An older call is a long poll, or waits for a failed peer. It does not show that the caller is busy.
LINGER_CALL_AGE_S_MAX = 0.5
# With this many calls in flight, a channel asks for a prompt acknowledgement, which brings the delayed ones along.
UNACKNOWLEDGED_MAX = 32
# Completed calls with this many bytes in all show a busy link. The long polls of a swallowing connection have fewer.
_TRANSFER_BYTES_MIN = 4 * 1024
CLOSED = "the channel was closed"


class Calls:
    """One channel's calls in flight. They share their stream with the calls of other channels."""

    def __init__(self, linger_s: float = 0.0, acknowledgement_delay_s: float = 0.0) -> None:
        self.linger_s = linger_s
        self._acknowledgement_delay_ms = round(acknowledgement_delay_s * 1_000)
        self.began_at: dict[asyncio.Future[bytes], float] = {}

    @property
    def acknowledgement_delay_ms(self) -> int:
        """How long the peer may delay the next call's response, if that is empty."""
        return self._acknowledgement_delay_ms if len(self.began_at) < UNACKNOWLEDGED_MAX else 0

    def are_busy(self, now: float) -> bool:
        newest = list(itertools.islice(reversed(self.began_at.values()), LINGER_CALLS_MIN))
        return len(newest) == LINGER_CALLS_MIN and now - newest[-1] < LINGER_CALL_AGE_S_MAX


class Stream:
    """A multiplexed stream to a peer. The first failure closes the stream permanently and fails all its calls."""

    def __init__(self, address: str, connection: grpc.aio.Channel, health: Health, owner: Tasks) -> None:
        self._address = address
        self._connection = connection
        self._health = health
        self._exchange = MultiplexServiceStub(connection).Exchange()
        self._loop = asyncio.get_running_loop()
        self._own_delay = process_delay()
        self._ids = itertools.count(1)
        self._pending: dict[int, asyncio.Future[bytes]] = {}
        self._timeouts: dict[int, asyncio.TimerHandle] = {}
        self._request_bytes: dict[int, int] = {}
        # The size of the requests and responses that have completed since the last sign of life.
        self._transferred_bytes = 0
        self._fragment_arrived_at = -math.inf
        self._outbox: Outbox[CallBatch] = Outbox()
        self._lingering = Calls()
        self._may_write = asyncio.Event()
        # The peer has owed a response since this time, as long as the `_watch` timer is set.
        self._silent_since = self._watched_at = self._opened_at = self._loop.time()
        self._watch: asyncio.TimerHandle | None = None
        # The number of the latest ping, and the timer that its response cancels.
        self._ping_number = 0
        self._late: asyncio.TimerHandle | None = None
        # When each unanswered ping was sent, by its number.
        self._pinged_at: dict[int, float] = {}
        self._is_unanswered = False
        self._is_peer_stopping = False
        self._has_response = False
        self.has_connected = False
        self.fell_silent = False
        self.closed = False
        self._task = owner.start(self._run())

    @property
    def in_flight(self) -> Collection[asyncio.Future[bytes]]:
        return self._pending.values()

    async def call(self, method: str, request: bytes, timeout_s: float, calls: Calls) -> bytes:
        call_id = next(self._ids)
        batch = CallBatch()
        batch.calls.add(
            id=call_id,
            method=method,
            request=request,
            timeout_ms=max(1, int(timeout_s * 1000)),
            traceparents=tracing.here(),
            acknowledgement_delay_ms=calls.acknowledgement_delay_ms,
        )
        self._send(batch, len(request))
        if calls.linger_s:
            self._lingering = calls
        else:
            self._may_write.set()
        future = self._pending[call_id] = self._loop.create_future()
        self._request_bytes[call_id] = len(request)
        calls.began_at[future] = self._loop.time()
        self._timeouts[call_id] = self._loop.call_later(timeout_s, self._time_out, call_id, method, timeout_s)
        try:
            response: bytes = await future
            return response
        finally:
            self._timeouts.pop(call_id).cancel()
            del calls.began_at[future], self._request_bytes[call_id]
            # If the call is still pending, it timed out or was cancelled: tell the peer to cancel it too.
            if self._pending.pop(call_id, None) is not None:
                self._outbox.put(CallBatch(cancelled=[call_id]))

    def ping(self) -> None:
        """The result appears in the peer's health."""
        self._ping_number += 1
        self._pinged_at[self._ping_number] = self._loop.time()
        self._send(CallBatch(ping=self._ping_number))
        if self._late is None:
            self._late = self._loop.call_later(self._own_delay.slowed_s(LATE_S), self._report_late)

    def close(self, why: str = CLOSED, *, timed_out: bool = False) -> None:
        if self.closed:
            return
        self.closed = True
        for running in (self._task, self._exchange, self._watch, self._late):
            if running is not None:
                running.cancel()
        if self._has_response:
            metrics.record("bookstore.connections.open", -1)
        for future in self._pending.values():
            if not future.done():
                error = unreachable(self._address, why, outcome_unknown=self.has_connected, timed_out=timed_out)
                future.set_exception(error)
        self._pending.clear()

    def _fail(self, why: str, *, timed_out: bool = False) -> None:
        if not self.closed:
            self._health.failed_at = self._loop.time()
            self.close(why, timed_out=timed_out)

    def _time_out(self, call_id: int, method: str, timeout_s: float) -> None:
        call = self._pending.get(call_id)
        if call is None or call.done():
            return
        if (left_s := self._fragment_arrived_at + timeout_s - self._loop.time()) > 0:
            self._timeouts[call_id] = self._loop.call_later(left_s, self._time_out, call_id, method, timeout_s)
        else:
            late = DeadlineExceeded(f"{method} at {self._address} did not respond within {timeout_s:.3f} s")
            call.set_exception(late)

    def _send(self, batch: CallBatch, size_bytes: int = 0) -> None:
        if self._is_idle():
            self._silent_since = self._loop.time()
        self._is_unanswered = True
        if self._watch is None:
            self._watched_at = self._loop.time()
            interval_s = self._own_delay.slowed_s(PING_INTERVAL_S)
            self._watch = self._loop.call_later(interval_s, self._check_silence, self._watched_at + interval_s)
        self._outbox.put(batch, size_bytes)

    def _is_idle(self) -> bool:
        return not self._pending and not self._is_unanswered

    def _is_connecting(self) -> bool:
        """Also asks gRPC, because a busy event loop sets `has_connected` late."""
        return not self.has_connected and self._connection.get_state() is grpc.ChannelConnectivity.CONNECTING

    def _check_silence(self, due_at: float) -> None:
        self._watch = None
        self._own_delay.woke(due_at)
        if self._is_idle():
            return
        now = self._loop.time()
        # A late wake-up means that this process was stalled, so do not count that time as silence from the peer.
        stalled_s = now - due_at
        self._silent_since = min(self._silent_since + stalled_s, now)
        self._opened_at += stalled_s
        # Timers are not exact, and one that fires early must not cost another interval.
        now += PING_INTERVAL_S / 10
        growth_s = max(self._health.delay.growth_s, self._own_delay.growth_s)
        if self._is_connecting() and now - self._opened_at > CONNECT_WAIT_S + growth_s:
            self._fail(f"not connected after {CONNECT_WAIT_S + growth_s:.1f} s", timed_out=True)
        elif now - self._silent_since > SILENCE_S_MAX + growth_s:
            self.fell_silent = True
            self._fail(f"silent for {SILENCE_S_MAX + growth_s:.1f} s", timed_out=True)
        else:
            self.ping()

    def _report_late(self) -> None:
        self._late = None
        self._health.is_late = True
        for callback in self._health.on_late:
            callback()

    async def _run(self) -> None:
        try:
            await self._exchange.wait_for_connection()
            self.has_connected = True
            async with background(self._write()):
                await self._read()
        except grpc.aio.AioRpcError as error:
            why = error.details() or "no reason given"
            # If a write is the first to notice a dead peer, gRPC replaces the reason with this text.
            self._fail("the connection was lost" if why == "Internal error from Core" else why)
        except Exception as error:  # noqa: BLE001 gRPC raises many error types, and the callers get each
            self._fail(str(error))
        finally:
            self._fail("the peer closed the stream")

    async def _write(self) -> None:
        while True:
            batch, *later_parts = await self._outbox.take()
            for part in later_parts:
                batch.MergeFrom(part)
            count("rpc.client.messages")
            # Decide before the write. A call that begins during it may follow this batch's response, and must not wait.
            lingers = self._lingering.are_busy(self._loop.time())
            self._may_write.clear()
            try:
                if needs_fragments(batch.ByteSize(), CALL_FRAGMENT_BYTES):
                    for fragment in fragments_of(batch.SerializeToString(), CALL_FRAGMENT_BYTES):
                        await self._exchange.write(CallBatch(fragment=fragment))
                else:
                    await self._exchange.write(batch)
            except (asyncio.InvalidStateError, grpc.aio.AioRpcError):
                # The stream closed before or during the write. `_read` reports why.
                return
            if lingers:
                timer = self._loop.call_later(self._lingering.linger_s, self._may_write.set)
                await self._may_write.wait()
                timer.cancel()

    async def _read(self) -> None:
        reassembly = Reassembly()
        async for batch in self._exchange:
            has_fragment = batch.HasField("fragment")
            if has_fragment or batch.acknowledges_fragment:
                self._fragment_arrived_at = self._loop.time()
            self._handle(batch)
            if has_fragment and (large := reassembly.add(batch.fragment)) is not None:
                self._handle(OutcomeBatch.FromString(large))

    def _handle(self, batch: OutcomeBatch) -> None:
        for outcome in batch.outcomes:
            self._complete(outcome)
        self._record_response(batch)

    def _complete(self, outcome: Outcome) -> None:
        future = self._pending.pop(outcome.id, None)
        if future is None or future.done():
            return
        if outcome.WhichOneof("result") != "status":
            future.set_result(outcome.response)
            return
        error = from_status(status_pb2.Status.FromString(outcome.status))
        if type(error) is Unavailable and error.message == STOPPING:
            self._is_peer_stopping = True
            error = unreachable(self._address, STOPPING, outcome_unknown=False)
        future.set_exception(error)

    def _record_response(self, batch: OutcomeBatch) -> None:
        if not self._has_response:
            self._has_response = True
            metrics.record("bookstore.connections.open", 1)
        now = self._loop.time()
        if not self._pinged_at:
            self._health.delay.add(0.0)
        elif batch.HasField("pong"):
            self._health.delay.add(now - min(self._pinged_at.values()))
            self._pinged_at = {number: at for number, at in self._pinged_at.items() if number > batch.pong}
        elif not self._continues_transfer(batch):
            # This shows only that the stream worked before the first unanswered ping.
            self._silent_since = max(self._silent_since, min(self._pinged_at.values()))
            return
        self._transferred_bytes = 0
        self._is_unanswered = False
        self._silent_since = self._health.responded_at = now
        self._health.failed_at = now if self._is_peer_stopping else None
        if self._late is not None and batch.pong == self._ping_number:
            self._late.cancel()
            self._late = None
            self._health.is_late = False
        # A prompt response needs no check, and so a quiet process needs no wake-up.
        if self._watch is not None and not self._pending and self._late is None and now - self._watched_at < LATE_S:
            self._watch.cancel()
            self._watch = None
            self._health.is_late = False

    def _continues_transfer(self, batch: OutcomeBatch) -> bool:
        """On a slow link, a ping or its pong may wait for long behind one large message, or behind many small ones."""
        request_bytes = sum(self._request_bytes.get(outcome.id, 0) for outcome in batch.outcomes)
        self._transferred_bytes += request_bytes + batch.ByteSize()
        is_fragmented = batch.acknowledges_fragment or batch.HasField("fragment")
        return is_fragmented or self._transferred_bytes >= _TRANSFER_BYTES_MIN


def unreachable(address: str, why: str, *, outcome_unknown: bool, timed_out: bool = False) -> Unreachable:
    error = Unreachable(f"{address} is unavailable: {why}")
    error.outcome_unknown = outcome_unknown
    error.timed_out = timed_out
    return error
