"""Sends Raft messages in batches, on one gRPC stream to each peer.

Raft tolerates lost, delayed and duplicated messages. Sending therefore never blocks, and a full queue drops messages.
A large message travels in fragments (heartbeats.py), and a write may take any time while the peer keeps responding.

A stream may swallow its messages while every write succeeds. The peer's own requests arrive on another stream, so only
its responses prove that ours works. A follower sends no requests, and so gets no such proof. But a leader that misses
its responses reconnects, and the follower then does the same.

An election must not wait for a handshake. On a slow link, that takes as long as an election timeout, so a second
candidate would start meanwhile and split the vote. Followers therefore keep idle connections to each other.

| the idle connection | an election's messages |
|---|---|
| works | use it immediately, and are repeated on a new connection |
| has died silently | arrive on the new connection |
| works, but no new one can be opened | keep using it |
| was closed | wait for a new one, unless it has been reopened by then |

After a certificate is renewed, messages also use the old connection until the new one is open, and are then repeated.
Heartbeats that waited for the handshake would cause an election on a busy machine.
"""

import asyncio
import contextlib
import math
from collections.abc import Collection, Iterator, Sequence
from typing import Protocol

import grpc

from utils.observe import metrics, startup
from utils.observe.logging import get_logger
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.messages import NEEDS_RESPONSE, AppendEntriesRequest, InstallSnapshotRequest, RaftMessage, Response
from utils.raft.io.addresses import AddressBook
from utils.raft.io.codec import add_message, approximate_bytes, message_to_proto
from utils.raft.io.heartbeats import FRAGMENT_BYTES, WHOLE_BYTES_MAX, heartbeat_of
from utils.raft.io.role_log import ELECTION_STEP
from utils.rpc.fragments import fragments_of, needs_fragments
from utils.rpc.names import Name
from utils.rpc.outbox import Outbox
from utils.rpc.transport import CONNECT_TIMEOUT_S, Credentials, open_channel, own_credentials
from utils.runtime.delays import Delay, process_delay
from utils.runtime.retries import QUICK, keep_running
from utils.runtime.tasks import Tasks, background

log = get_logger()

# While this many messages wait for a peer, new ones are dropped, unless they carry entries or a chunk. The core's flow
# control bounds those, and on a slow link, dropping one would make it repeat all the later ones.
MESSAGES_WAITING_MAX = 128
# Reconnect if a peer is silent for this long. Waiting for a write error would take much longer, because writes to a
# paused or partitioned peer keep succeeding. The limit grows with the delay (utils/runtime/delays.py).
_SILENCE_S_MAX = 1.5
# How long a new connection waits for DNS before it uses the peer's last known address.
_LOOKUP_S_MAX = 0.1
# Missing connections to members are opened at this interval. An open one carries no messages while it is idle.
_KEEP_OPEN_INTERVAL_S = 2.0
# The maximum number of outgoing streams. It is larger than any cluster, because a node also responds to non-members.
LINKS_MAX = 64


class Transport(Protocol):
    """Delivers messages to peers, on a best-effort basis."""

    def start(self, addresses: AddressBook) -> None: ...

    def send(self, messages: Sequence[RaftMessage]) -> None:
        """Never blocks. Drops messages to this node itself, and to nodes without a known address."""

    def heard(self, message: RaftMessage) -> None:
        """Records that a message has arrived. A response shows that the stream to its sender works."""

    def stream_ended(self, peer: str) -> None:
        """Records that a stream from `peer` has ended, perhaps because this node's responses do not reach it."""

    def keep(self, peers: Collection[str]) -> None:
        """Closes the connections to all nodes except `peers`. A later message to such a node reconnects."""

    async def close(self) -> None: ...


