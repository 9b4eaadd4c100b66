"""Sends Raft messages in batches, on one gRPC stream to each peer.

Raft tolerates lost, delayed and duplicated messages. Sending therefore never blocks, and a full queue drops messages.
"""

import asyncio
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Protocol

import grpc

from utils.observe.logging import get_logger
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.messages import RaftMessage
from utils.raft.io.addresses import Addresses
from utils.raft.io.codec import message_to_proto
from utils.rpc.outbox import BATCH_BYTES_MAX, Outbox
from utils.rpc.transport import Credentials, backoff_s, open_channel, own_credentials

log = get_logger()

# The maximum number of queued messages per peer. The queue fills up only if the peer is unavailable; otherwise the
# core's flow control keeps it short.
MESSAGES_WAITING_MAX = 128
# Reconnect if a peer is silent for this long. Waiting for a write error would take much longer, because writes to a
# paused or partitioned peer keep succeeding.
_SILENCE_S_MAX = 1.5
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
    """Connects to each peer when the first message is sent to it."""

    def __init__(self, *, cluster_id: str, node_id: str, credentials: Credentials | None = None) -> None:
        self._cluster_id = cluster_id
        self._node_id = node_id
        self._credentials = credentials or own_credentials()
        self._addresses: Addresses | None = None
        self._links: dict[str, _PeerLink] = {}
        self._ending: set[asyncio.Task[None]] = set()

    def start(self, addresses: Addresses) -> None:
        self._addresses = addresses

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
        await asyncio.gather(*(link.close() for link in self._links.values()), *self._ending)

    def _open(self, peer: str) -> "_PeerLink | None":
        addresses = self._addresses
        if addresses is None or peer == self._node_id or addresses.of(peer) is None or len(self._links) >= LINKS_MAX:
            return None
        link = self._links[peer] = _PeerLink(peer, addresses, self._cluster_id, self._credentials)
        return link


class _PeerLink:
    def __init__(self, peer: str, addresses: Addresses, cluster_id: str, credentials: Credentials) -> None:
        self._peer = peer
        self._addresses = addresses
        self._cluster_id = cluster_id
        self._credentials = credentials
        self._outbox: Outbox[RaftMessage] = Outbox()
        self._unanswered_since: float | None = None
        # The number of stream failures since the peer last responded. A successful write does not reset the count,
        # because the peer may still reject what was written.
        self._failures = 0
        self._has_written = False
        self._streaming = asyncio.create_task(self._stream())

    def send(self, message: RaftMessage) -> None:
        if len(self._outbox) < MESSAGES_WAITING_MAX:
            self._outbox.put(message)

    def heard(self) -> None:
        self._unanswered_since = None
        if self._failures > 0 and self._has_written:
            self._failures = 0
            log.info("this node can reach a peer again", peer=self._peer)

    async def close(self) -> None:
        self._streaming.cancel()
        await asyncio.wait((self._streaming,))

    async def _stream(self) -> None:
        task, loop = asyncio.current_task(), asyncio.get_running_loop()
        attempts = 0
        # A simultaneous gRPC error can mask a CancelledError, so the loop also checks for cancellation.
        while task is not None and not task.cancelling():
            await self._outbox.filled()
            candidates = self._addresses.candidates(self._peer)
            address = candidates[attempts % len(candidates)]
            # A partition may have left the old connection hanging, so each attempt opens a new one.
            version = self._credentials.version
            channel = open_channel(address, self._credentials)
            stream = raft_pb2_grpc.RaftServiceStub(channel).Deliver()
            self._unanswered_since = None
            try:
                while version is self._credentials.version:
                    if stream.done():
                        # Do not write to a closed stream: that would lose the queued messages, such as a vote request
                        # to a restarted peer.
                        raise ConnectionError(await stream.details() or "the peer closed the stream")
                    await self._write(stream, await self._outbox.take())
                    self._has_written, written_at = True, loop.time()
                    await self._outbox.filled()
                    # A stream between two followers is idle until an election, and may have died silently meanwhile.
                    # Finding that out would take seconds, whereas a new connection takes milliseconds.
                    if loop.time() - written_at > _SILENCE_S_MAX:
                        break
            except Exception as error:  # noqa: BLE001 gRPC raises many error types, and each needs a new stream
                attempts, self._failures, self._has_written = attempts + 1, self._failures + 1, False
                if self._failures == 1:
                    why = self._credentials.expiry_error() or _why(error)
                    log.warning("this node cannot reach a peer", peer=self._peer, address=address, why=why)
            finally:
                stream.cancel()
                await channel.close()
            if not self._has_written:
                await asyncio.sleep(backoff_s(self._failures))

    async def _write(self, stream: Any, messages: Sequence[RaftMessage]) -> None:
        now = asyncio.get_running_loop().time()
        if self._unanswered_since is None:
            self._unanswered_since = now
        elif now - self._unanswered_since > _SILENCE_S_MAX:
            raise TimeoutError(f"silent for {_SILENCE_S_MAX} s")
        for batch in self._batches(messages):
            async with asyncio.timeout(_SILENCE_S_MAX):
                await stream.write(batch)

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
