"""Sends Raft messages in batches, on one gRPC stream to each peer.

Raft tolerates lost, delayed and duplicated messages. Sending therefore never blocks, and a full queue drops messages.
"""

import asyncio
import contextlib
import math
from collections.abc import Collection, Iterator, Sequence
from typing import Protocol

import grpc

from utils.observe.logging import get_logger
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.messages import RaftMessage
from utils.raft.io.addresses import Addresses
from utils.raft.io.codec import message_to_proto
from utils.rpc.outbox import BATCH_BYTES_MAX, Outbox
from utils.rpc.transport import CONNECT_TIMEOUT_S, Credentials, backoff_s, open_channel, own_credentials

log = get_logger()

# The maximum number of queued messages per peer. The queue fills up only if the peer is unavailable; otherwise the
# core's flow control keeps it short.
MESSAGES_WAITING_MAX = 128
# Reconnect if a peer is silent for this long. Waiting for a write error would take much longer, because writes to a
# paused or partitioned peer keep succeeding.
_SILENCE_S_MAX = 1.5
# How long a message may wait for a new connection, while there is an idle one that probably works.
_REPLACE_S_MAX = 0.1
# An idle link gets an empty batch this often, so that a connection exists when an election needs it.
_KEEP_OPEN_INTERVAL_S = 2.0
# The maximum number of outgoing streams. It is larger than any cluster, because a node also responds to non-members.
LINKS_MAX = 64


class Transport(Protocol):
    """Delivers messages to peers, on a best-effort basis."""

    def start(self, addresses: Addresses) -> None: ...

    def send(self, messages: Sequence[RaftMessage]) -> None:
        """Never blocks. Drops messages to this node itself, and to nodes without a known address."""

    def heard(self, peer: str) -> None:
        """Records that a message from `peer` has arrived, which shows that the peer is responsive."""

    def keep(self, peers: Collection[str]) -> None:
        """Closes the connections to all nodes except `peers`. A later message to such a node reconnects."""

    async def close(self) -> None: ...


class GrpcTransport:
    """Keeps a connection to each member, and connects to any other node when it has a message for it."""

    def __init__(self, *, cluster_id: str, node_id: str, credentials: Credentials | None = None) -> None:
        self._cluster_id = cluster_id
        self._node_id = node_id
        self._credentials = credentials or own_credentials()
        self._addresses: Addresses | None = None
        self._links: dict[str, _PeerLink] = {}
        self._ending: set[asyncio.Task[None]] = set()
        self._timer: asyncio.TimerHandle | None = None

    def start(self, addresses: Addresses) -> None:
        self._addresses = addresses
        self._keep_open_later(addresses)

    def send(self, messages: Sequence[RaftMessage]) -> None:
        for message in messages:
            if link := self._links.get(message.recipient) or self._open(message.recipient):
                link.send(message)

    def keep(self, peers: Collection[str]) -> None:
        for peer in self._links.keys() - set(peers):
            task = asyncio.create_task(self._links.pop(peer).close())
            self._ending.add(task)
            task.add_done_callback(self._ending.discard)

    def heard(self, peer: str) -> None:
        if link := self._links.get(peer):
            link.heard()

    async def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        await asyncio.gather(*(link.close() for link in self._links.values()), *self._ending)

    def _keep_open_later(self, addresses: Addresses) -> None:
        self._timer = asyncio.get_running_loop().call_later(_KEEP_OPEN_INTERVAL_S, self._keep_open, addresses)

    def _keep_open(self, addresses: Addresses) -> None:
        for peer in addresses.configured:
            link = self._links.get(peer) or self._open(peer)
            if link is not None:
                link.keep_open()
        self._keep_open_later(addresses)

    def _open(self, peer: str) -> "_PeerLink | None":
        addresses = self._addresses
        if addresses is None or peer == self._node_id or addresses.of(peer) is None or len(self._links) >= LINKS_MAX:
            return None
        link = self._links[peer] = _PeerLink(peer, addresses, self._cluster_id, self._credentials)
        return link


class _Connection:
    """A stream on a channel of its own, because a partition may have left an older channel hanging."""

    def __init__(self, address: str, credentials: Credentials) -> None:
        self.credentials_version = credentials.version
        self._channel = open_channel(address, credentials)
        self.stream = raft_pb2_grpc.RaftServiceStub(self._channel).Deliver()

    async def close(self) -> None:
        self.stream.cancel()
        await self._channel.close()


