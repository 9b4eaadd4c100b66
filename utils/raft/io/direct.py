"""Direct connections between the nodes of a cluster. A message costs far less there than on a gRPC stream.

Each node listens on a port that the kernel chooses, and names it in every batch on its gRPC streams. A peer connects to
it as soon as it can. It uses its gRPC stream until then, and whenever the connection is lost. So a node of another
version, or behind a firewall, gets the same messages.

A connection carries frames in one direction. Each has a length (4 bytes, little-endian) and a body in MessagePack. The
first body is a Hello, and all others are a RaftMessage. With certificates, both sides show theirs, as on gRPC channels.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Protocol

import msgspec

from utils.identity.certificate import Certificate, read_certificate
from utils.observe.logging import get_logger
from utils.raft.core.messages import RaftMessage
from utils.rpc.errors import PermissionDenied, ServiceError
from utils.rpc.gate import check_caller
from utils.rpc.transport import MESSAGE_BYTES_MAX, Credentials, listen

log = get_logger()

# Raise it when Hello or a message changes in any way. Nodes of different versions use gRPC streams.
VERSION = 1
# Who may connect is who may call this method.
_METHOD = "/bookstore.v1.raft.RaftService/Deliver"
_LENGTH_BYTES = 4
_PAUSE_AFTER_ERROR_S = 0.5

# These errors mean that a peer has said something that no node would say.
_REFUSED = (ValueError, msgspec.MsgspecError, ServiceError)

_encode = msgspec.msgpack.Encoder().encode
_decode_message = msgspec.msgpack.Decoder(RaftMessage).decode


class Hello(msgspec.Struct, frozen=True):
    cluster_id: str
    # Where the sender serves gRPC, and its own direct port.
    address: str
    direct_port: int


_decode_hello = msgspec.msgpack.Decoder(Hello).decode


class Receiver(Protocol):
    """See `RaftServicer`, whose streams carry the same messages."""

    def take(
        self, cluster_id: str, messages: list[RaftMessage], address: str, direct_port: int, peer: Certificate | None
    ) -> None: ...
    def ended(self, senders: set[str]) -> None: ...


class DirectListener:
    """Receives messages from peers."""

    def __init__(self, receiver: Receiver, credentials: Credentials) -> None:
        self._receiver = receiver
        self._credentials = credentials
        self._socket: socket.socket | None = None
        self._greetings: set[asyncio.Task[None]] = set()
        self._connections: set[_Incoming] = set()

    def start(self, host: str) -> int:
        """Returns the port."""
        self._socket = listen(host.strip("[]"), 0)
        self._socket.setblocking(False)
        self._listen(self._socket)
        port: int = self._socket.getsockname()[1]
        return port

    async def stop(self) -> None:
        if self._socket is not None:
            asyncio.get_running_loop().remove_reader(self._socket)
            self._socket.close()
        for greeting in self._greetings:
            greeting.cancel()
        await asyncio.gather(*self._greetings, return_exceptions=True)
        for connection in list(self._connections):
            connection.abort()

    def _listen(self, listener: socket.socket) -> None:
        if listener.fileno() != -1:
            asyncio.get_running_loop().add_reader(listener, self._accept, listener)

    def _accept(self, listener: socket.socket) -> None:
        try:
            accepted, _ = listener.accept()
        except (BlockingIOError, ConnectionAbortedError):
            # The peer has given up already.
            return
        except OSError as error:
            log.warning("this node cannot accept connections of its peers now", why=str(error))
            loop = asyncio.get_running_loop()
            loop.remove_reader(listener)
            loop.call_later(_PAUSE_AFTER_ERROR_S, self._listen, listener)
            return
        accepted.setblocking(False)
        # This side only reads, so it would never notice that the peer's machine is gone.
        # macOS refuses options for a connection that was reset already. The greeting then fails, and closes it.
        with contextlib.suppress(OSError):
            accepted.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        greeting = asyncio.create_task(self._greet(accepted))
        self._greetings.add(greeting)
        greeting.add_done_callback(self._greetings.discard)
        # A task that is cancelled before its first step does not reach the code that closes the socket.
        greeting.add_done_callback(lambda task: accepted.close() if task.cancelled() else None)

    async def _greet(self, accepted: socket.socket) -> None:
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: _Incoming(self._receiver, self._credentials, self._connections),
                accepted,
                ssl=self._credentials.context(server_side=True),
            )
        except OSError:
            # The peer has given up or has no good certificate, or this node's certificate is just being replaced. The
            # peer uses its gRPC stream until it comes again.
            accepted.close()


class _Incoming(asyncio.Protocol):
    def __init__(self, receiver: Receiver, credentials: Credentials, connections: "set[_Incoming]") -> None:
        self._receiver = receiver
        self._identity = credentials.identity
        self._connections = connections
        self._senders: set[str] = set()
        self._buffer = bytearray()
        self._hello: Hello | None = None
        self._peer: Certificate | None = None

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self._connections.add(self)
        try:
            self._check_peer()
        except _REFUSED as error:
            self._refuse(error)

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        try:
            self._take_frames()
        except _REFUSED as error:
            self._refuse(error)

    def connection_lost(self, error: Exception | None) -> None:
        self._connections.discard(self)
        self._receiver.ended(self._senders)

    def abort(self) -> None:
        self._transport.abort()

    def _refuse(self, why: Exception) -> None:
        """Ends the connection of a peer that has said something that no node would say."""
        log.warning("this node refused a connection", why=str(why), peer=self._transport.get_extra_info("peername"))
        self._transport.abort()

    def _check_peer(self) -> None:
        tls = self._transport.get_extra_info("ssl_object")
        if tls is not None:
            self._peer = read_certificate(ssl.DER_cert_to_PEM_cert(tls.getpeercert(binary_form=True)).encode())
        check_caller(self._identity, self._peer, _METHOD)

    def _take_frames(self) -> None:
        while len(self._buffer) >= _LENGTH_BYTES:
            length = int.from_bytes(self._buffer[:_LENGTH_BYTES], "little")
            if length > MESSAGE_BYTES_MAX:
                raise ValueError(f"a message of {length} bytes; it has at most {MESSAGE_BYTES_MAX}")
            end = _LENGTH_BYTES + length
            if len(self._buffer) < end:
                return
            body = bytes(self._buffer[_LENGTH_BYTES:end])
            del self._buffer[:end]
            if self._hello is None:
                self._hello = _decode_hello(body)
                continue
            if self._peer is not None and (trouble := self._peer.trouble(datetime.now(UTC))):
                raise PermissionDenied(trouble)
            message = _decode_message(body)
            hello = self._hello
            self._receiver.take(hello.cluster_id, [message], hello.address, hello.direct_port, self._peer)
            self._senders.add(message.sender)


class DirectConnection(asyncio.Protocol):
    """Sends messages to one peer."""

    def __init__(self, hello: Hello) -> None:
        self._hello = hello
        self.lost = asyncio.Event()

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        transport.write(_frame(self._hello))

    def connection_lost(self, error: Exception | None) -> None:
        self.lost.set()

    def send(self, messages: Sequence[RaftMessage]) -> bool:
        """Returns False if the connection is lost. Drops the messages if the peer takes none."""
        if self._transport.is_closing():
            return False
        if self._transport.get_write_buffer_size() < MESSAGE_BYTES_MAX:
            self._transport.write(b"".join(map(_frame, messages)))
        return True

    def abort(self) -> None:
        self._transport.abort()


def _frame(body: Hello | RaftMessage) -> bytes:
    encoded = _encode(body)
    return len(encoded).to_bytes(_LENGTH_BYTES, "little") + encoded


async def connect(hello: Hello, address: str, direct_port: int, credentials: Credentials) -> DirectConnection:
    """`address` is where the peer serves gRPC. Raises OSError."""
    host = address.rpartition(":")[0].strip("[]")
    _, connection = await asyncio.get_running_loop().create_connection(
        lambda: DirectConnection(hello), host, direct_port, ssl=credentials.context(server_side=False)
    )
    return connection
