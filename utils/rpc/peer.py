"""A process's one connection to a peer, which all its channels to that address share.

| the peer | calls in flight | later calls |
|---|---|---|
| is slow, but answers pings | wait until their timeout | use the same stream |
| has a slow link | wait while fragments arrive, and then until their timeout | use the same stream |
| closes or refuses the connection | raise Unreachable | reconnect |
| stays unreachable while nobody calls it | none | dial again, because an idle connection stops dialling |
| takes over CONNECT_WAIT_S to connect | raise Unreachable | raise it immediately, while the handshake continues |
| responds to no ping for SILENCE_S_MAX | raise Unreachable | use a new connection |
| has a new address, or this process has a new certificate | finish on the old connection | use a new connection |
| is switching to TLS (`DeferredTls`) | finish on the old connection | wait until it has switched |

These limits grow while the peer or this process is late (utils/runtime/delays.py). A call's own timeout does not.
"""

import asyncio
import itertools
import weakref
from collections.abc import Hashable
from typing import NamedTuple

import grpc

from utils.observe.counters import count
from utils.rpc.errors import Unavailable, Unreachable
from utils.rpc.health import Health
from utils.rpc.names import Name
from utils.rpc.stream import CLOSED, Calls, Stream, unreachable
from utils.rpc.transport import CONNECT_TIMEOUT_S, Credentials, open_channel
from utils.runtime import delays
from utils.runtime.retries import QUICK, keep_running, repeat
from utils.runtime.tasks import Tasks

# gRPC backs off for up to 2 minutes while a name does not resolve, and no option limits that. So a connection that
# keeps failing starts afresh at this interval. A shorter one would interrupt handshakes.
REOPEN_S = CONNECT_TIMEOUT_S
# A failover uses connections that were idle. Without pings, it would wait for the silence of each dead one in turn.
IDLE_PING_INTERVAL_S = 5.0


class _Key(NamedTuple):
    process: Hashable
    credentials: Credentials
    address: str


class _Connection(NamedTuple):
    channel: grpc.aio.Channel
    target: str
    credentials_version: object
    opened_at: float


_peers: "weakref.WeakValueDictionary[_Key, Peer]" = weakref.WeakValueDictionary()