class _PeerLink:
    """The queue of messages to one peer, and the task that writes them."""

    def __init__(self, peer: str, addresses: Addresses, cluster_id: str, credentials: Credentials) -> None:
        self._peer = peer
        self._addresses = addresses
        self._cluster_id = cluster_id
        self._credentials = credentials
        self._outbox: Outbox[RaftMessage | None] = Outbox()
        self._connection: _Connection | None = None
        # Each failed attempt moves on to the peer's next address.
        self._attempts = 0
        self._written_at = -math.inf
        self._unanswered_since: float | None = None
        # The number of stream failures since the peer last responded. A successful write does not reset the count,
        # because the peer may still reject what was written.
        self._failures = 0
        self._has_written = False
        self._streaming = asyncio.create_task(self._stream())

    def send(self, message: RaftMessage) -> None:
        if len(self._outbox) < MESSAGES_WAITING_MAX:
            self._outbox.put(message)

    def keep_open(self) -> None:
        """Sends an empty batch, unless heartbeats or other messages keep the link connected anyway."""
        idle_s = asyncio.get_running_loop().time() - self._written_at
        if idle_s >= _KEEP_OPEN_INTERVAL_S and not len(self._outbox):
            self._outbox.put(None)

    def heard(self) -> None:
        self._unanswered_since = None
        if self._failures > 0 and self._has_written:
            self._failures = 0
            log.info("this node can reach a peer again", peer=self._peer)

    async def close(self) -> None:
        self._streaming.cancel()
        await asyncio.wait((self._streaming,))

    async def _stream(self) -> None:
        task = asyncio.current_task()
        try:
            # A simultaneous gRPC error can mask a CancelledError, so the loop also checks for cancellation.
            while task is not None and not task.cancelling():
                messages = [message for message in await self._outbox.take() if message is not None]
                try:
                    await self._write(messages)
                except Exception as error:  # noqa: BLE001 gRPC raises many error types, and each needs a new stream
                    await self._failed(error)
        finally:
            await self._use(None)

    async def _write(self, messages: Sequence[RaftMessage]) -> None:
        now = asyncio.get_running_loop().time()
        connection = self._connection
        if connection is not None and connection.stream.done():
            # The messages go to the next stream. They may be a vote request to a peer that has restarted.
            await self._failed(ConnectionError(await connection.stream.details() or "the peer closed the stream"))
            connection = None
        if connection is None or connection.credentials_version is not self._credentials.version:
            connection = await self._connect(CONNECT_TIMEOUT_S)
        elif messages and now - self._written_at > _SILENCE_S_MAX:
            # A stream between two followers is idle until an election, and may have died silently meanwhile. A new
            # connection rules that out in milliseconds. But it needs DNS, so the old one stays if that fails.
            self._unanswered_since = None
            with contextlib.suppress(Exception):
                connection = await self._connect(_REPLACE_S_MAX)
        if messages:
            self._check_silence()
            self._written_at = asyncio.get_running_loop().time()
        for batch in self._batches(messages):
            async with asyncio.timeout(_SILENCE_S_MAX):
                await connection.stream.write(batch)
        self._has_written = True

    def _check_silence(self) -> None:
        now = asyncio.get_running_loop().time()
        if self._unanswered_since is None:
            self._unanswered_since = now
        elif now - self._unanswered_since > _SILENCE_S_MAX:
            raise TimeoutError(f"silent for {_SILENCE_S_MAX} s")

    async def _connect(self, timeout_s: float) -> _Connection:
        """Opens a connection, and replaces the current one only once the new one works."""
        connection = _Connection(self._address, self._credentials)
        try:
            async with asyncio.timeout(timeout_s):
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
        if previous is not None:
            await previous.close()

    async def _failed(self, error: Exception) -> None:
        self._failures += 1
        self._has_written = False
        if self._failures == 1:
            why = self._credentials.expiry_error() or _why(error)
            log.warning("this node cannot reach a peer", peer=self._peer, address=self._address, why=why)
        self._attempts += 1
        await self._use(None)
        await asyncio.sleep(backoff_s(self._failures))

    @property
    def _address(self) -> str:
        candidates = self._addresses.candidates(self._peer)
        return candidates[self._attempts % len(candidates)]

    def _batches(self, messages: Sequence[RaftMessage]) -> Iterator[raft_pb2.MessageBatch]:
        batch, size = self._empty_batch(), 0
        for message in messages:
            proto = message_to_proto(message)
            size += proto.ByteSize()
            if batch.messages and size > BATCH_BYTES_MAX:
                yield batch
                batch, size = self._empty_batch(), proto.ByteSize()
            batch.messages.append(proto)
        yield batch

    def _empty_batch(self) -> raft_pb2.MessageBatch:
        return raft_pb2.MessageBatch(cluster_id=self._cluster_id, sender_address=self._addresses.own)


def _why(error: Exception) -> str:
    if isinstance(error, grpc.aio.AioRpcError):
        return error.details() or error.code().name
    return str(error) or type(error).__name__
