"""Streams between nodes: who is let in, and what becomes of a peer that is away or silent."""

import asyncio
import contextlib
import hashlib
import socket
from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest
import structlog

from tests.support.waiting import eventually_async
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    EntryKind,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogEntry,
    PreVoteRequest,
    PreVoteResponse,
    RaftMessage,
    RequestVoteRequest,
    RequestVoteResponse,
    TimeoutNowRequest,
)
from utils.raft.core.ready import RaftRole
from utils.raft.io import transport as module
from utils.raft.io.addresses import Addresses
from utils.raft.io.codec import message_to_proto
from utils.raft.io.direct import VERSION, DirectListener, Hello, _frame
from utils.raft.io.servicer import RaftServicer
from utils.raft.io.status import RaftStatus
from utils.raft.io.transport import GrpcTransport
from utils.rpc.server import RpcServer
from utils.rpc.transport import CLEAR_TEXT, Credentials

_WAIT_S_MAX = 20.0


class Inbox:
    """Stands for node_2."""

    def __init__(self) -> None:
        self.messages: asyncio.Queue[RaftMessage] = asyncio.Queue()
        self.ended: asyncio.Queue[str] = asyncio.Queue()
        self.heard_from: set[str] = set()
        self.status = RaftStatus("node_2", RaftRole.FOLLOWER, 3, "node_1", "host:1", 4, 5, 6, ready=False)

    def receive(self, messages: list[RaftMessage], address: str = "", direct_port: int = 0) -> None:
        self.heard_from.add(address)
        for message in messages:
            self.messages.put_nowait(message)

    def is_stranger(self, sender: str) -> bool:
        return sender == "node_8"

    def stream_ended(self, peer: str) -> None:
        self.ended.put_nowait(peer)

    async def next(self) -> RaftMessage:
        async with asyncio.timeout(_WAIT_S_MAX):
            return await self.messages.get()


@contextlib.asynccontextmanager
async def _served(servicer: raft_pb2_grpc.RaftServiceServicer, port: int = 0) -> AsyncIterator[int]:
    server = RpcServer(f"127.0.0.1:{port}", node_id="node_2")
    raft_pb2_grpc.add_RaftServiceServicer_to_server(servicer, server)
    await server.start()
    try:
        yield server.port
    finally:
        await server.stop(grace_s=0)


def _servicer(inbox: Inbox) -> RaftServicer:
    return RaftServicer(inbox, cluster_id="c", node_id="node_2")


@contextlib.asynccontextmanager
async def _transport(port: int, credentials: Credentials | None = None) -> AsyncIterator[GrpcTransport]:
    peers = {"node_1": "127.0.0.1:1", "node_2": f"127.0.0.1:{port}"}
    transport = GrpcTransport(cluster_id="c", node_id="node_1", credentials=credentials)
    transport.start(Addresses("node_1", peers))
    try:
        yield transport
    finally:
        await transport.close()


def _message(term: int, *, sender: str = "node_1", recipient: str = "node_2") -> RaftMessage:
    return RaftMessage(sender, recipient, PreVoteRequest(term, 0, 0))


async def _deliver(message: RaftMessage, transport: GrpcTransport, inbox: Inbox) -> None:
    """Resends the message until it arrives, as Raft does, because a transport drops messages when it reconnects."""

    def has_arrived() -> bool:
        while not inbox.messages.empty():
            if inbox.messages.get_nowait() == message:
                return True
        transport.send([message])
        return False

    await eventually_async(has_arrived, "the message arrives")


async def test_messages_arrive_in_order() -> None:
    inbox = Inbox()
    async with _served(_servicer(inbox)) as port, _transport(port) as transport:
        sent = [_message(term) for term in range(1, 101)]
        transport.send(sent)
        # To itself and to strangers: nobody is there to take them.
        transport.send([_message(1, recipient="node_1"), _message(1, recipient="node_9")])
        assert [await inbox.next() for _ in sent] == sent
        assert inbox.messages.empty()


async def test_what_waits_for_a_peer_that_is_away_is_bounded() -> None:
    inbox = Inbox()
    async with _served(_servicer(inbox)) as port:
        pass
    async with _transport(port) as transport:
        count = 3 * module.MESSAGES_WAITING_MAX
        transport.send([_message(term) for term in range(1, count)])
        async with _served(_servicer(inbox), port):
            first = await inbox.next()
            transport.send([_message(count)])
            received = [first]
            while received[-1].body != PreVoteRequest(count, 0, 0):
                received.append(await inbox.next())
            assert len(received) <= module.MESSAGES_WAITING_MAX + 1