class Peer:
    """Connects on first use, reconnects, and closes when its last user has released it."""

    def __init__(self, key: _Key) -> None:
        self.address = key.address
        self.health = Health(delays.Delay(f"{key.address} responds late"))
        self.tasks = Tasks()
        self._key = key
        self._loop = asyncio.get_running_loop()
        self._own_delay = delays.process_delay()
        self._name = Name(key.address, self.tasks, on_lookup=self._follow_name)
        self._users = 0
        self._is_watched = False
        self._connection: _Connection | None = None
        self._stream: Stream | None = None
        self._retired: dict[grpc.aio.Channel, Stream | None] = {}

    @property
    def growth_s(self) -> float:
        """How much longer than usual a try should wait for this peer before it turns to another."""
        return max(self.health.delay.growth_s, self._own_delay.growth_s)

    def acquire(self) -> None:
        self._users += 1
        # A new user may know that the peer has restarted, so it does not inherit gRPC's backoff.
        if self._state() is grpc.ChannelConnectivity.TRANSIENT_FAILURE:
            self.reconnect()

    async def release(self) -> None:
        self._users -= 1
        if self._users:
            return
        del _peers[self._key]
        self.reconnect()
        await self.tasks.close()
        for channel in list(self._retired):
            await self._close(channel)

    def other(self, address: str) -> "Peer | None":
        """Returns the same process's peer at another address, if a channel to it is open."""
        return _peers.get(self._key._replace(address=address))

    async def call(self, method: str, request: bytes, timeout_s: float, calls: Calls) -> bytes:
        """Sends the request at most once. Raises what the peer raised, Unavailable, or DeadlineExceeded."""
        count("rpc.client.calls")
        # The other half is for the call itself, or for another node if this one is really down.
        waits_until = self._loop.time() + timeout_s / 2
        for failures in itertools.count(1):
            try:
                return await self._call_once(method, request, timeout_s, calls)
            except Unreachable as error:
                delay_s = QUICK.delay_s(failures)
                remaining_s = min(self._key.credentials.switch_remaining_s, waits_until - self._loop.time())
                if error.outcome_unknown or not self._users or remaining_s < delay_s:
                    raise
            await asyncio.sleep(delay_s)
            timeout_s -= delay_s
        raise AssertionError("the count never ends")

    async def _call_once(self, method: str, request: bytes, timeout_s: float, calls: Calls) -> bytes:
        if not self._users:
            raise unreachable(self.address, CLOSED, outcome_unknown=False)
        if expired := self._key.credentials.expiry_error():
            error = Unavailable(f"{method} was not called: {expired}")
            error.outcome_unknown = False
            raise error
        if self._is_handshake_overdue():
            raise unreachable(self.address, "still connecting", outcome_unknown=False, timed_out=True)
        return await self._live_stream().call(method, request, timeout_s, calls)

    def ping(self) -> None:
        """Checks in the background whether the peer responds. The result appears in `health`."""
        if not self._is_handshake_overdue():
            self._live_stream().ping()

    def watch(self) -> None:
        """Keeps `health` current from now on, also while there are no calls."""
        if not self._is_watched:
            self._is_watched = True
            self.tasks.start(keep_running(repeat, f"watch {self.address}", self._ping_when_idle, every_s=0))

    def connection(self) -> grpc.aio.Channel:
        credentials = self._key.credentials
        if self._connection is not None and self._connection.credentials_version is not credentials.version:
            self.reconnect()
        if self._connection is None:
            target = self._name.target
            version = credentials.version
            channel = open_channel(target, credentials, growth_s=self._own_delay.growth_s)
            self._connection = _Connection(channel, target, version, self._loop.time())
        return self._connection.channel

    def reconnect(self) -> None:
        """Has new calls use a new connection, and lets the calls in flight finish on the old one."""
        if self._connection is not None:
            self._retired[self._connection.channel] = self._stream
            self.tasks.start(self._close_when_drained(self._connection.channel))
        self._connection = self._stream = None

    def _live_stream(self) -> Stream:
        if self._is_stuck():
            self.reconnect()
        connection = self.connection()
        if self._stream is None or self._stream.closed:
            self._name.refresh()
            self._stream = Stream(self.address, connection, self.health, self.tasks)
        return self._stream

    def _is_stuck(self) -> bool:
        """Whether the last stream has failed in a way that a new stream on the same connection would not fix."""
        if self._connection is None or self._stream is None or not self._stream.closed:
            return False
        is_old = self._loop.time() - self._connection.opened_at > REOPEN_S + self._own_delay.growth_s
        return is_old or self._stream.fell_silent or self._connection.target != self._name.target

    def _is_handshake_overdue(self) -> bool:
        if self._stream is None or not self._stream.closed or self._stream.has_connected or self._is_stuck():
            return False
        return self._state() is grpc.ChannelConnectivity.CONNECTING

    def _state(self) -> grpc.ChannelConnectivity | None:
        return self._connection.channel.get_state() if self._connection is not None else None

    def _follow_name(self) -> None:
        if self._connection is not None and self._name.has_left(self._connection.target):
            if self._stream is not None and not self._stream.has_connected:
                self._stream.close("its address has changed")
            self.reconnect()

    async def _ping_when_idle(self) -> None:
        await asyncio.sleep(IDLE_PING_INTERVAL_S)
        if self._loop.time() - self.health.responded_at > IDLE_PING_INTERVAL_S / 2:
            self.ping()

    async def _close_when_drained(self, channel: grpc.aio.Channel) -> None:
        stream = self._retired[channel]
        if stream is not None and stream.in_flight:
            await asyncio.wait(stream.in_flight)
        await self._close(channel)

    async def _close(self, channel: grpc.aio.Channel) -> None:
        if stream := self._retired.pop(channel):
            stream.close()
        await channel.close()


def acquire_peer(address: str, credentials: Credentials) -> Peer:
    """Returns this process's peer at `address`. The caller must `release` it."""
    key = _Key(delays.this_process(), credentials, address)
    peer = _peers[key] = _peers.get(key) or Peer(key)
    peer.acquire()
    return peer