class GrpcTransport:
    """Keeps a connection to each member, and connects to any other node when it has a message for it."""

    def __init__(self, *, cluster_id: str, node_id: str, credentials: Credentials | None = None) -> None:
        self._cluster_id = cluster_id
        self._node_id = node_id
        self._credentials = credentials or own_credentials()
        self._addresses: AddressBook | None = None
        self._links: dict[str, _PeerLink] = {}
        self._ending = Tasks()
        self._kept_open_at = -math.inf

    def start(self, addresses: AddressBook) -> None:
        self._addresses = addresses
        self.keep(addresses.configured)

    def send(self, messages: Sequence[RaftMessage]) -> None:
        for message in messages:
            if link := self._links.get(message.recipient) or self._open(message.recipient):
                link.send(message)

    def keep(self, peers: Collection[str]) -> None:
        for peer in self._links.keys() - set(peers):
            self._ending.start(self._links.pop(peer).close())
        for peer in peers:
            if peer not in self._links:
                self._open(peer)

    def heard(self, message: RaftMessage) -> None:
        if link := self._links.get(message.sender):
            link.heard(message)
        self._keep_open()

    def stream_ended(self, peer: str) -> None:
        if link := self._links.get(peer):
            link.peer_has_reconnected()

    async def close(self) -> None:
        await asyncio.gather(*(link.close() for link in self._links.values()), self._ending.wait())

    def _keep_open(self) -> None:
        """Heartbeats drive this check, because a timer would wake an idle node."""
        now = asyncio.get_running_loop().time()
        if self._addresses is None or now - self._kept_open_at < _KEEP_OPEN_INTERVAL_S:
            return
        self._kept_open_at = now
        for peer, link in self._links.items():
            if peer in self._addresses.configured:
                link.keep_open()

    def _open(self, peer: str) -> "_PeerLink | None":
        addresses = self._addresses
        if addresses is None or peer == self._node_id or addresses.of(peer) is None or len(self._links) >= LINKS_MAX:
            return None
        link = _PeerLink(peer, addresses, self._cluster_id, self._credentials)
        self._links[peer] = link
        return link


class _Connection:
    """A stream on a channel of its own, because a partition may have left an older channel hanging."""

    def __init__(self, address: str, credentials: Credentials) -> None:
        self.credentials_version = credentials.version
        self._channel = open_channel(address, credentials, growth_s=process_delay().growth_s)
        self.opened_at = asyncio.get_running_loop().time()
        self.stream = raft_pb2_grpc.RaftServiceStub(self._channel).Deliver()

    async def close(self) -> None:
        self.stream.cancel()
        await self._channel.close()