class Counted(RaftServicer):
    streams = 0

    async def Deliver(self, request_iterator: Any, context: Any) -> raft_pb2.StreamEnd:
        self.streams += 1
        return await super().Deliver(request_iterator, context)


@pytest.mark.parametrize("answers", [True, False])
async def test_only_a_peer_that_says_nothing_gets_a_new_connection(
    monkeypatch: pytest.MonkeyPatch, answers: bool
) -> None:
    """The test lets time pass: less than a peer may be silent, and again."""
    monkeypatch.setattr(module, "_SILENCE_S_MAX", 60.0)
    loop = asyncio.get_running_loop()
    now, passed_s = loop.time, 0.0
    monkeypatch.setattr(loop, "time", lambda: now() + passed_s)
    inbox = Inbox()
    servicer = Counted(inbox, cluster_id="c", node_id="node_2")
    async with _served(servicer) as port, _transport(port) as transport:
        for term, pause_s in enumerate((50, 50, 50, 50, 1_000, 50), start=1):
            await _deliver(_message(term), transport, inbox)
            if answers:
                transport.heard("node_2")
            passed_s += pause_s
    assert (servicer.streams == 1) is answers


async def test_a_peer_that_refuses_again_and_again_is_logged_once() -> None:
    """Such as a node that was started without RAFT_JOIN, and has founded a cluster of its own."""
    inbox = Inbox()
    servicer = Counted(inbox, cluster_id="c", node_id="node_2")
    async with _served(servicer) as port, _transport(port) as transport:

        def is_refused_repeatedly() -> bool:
            transport.send([RaftMessage("node_8", "node_2", TimeoutNowRequest(1))])
            return servicer.streams >= 4

        def has_logged_recovery() -> bool:
            transport.send([_message(1)])
            if not inbox.messages.empty():
                transport.heard("node_2")
            return bool(logs)

        with structlog.testing.capture_logs() as logs:
            await eventually_async(is_refused_repeatedly, "the fourth stream is opened")
            assert sorted(line["event"] for line in logs) == [
                "this node cannot reach a peer",
                "this node refused a stream",
            ]
            logs.clear()
            await eventually_async(has_logged_recovery, "the recovery is logged")
            assert [line["event"] for line in logs] == ["this node can reach a peer again"]


class Renewed(Credentials):
    """Stands for certificates: with another version they are new."""

    version = 1


async def test_no_message_goes_over_a_connection_that_is_older_than_the_certificate() -> None:
    """Two followers say nothing to each other for days, and then one needs the other's vote at once."""
    inbox, credentials = Inbox(), Renewed()
    servicer = Counted(inbox, cluster_id="c", node_id="node_2")
    async with _served(servicer) as port, _transport(port, credentials) as transport:
        transport.send([_message(1)])
        await inbox.next()
        credentials.version = 2
        transport.send([_message(2)])
        assert await inbox.next() == _message(2)
        assert servicer.streams == 2


@contextlib.asynccontextmanager
async def _listening(inbox: Inbox) -> AsyncIterator[int]:
    listener = DirectListener(_servicer(inbox), CLEAR_TEXT)
    try:
        yield listener.start("127.0.0.1")
    finally:
        await listener.stop()


async def test_a_peer_that_has_told_its_port_gets_messages_directly_while_that_is_possible(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "_DIRECT_PAUSE_S", 0.01)
    streamed, direct = Inbox(), Inbox()
    async with _served(_servicer(streamed)) as port, _transport(port) as transport:
        assert transport._addresses is not None
        async with _listening(direct) as direct_port:
            transport._addresses.heard("node_2", f"127.0.0.1:{port}", direct_port)
            await _deliver(_message(1), transport, direct)
            sent = [_message(term) for term in range(2, 102)]
            transport.send(sent)
            received = [await direct.next()]
            while received[-1] != sent[-1]:
                received.append(await direct.next())
            assert received[-len(sent) :] == sent
            assert direct.heard_from == {"127.0.0.1:1"}
        assert await direct.ended.get() == "node_1"
        # Nobody listens there any more.
        await _deliver(_message(102), transport, streamed)


