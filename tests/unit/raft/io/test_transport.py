"""gRPC streams between nodes: which senders are accepted, and how an unavailable or silent peer is handled."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any
from unittest import mock

import grpc
import pytest
import structlog

from bookstore.launcher.ports import reserve_ports
from tests.support.relay import Relay
from tests.support.startup import WAITING, Startup, messages
from tests.support.virtual_time import VirtualTimeLoop
from tests.support.waiting import eventually_async
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.messages import (
    InstallSnapshotRequest,
    PreVoteRequest,
    PreVoteResponse,
    RaftMessage,
    TimeoutNowRequest,
)
from utils.raft.core.ready import RaftRole
from utils.raft.io import transport as module
from utils.raft.io.addresses import AddressBook
from utils.raft.io.codec import message_to_proto
from utils.raft.io.heartbeats import FRAGMENT_BYTES, heartbeat_of
from utils.raft.io.servicer import RaftServicer
from utils.raft.io.status import RaftStatus
from utils.raft.io.transport import GrpcTransport
from utils.rpc.server import RpcServer
from utils.rpc.transport import Credentials

_WAIT_S_MAX = 20.0
_RESPONSE = RaftMessage("node_2", "node_1", PreVoteResponse(1, granted=False))


class Inbox:
    """A fake node_2 that records the messages it receives."""

    def __init__(self) -> None:
        self.messages: asyncio.Queue[RaftMessage] = asyncio.Queue()
        self.ended: asyncio.Queue[str] = asyncio.Queue()
        self.heard_from: set[str] = set()
        self.status = RaftStatus("node_2", RaftRole.FOLLOWER, 3, "node_1", "host:1", 4, 5, 6, ready=False)

    def receive(self, messages: list[RaftMessage], address: str = "") -> None:
        self.heard_from.add(address)
        for message in messages:
            self.messages.put_nowait(message)

    def is_known_non_member(self, sender: str) -> bool:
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
    transport.start(AddressBook("node_1", peers))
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
        # Messages to the sender itself and to unknown nodes are dropped.
        transport.send([_message(1, recipient="node_1"), _message(1, recipient="node_9")])
        assert [await inbox.next() for _ in sent] == sent
        assert inbox.messages.empty()


async def test_the_queue_for_an_unavailable_peer_is_bounded() -> None:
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


def _chunk(size_bytes: int) -> RaftMessage:
    return RaftMessage("node_1", "node_2", InstallSnapshotRequest(1, 1, 1, b"", 0, bytes(size_bytes), done=True))


async def test_a_full_queue_still_takes_what_flow_control_allows() -> None:
    inbox = Inbox()
    async with _served(_servicer(inbox)) as port, _transport(port) as transport:
        kept = [*[_message(1)] * module.MESSAGES_WAITING_MAX, _chunk(1)]
        transport.send([*kept[:-1], _message(2), kept[-1]])
        assert [await inbox.next() for _ in kept] == kept


async def test_each_fragment_of_a_large_message_brings_a_heartbeat() -> None:
    inbox = Inbox()
    large = _chunk(3 * FRAGMENT_BYTES)
    async with _served(_servicer(inbox)) as port, _transport(port) as transport:
        transport.send([_message(1), large, _message(2)])
        expected = [_message(1), *[heartbeat_of(large)] * 3, large, _message(2)]
        assert [await inbox.next() for _ in expected] == expected


class Counted(RaftServicer):
    streams = 0

    async def Deliver(self, request_iterator: Any, context: Any) -> raft_pb2.StreamEnd:
        self.streams += 1
        return await super().Deliver(request_iterator, context)


@pytest.fixture
def pause(monkeypatch: pytest.MonkeyPatch) -> Any:
    """Sets the silence timeout to 60 s, and returns a function that advances the clock once all is sent."""
    monkeypatch.setattr(module, "_SILENCE_S_MAX", 60.0)
    monkeypatch.setattr(module, "CONNECT_TIMEOUT_S", 60.0)
    write, writes = module._PeerLink._write, []

    async def watched_write(*arguments: Any) -> None:
        writes.append(None)
        try:
            await write(*arguments)
        finally:
            writes.pop()

    async def advance(transport: GrpcTransport, pause_s: float) -> None:
        # A message can arrive before its write has returned. The jump of the clock would time that write out.
        await eventually_async(lambda: not writes and not len(transport._links["node_2"]._outbox), "all is sent")
        loop = asyncio.get_running_loop()
        now = loop.time
        monkeypatch.setattr(loop, "time", lambda: now() + pause_s)

    monkeypatch.setattr(module._PeerLink, "_write", watched_write)
    return advance


@pytest.mark.parametrize("responds", [True, False])
async def test_a_stream_in_use_is_replaced_only_if_the_peer_is_unresponsive(pause: Any, responds: bool) -> None:
    inbox = Inbox()
    servicer = Counted(inbox, cluster_id="c", node_id="node_2")
    async with _served(servicer) as port, _transport(port) as transport:
        for term in range(1, 7):
            await _deliver(_message(term), transport, inbox)
            await pause(transport, 50)
            if responds:
                transport.heard(_RESPONSE)
    assert (servicer.streams == 1) is responds


@pytest.mark.parametrize("responds", [True, False])
def test_a_slow_write_keeps_its_connection_while_the_peer_responds(
    monkeypatch: pytest.MonkeyPatch, responds: bool
) -> None:
    async def write(batch: raft_pb2.MessageBatch) -> None:
        await asyncio.sleep(10 if batch.messages else 0)

    stream = mock.Mock(write=write, done=lambda: False)
    connect = mock.Mock(return_value=mock.Mock(stream=stream, credentials_version=None, close=mock.AsyncMock()))
    monkeypatch.setattr(module, "_Connection", connect)

    async def scenario() -> None:
        async with _transport(1) as transport:
            for _ in range(30):
                transport.send([_chunk(1)])
                await asyncio.sleep(1)
                if responds:
                    transport.heard(_RESPONSE)

    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        runner.run(scenario())
    assert (connect.call_count == 1) is responds


@pytest.mark.parametrize("sends_requests", [True, False], ids=["leader", "follower"])
async def test_a_stream_that_swallows_small_messages_is_replaced_although_the_peer_is_heard(
    pause: Any, sends_requests: bool
) -> None:
    inbox = Inbox()
    message = _message(1) if sends_requests else RaftMessage("node_1", "node_2", _RESPONSE.body)
    async with (
        _served(_servicer(inbox)) as port,
        Relay(port) as relay,
        _transport(int(relay.address.rpartition(":")[2])) as transport,
    ):
        transport.send([message])
        await inbox.next()
        relay.move()
        for _ in range(6):
            await pause(transport, 50)
            transport.heard(_message(1, sender="node_2", recipient="node_1"))
            transport.send([message])
        if not sends_requests:
            # The leader has missed these responses, so it reconnects.
            transport.stream_ended("node_2")
        await pause(transport, 50)
        transport.send([message])
        assert await inbox.next() == message


async def test_a_candidate_replaces_a_stream_without_responses_when_its_peer_reconnects(pause: Any) -> None:
    """Its requests are an election timeout apart, so none of them finds the peer silent for long enough."""
    inbox = Inbox()
    response = RaftMessage("node_1", "node_2", _RESPONSE.body)
    async with (
        _served(_servicer(inbox)) as port,
        Relay(port) as relay,
        _transport(int(relay.address.rpartition(":")[2])) as transport,
    ):
        transport.send([response])
        await inbox.next()
        relay.move()
        for message in [response] * 5 + [_message(1)]:
            await pause(transport, 50)
            transport.send([message])
        await pause(transport, 10)
        transport.stream_ended("node_2")
        transport.send([response])
        assert await inbox.next() == response


async def test_a_request_uses_a_new_stream_if_an_earlier_one_has_long_been_without_a_response(pause: Any) -> None:
    inbox = Inbox()
    response = RaftMessage("node_1", "node_2", _RESPONSE.body)
    async with (
        _served(_servicer(inbox)) as port,
        Relay(port) as relay,
        _transport(int(relay.address.rpartition(":")[2])) as transport,
    ):
        transport.send([_message(1)])
        await inbox.next()
        relay.move()
        # These keep the stream from being idle.
        for _ in range(6):
            await pause(transport, 50)
            transport.send([response])
        await pause(transport, 10)
        transport.send([_message(2)])
        assert await inbox.next() == _message(2)


async def test_the_first_vote_request_arrives_although_the_idle_connection_has_died_silently(pause: Any) -> None:
    """The peer must not be reported as unresponsive just because its stream was idle."""
    inbox = Inbox()
    async with (
        _served(_servicer(inbox)) as port,
        Relay(port) as relay,
        _transport(int(relay.address.rpartition(":")[2])) as transport,
    ):
        transport.send([_message(1)])
        await inbox.next()
        await pause(transport, 1_000)
        relay.move()
        with structlog.testing.capture_logs() as logs:
            transport.send([_message(2)])
            assert await inbox.next() == _message(2)
        assert logs == []


@pytest.mark.parametrize("peer_restarts", [False, True])
async def test_an_election_does_not_wait_for_a_handshake(pause: Any, peer_restarts: bool) -> None:
    """Meanwhile the other follower would become a candidate too, and split the vote."""
    inbox = Inbox()
    [port] = reserve_ports(1)
    async with Relay(port) as relay, _transport(int(relay.address.rpartition(":")[2])) as transport:
        link = transport._links["node_2"]

        async def follow_the_leader() -> None:
            await pause(transport, 1_000)
            inbox.heard_from.clear()
            transport.heard(_message(1, sender="node_3", recipient="node_1"))
            await eventually_async(lambda: inbox.heard_from and link._is_connected(), "the followers are connected")

        if peer_restarts:
            async with _served(_servicer(inbox), port):
                await follow_the_leader()
            await eventually_async(lambda: not link._is_connected(), "the sender sees that the stream is closed")
        async with _served(_servicer(inbox), port):
            await follow_the_leader()
            relay.accepting.clear()
            for term in (1, 2):
                transport.send([_message(term)])
                assert await inbox.next() == _message(term)
            relay.accepting.set()
            assert [await inbox.next(), await inbox.next()] == [_message(1), _message(2)]


async def test_an_idle_connection_stays_if_no_new_one_can_be_opened(pause: Any) -> None:
    inbox = Inbox()
    async with _served(_servicer(inbox)) as port, _transport(port) as transport:
        await _deliver(_message(1), transport, inbox)
        await pause(transport, 1_000)
        with mock.patch.object(module, "open_channel", side_effect=OSError("no such name")):
            for term in (2, 3):
                await _deliver(_message(term), transport, inbox)


async def test_the_first_vote_request_arrives_while_dns_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    """This is what a follower meets when its leader fails. It has never sent anything to this peer."""
    dns = mock.AsyncMock(return_value=["127.0.0.1"])
    monkeypatch.setattr("utils.rpc.names._ip_addresses", dns)
    inbox = Inbox()
    transport = GrpcTransport(cluster_id="c", node_id="node_1")
    async with _served(_servicer(inbox)) as port, contextlib.AsyncExitStack() as stack:
        transport.start(AddressBook("node_1", {"node_1": "127.0.0.1:1", "node_2": f"node-2.invalid:{port}"}))
        stack.push_async_callback(transport.close)
        await eventually_async(lambda: dns.await_count, "the name is resolved in advance", 5)
        dns.side_effect = OSError("DNS is down")
        transport.send([_message(1)])
        assert await inbox.next() == _message(1)


async def test_a_slow_handshake_is_not_abandoned() -> None:
    inbox = Inbox()
    async with (
        _served(_servicer(inbox)) as port,
        Relay(port) as relay,
        _transport(int(relay.address.rpartition(":")[2])) as transport,
    ):
        relay.accepting.clear()
        transport.send([_message(1)])
        # This delay is the fault.
        await asyncio.sleep(module._SILENCE_S_MAX + 0.2)
        relay.accepting.set()
        assert await inbox.next() == _message(1)


async def test_a_peer_that_refuses_again_and_again_is_logged_once() -> None:
    """A peer started without RAFT_JOIN forms its own cluster, so it refuses every message from ours."""
    inbox = Inbox()
    servicer = Counted(inbox, cluster_id="c", node_id="node_2")
    async with _served(servicer) as port, _transport(port) as transport:

        def is_refused_repeatedly() -> bool:
            transport.send([RaftMessage("node_8", "node_2", TimeoutNowRequest(1))])
            return servicer.streams >= 4

        def has_logged_recovery() -> bool:
            transport.send([_message(1)])
            if not inbox.messages.empty():
                transport.heard(_RESPONSE)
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


async def test_a_peer_that_never_starts_gets_a_warning_after_the_grace_period(monkeypatch: pytest.MonkeyPatch) -> None:
    start = Startup(monkeypatch)
    [port] = reserve_ports(1)
    async with _transport(port) as transport:

        def has_logged(lines: int) -> bool:
            transport.send([_message(1)])
            return len(logs) >= lines

        with structlog.testing.capture_logs() as logs:
            await eventually_async(lambda: has_logged(1), "the node waits")
            start.end_grace()
            await eventually_async(lambda: has_logged(2), "the node warns")
    assert messages(logs) == [WAITING, ("warning", "this node cannot reach a peer")]


class Renewed(Credentials):
    """Fake credentials. Changing `version` simulates a certificate renewal."""

    version = 1


async def test_after_a_renewal_a_message_waits_for_no_handshake_and_is_repeated_with_the_new_certificate() -> None:
    """Heartbeats that waited would cause an election. The peer may refuse the old certificate, which loses nothing."""
    inbox, credentials = Inbox(), Renewed()
    servicer = Counted(inbox, cluster_id="c", node_id="node_2")
    async with (
        _served(servicer) as port,
        Relay(port) as relay,
        _transport(int(relay.address.rpartition(":")[2]), credentials) as transport,
    ):
        transport.send([_message(1)])
        await inbox.next()
        relay.accepting.clear()
        credentials.version = 2
        transport.send([_message(2)])
        assert await inbox.next() == _message(2)
        relay.accepting.set()
        assert await inbox.next() == _message(2)
        assert servicer.streams == 2


async def test_a_renewed_certificate_that_opens_no_connection_is_reported() -> None:
    inbox, credentials = Inbox(), Renewed()
    async with _served(_servicer(inbox)) as port, _transport(port, credentials) as transport:
        await _deliver(_message(1), transport, inbox)
        credentials.version = 2
        with (
            mock.patch.object(module, "open_channel", side_effect=OSError("bad certificate")),
            structlog.testing.capture_logs() as logs,
        ):
            transport.send([_message(2)])
            await eventually_async(lambda: "bad certificate" in str(logs), "the failure is logged")


async def test_the_receiver_learns_the_senders_address_and_that_its_stream_has_ended() -> None:
    inbox = Inbox()
    async with _served(_servicer(inbox)) as port:
        async with _transport(port) as transport:
            await _deliver(_message(1), transport, inbox)
        assert inbox.heard_from == {"127.0.0.1:1"}
        assert await asyncio.wait_for(inbox.ended.get(), _WAIT_S_MAX) == "node_1"


async def test_the_first_message_to_a_restarted_peer_is_not_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    """Losing that message could delay an election by a full timeout, because followers send each other only votes."""
    streams: list[Any] = []

    class RecordingStub(raft_pb2_grpc.RaftServiceStub):
        def __init__(self, channel: grpc.aio.Channel) -> None:
            super().__init__(channel)
            streams.append(stream := self.Deliver())
            self.Deliver = lambda: stream

    monkeypatch.setattr(raft_pb2_grpc, "RaftServiceStub", RecordingStub)
    inbox = Inbox()
    [port] = reserve_ports(1)
    async with _transport(port) as transport:
        async with _served(_servicer(inbox), port):
            transport.send([_message(1)])
            await inbox.next()
        await eventually_async(streams[-1].done, "the sender sees that the stream is closed")
        async with _served(_servicer(inbox), port):
            transport.send([_message(2)])
            assert await inbox.next() == _message(2)


@pytest.mark.parametrize(
    ("cluster_id", "message", "why"),
    [
        ("other", _message(1), "for cluster 'other'"),
        ("c", _message(1, sender=""), "'' is not a peer"),
        ("c", RaftMessage("node_8", "node_2", TimeoutNowRequest(1)), "'node_8' is not a member"),
        ("c", _message(1, sender="node_2"), "'node_2' is not a peer"),
        ("c", _message(1, recipient="node_3"), "for 'node_3'"),
        ("c", RaftMessage("node_1", "node_2", PreVoteResponse(1, granted=True)), ""),
        # The sender may be a candidate that was added in a configuration this node has not received yet.
        ("c", _message(1, sender="node_9"), ""),
    ],
)
async def test_messages_from_non_members_and_for_other_nodes_are_refused(
    cluster_id: str, message: RaftMessage, why: str
) -> None:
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