class _PeerLink:
    """The queue of messages to one peer, and the task that writes them."""

    def __init__(self, peer: str, addresses: AddressBook, cluster_id: str, credentials: Credentials) -> None:
        self._peer = peer
        self._addresses = addresses
        self._cluster_id = cluster_id
        self._credentials = credentials
        # None asks for a connection without sending a message.
        self._outbox: Outbox[RaftMessage | None] = Outbox()
        self._connection: _Connection | None = None
        # Each failed attempt moves on to the peer's next address.
        self._attempts = 0
        self._written_at = -math.inf
        # When the latest request was written, and the first one since the peer's latest response.
        self._requested_at = -math.inf
        self._unanswered_since: float | None = None
        self._responded_at = -math.inf
        self._may_swallow = False
        self._write_timeout: asyncio.Timeout | None = None
        self._delay = Delay(f"{peer} responds late")
        self._own_delay = process_delay()
        # The number of stream failures since the peer last responded. A successful write does not reset the count,
        # because the peer may still reject what was written.
        self._failures = 0
        self._has_written = False
        self._has_warned = False
        self._step = f"reach {peer}"
        self._tasks = Tasks()
        self._names: dict[str, Name] = {}
        self._name()
        self._tasks.start(keep_running(self._stream))

    def send(self, message: RaftMessage) -> None:
        if len(self._outbox) < MESSAGES_WAITING_MAX or _is_flow_controlled(message):
            self._outbox.put(message)

    def keep_open(self) -> None:
        if not self._is_connected() and not len(self._outbox):
            self._outbox.put(None)

    def heard(self, message: RaftMessage) -> None:
        if isinstance(message.body, Response):
            self._responded()
        elif self._unanswered_since is not None and self._is_requesting():
            return
        if not self._has_written:
            return
        self._failures = 0
        startup.succeeded(self._step)
        if self._has_warned:
            self._has_warned = False
            log.info("this node can reach a peer again", peer=self._peer)

    def peer_has_reconnected(self) -> None:
        """Has the next write replace the connection, unless that is new or a recent response shows that it works."""
        now = asyncio.get_running_loop().time()
        if self._connection is not None and now - self._responded_at > self._silence_s_max:
            self._may_swallow = now - self._connection.opened_at > _SILENCE_S_MAX

    async def close(self) -> None:
        await self._tasks.close()

    def _responded(self) -> None:
        now = self._responded_at = asyncio.get_running_loop().time()
        if self._unanswered_since is not None:
            self._delay.add(now - self._unanswered_since)
            self._unanswered_since = None
        if self._write_timeout is not None and not self._write_timeout.expired():
            self._write_timeout.reschedule(now + self._silence_s_max)

    def _is_requesting(self) -> bool:
        return asyncio.get_running_loop().time() - self._requested_at <= self._silence_s_max

    async def _stream(self) -> None:
        task = asyncio.current_task()
        try:
            # A simultaneous gRPC error can mask a CancelledError, so the loop also checks for cancellation.
            while task is not None and not task.cancelling():
                messages = await self._take()
                if not messages:
                    await self._connect_in_advance()
                    continue
                try:
                    await self._write(messages)
                except Exception as error:  # noqa: BLE001 gRPC raises many error types, and each needs a new stream
                    await self._failed(error)
        finally:
            await self._use(None)

    async def _take(self) -> list[RaftMessage]:
        return [message for message in await self._outbox.take() if message is not None]

    def _is_connected(self) -> bool:
        if self._connection is None or self._connection.stream.done():
            return False
        return self._connection.credentials_version is self._credentials.version

    async def _connect_in_advance(self) -> None:
        """A failure is not reported, because no message is lost. The leader reports a member that is down."""
        if not self._is_connected():
            with contextlib.suppress(Exception):
                await self._connect()

    async def _write(self, messages: Sequence[RaftMessage]) -> None:
        now = asyncio.get_running_loop().time()
        # A candidate's requests can be too far apart for `_check_silence`.
        if self._unanswered_since is not None and not self._is_requesting() and _needs_response(messages):
            self._may_swallow = True
        connection = self._connection
        if connection is not None and connection.stream.done():
            # The messages go to the next stream. They may be a vote request to a peer that has restarted.
            await self._failed(ConnectionError(await connection.stream.details() or "the peer closed the stream"))
            connection = None
        if connection is None:
            connection = await self._connect()
        elif not self._is_connected() or self._may_swallow or now - self._written_at > self._silence_s_max:
            connection, messages = await self._replace(connection, messages)
        if _needs_response(messages):
            self._check_silence()
        await self._write_to(connection, messages)
        self._written_at = asyncio.get_running_loop().time()

    async def _replace(
        self, old: _Connection, messages: Sequence[RaftMessage]
    ) -> tuple[_Connection, list[RaftMessage]]:
        """Sends on `old` while a new connection opens. Returns the connection to use, and the messages to repeat."""
        sent = list(messages)

        async def send_meanwhile() -> None:
            with contextlib.suppress(Exception):
                await self._write_to(old, messages)
                while len(sent) < MESSAGES_WAITING_MAX:
                    later = await self._take()
                    sent.extend(later)
                    await self._write_to(old, later)

        connection = old
        self._unanswered_since = None
        self._may_swallow = False
        async with background(send_meanwhile()):
            try:
                connection = await self._connect()
            except Exception:
                # The old connection stays if its certificate is current. If it has died, the peer's silence reports it.
                if not self._is_connected():
                    raise
        if connection.stream.done():
            raise ConnectionError("the connection was lost")
        return connection, sent

    async def _write_to(self, connection: _Connection, messages: Sequence[RaftMessage]) -> None:
        for batch in self._batches(messages):
            try:
                async with asyncio.timeout(self._silence_s_max) as self._write_timeout:
                    await connection.stream.write(batch)
            finally:
                self._write_timeout = None
        self._has_written = True

    def _check_silence(self) -> None:
        now = asyncio.get_running_loop().time()
        # A peer may ignore a single request, such as one for a vote while it has a leader.
        if self._unanswered_since is None or not self._is_requesting():
            self._unanswered_since = now
        self._requested_at = now
        if now - self._unanswered_since > self._silence_s_max:
            raise TimeoutError(f"silent for {self._silence_s_max:.1f} s")

    @property
    def _silence_s_max(self) -> float:
        return _SILENCE_S_MAX + max(self._delay.growth_s, self._own_delay.growth_s)

    async def _connect(self) -> _Connection:
        """Opens a connection, and replaces the current one only once the new one works."""
        name = self._name()
        await name.refreshed(_LOOKUP_S_MAX)
        connection = _Connection(name.target, self._credentials)
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S + self._own_delay.growth_s):
                await connection.stream.write(self._empty_batch())
        except BaseException:
            await connection.close()
            raise
        await self._use(connection)
        return connection

    async def _use(self, connection: _Connection | None) -> None:
        previous = self._connection
        self._connection = connection
        self._unanswered_since = None
        self._may_swallow = False
        if previous is not None:
            await previous.close()

    async def _failed(self, error: Exception) -> None:
        self._failures += 1
        self._has_written = False
        if not self._has_warned:
            self._report(error)
        self._attempts += 1
        await self._use(None)
        metrics.record("bookstore.retries")
        await asyncio.sleep(QUICK.delay_s(self._failures))

    def _report(self, error: Exception) -> None:
        expiry = self._credentials.expiry_error()
        why = expiry or _why(error)
        is_bug = not isinstance(error, grpc.RpcError | grpc.aio.BaseError | asyncio.InvalidStateError | OSError)
        # Until the first election, a peer that has already responded may fall silent again.
        if expiry or is_bug or not any(startup.is_waiting(step, why) for step in (self._step, ELECTION_STEP)):
            self._has_warned = True
            log.warning("this node cannot reach a peer", peer=self._peer, address=self._address, why=why)

    def _name(self) -> Name:
        if self._address not in self._names:
            self._names[self._address] = Name(self._address, self._tasks)
        return self._names[self._address]

    @property
    def _address(self) -> str:
        candidates = self._addresses.candidates(self._peer)
        return candidates[self._attempts % len(candidates)]

    def _batches(self, messages: Sequence[RaftMessage]) -> Iterator[raft_pb2.MessageBatch]:
        batch, size = self._empty_batch(), 0
        for message in messages:
            message_bytes = approximate_bytes(message)
            if size and size + message_bytes > WHOLE_BYTES_MAX:
                yield batch
                batch, size = self._empty_batch(), 0
            if needs_fragments(message_bytes, WHOLE_BYTES_MAX):
                yield from self._fragments(message)
            else:
                add_message(batch, message)
                size += message_bytes
        if size:
            yield batch

    def _fragments(self, large: RaftMessage) -> Iterator[raft_pb2.MessageBatch]:
        heartbeat = heartbeat_of(large)
        for fragment in fragments_of(message_to_proto(large).SerializeToString(), FRAGMENT_BYTES):
            batch = self._empty_batch()
            batch.fragment.CopyFrom(fragment)
            if heartbeat is not None and not fragment.is_last:
                add_message(batch, heartbeat)
            yield batch

    def _empty_batch(self) -> raft_pb2.MessageBatch:
        return raft_pb2.MessageBatch(cluster_id=self._cluster_id, sender_address=self._addresses.own)


def _needs_response(messages: Sequence[RaftMessage]) -> bool:
    return any(isinstance(message.body, NEEDS_RESPONSE) for message in messages)


def _is_flow_controlled(message: RaftMessage) -> bool:
    body = message.body
    return isinstance(body, InstallSnapshotRequest) or (isinstance(body, AppendEntriesRequest) and bool(body.entries))


def _why(error: Exception) -> str:
    if isinstance(error, grpc.aio.AioRpcError):
        return error.details() or error.code().name
    return str(error) or type(error).__name__