@pytest.mark.parametrize(
    "said",
    [
        (2**31).to_bytes(4, "little"),
        b"\1\0\0\0\xc1",
        _frame(Hello("other", "h:1", 0)) + _frame(_message(1)),
        _frame(Hello("c", "h:1", 0)) + _frame(_message(0)),
        _frame(Hello("c", "h:1", 0)) + _frame(_message(1, recipient="node_3")),
    ],
    ids=["too long", "no MessagePack", "another cluster", "no sense", "for another node"],
)
async def test_what_no_node_would_send_ends_a_direct_connection(said: bytes) -> None:
    inbox = Inbox()
    async with _listening(inbox) as direct_port:
        reader, writer = await asyncio.open_connection("127.0.0.1", direct_port)
        writer.write(said)
        with contextlib.suppress(ConnectionError):
            assert await asyncio.wait_for(reader.read(), _WAIT_S_MAX) == b""
        writer.close()
        assert inbox.messages.empty()


@pytest.mark.parametrize("steps", range(6))
async def test_a_node_that_stops_closes_the_connection_that_a_peer_is_just_opening(steps: int) -> None:
    """Python warns about a socket that is left open, and pytest makes it an error."""
    async with _listening(Inbox()) as direct_port:
        peer = socket.create_connection(("127.0.0.1", direct_port))
        for _ in range(steps):
            await asyncio.sleep(0)
    peer.settimeout(_WAIT_S_MAX)
    with contextlib.suppress(ConnectionError):
        assert await asyncio.to_thread(peer.recv, 1) == b""
    peer.close()


def test_messages_on_direct_connections_are_encoded_as_their_version_says() -> None:
    """Nodes of different versions would misunderstand each other. After any change, raise `direct.VERSION`."""
    entries = (LogEntry(5, 2, EntryKind.COMMAND, b"data"),)
    bodies = (
        PreVoteRequest(1, 2, 3),
        PreVoteResponse(1, granted=True),
        RequestVoteRequest(1, 2, 3, leadership_transfer=True),
        RequestVoteResponse(1, granted=True),
        AppendEntriesRequest(1, 2, 3, entries, 4, 5, 6),
        AppendEntriesResponse(1, True, 2, 3, 4, 5, 6, 7),
        InstallSnapshotRequest(1, 2, 3, b"configuration", 4, b"data", done=True),
        InstallSnapshotResponse(1, 2, 3, done=True),
        TimeoutNowRequest(1),
    )
    frames = [_frame(Hello("c", "h:1", 2)), *(_frame(RaftMessage("node_1", "node_2", body)) for body in bodies)]
    assert (VERSION, hashlib.sha256(b"".join(frames)).hexdigest()) == (
        1,
        "951a07ab801e165b88cb333fd91ad6b7e7e196a8c9b978cd6949dc26f6dffbdd",
    )


@pytest.mark.parametrize(
    ("cluster_id", "message", "why"),
    [
        ("other", _message(1), "for cluster 'other'"),
        ("c", _message(1, sender=""), "'' is no peer"),
        ("c", RaftMessage("node_8", "node_2", TimeoutNowRequest(1)), "'node_8' is no member"),
        ("c", _message(1, sender="node_2"), "'node_2' is no peer"),
        ("c", _message(1, recipient="node_3"), "for 'node_3'"),
        ("c", RaftMessage("node_1", "node_2", PreVoteResponse(1, granted=True)), ""),
        # A candidate of a configuration that has not come here yet.
        ("c", _message(1, sender="node_9"), ""),
    ],
)
async def test_strangers_are_refused(cluster_id: str, message: RaftMessage, why: str) -> None:
    inbox = Inbox()
    async with _served(_servicer(inbox)) as port, grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        stream = raft_pb2_grpc.RaftServiceStub(channel).Deliver()
        await stream.write(raft_pb2.MessageBatch(cluster_id=cluster_id, messages=[message_to_proto(message)]))
        if not why:
            assert await inbox.next() == message
            stream.cancel()
            return
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await asyncio.wait_for(stream, _WAIT_S_MAX)
        assert caught.value.code() is grpc.StatusCode.INVALID_ARGUMENT
        assert why in (caught.value.details() or "")
        assert inbox.messages.empty()
