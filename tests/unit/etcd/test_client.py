"""EtcdClient fails over to the next member when one is unresponsive or cannot serve requests, but not if slow."""

import asyncio
import contextlib
import math
import socket
from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest

from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdRefusedError, EtcdUnavailableError
from utils.etcd.layout import Layout
from utils.pb import etcd_pb2 as pb, etcd_pb2_grpc

# A generous timeout, which expires only if something is broken.
TIMEOUT_S = 30.0
LARGE = Layout("test").write_chunk(term=1, index=1, number=0, chunk=bytes(100_000))
PROBE = Layout("test").read_index()


class Member(etcd_pb2_grpc.KVServicer, etcd_pb2_grpc.LeaseServicer):
    """A fake etcd member. If `code` is given, it fails every transaction with that status."""

    def __init__(self, code: grpc.StatusCode | None = None, details: str = "") -> None:
        self._code, self._details = code, details

    async def Txn(self, request: Any, context: Any) -> pb.TxnResponse:
        if self._code is not None:
            await context.abort(self._code, self._details)
        return pb.TxnResponse(succeeded=True)

    async def LeaseGrant(self, request: Any, context: Any) -> pb.LeaseGrantResponse:
        return pb.LeaseGrantResponse(ID=7, TTL=request.TTL)

    async def LeaseRevoke(self, request: Any, context: Any) -> pb.LeaseRevokeResponse:
        return pb.LeaseRevokeResponse()

    async def LeaseKeepAlive(self, request_iterator: Any, context: Any) -> AsyncIterator[pb.LeaseKeepAliveResponse]:
        async for request in request_iterator:
            yield pb.LeaseKeepAliveResponse(ID=request.ID, TTL=2)


class MuteMember(Member):
    """Accepts lease keep-alive requests, but never responds."""

    async def LeaseKeepAlive(self, request_iterator: Any, context: Any) -> AsyncIterator[pb.LeaseKeepAliveResponse]:
        async for _ in request_iterator:
            pass
        yield pb.LeaseKeepAliveResponse()


class StalledMember(Member):
    """Responds only to a transaction whose timeout is at least `needed_s`."""

    def __init__(self, needed_s: float) -> None:
        super().__init__()
        self._needed_s = needed_s

    async def Txn(self, request: Any, context: Any) -> pb.TxnResponse:
        if (context.time_remaining() or 0) < self._needed_s:
            await asyncio.Event().wait()
        return pb.TxnResponse(succeeded=True)


class DistantMember(Member):
    """Responds to LARGE only after three probes on other connections, which takes longer than a try's timeout."""

    def __init__(self) -> None:
        super().__init__()
        self.large_requests = 0
        self.bulk_peer = self.lease_peer = ""
        self._probes = asyncio.Semaphore(0)

    async def Txn(self, request: Any, context: Any) -> pb.TxnResponse:
        if request == LARGE:
            self.large_requests += 1
            self.bulk_peer = context.peer()
            for _ in range(3):
                await self._probes.acquire()
        elif context.peer() != self.bulk_peer:
            self._probes.release()
        return pb.TxnResponse(succeeded=True)

    async def LeaseKeepAlive(self, request_iterator: Any, context: Any) -> AsyncIterator[pb.LeaseKeepAliveResponse]:
        self.lease_peer = context.peer()
        async for response in super().LeaseKeepAlive(request_iterator, context):
            yield response


class HalfDeadMember(Member):
    """Responds to nothing on the first connection that carries LARGE. Probes on other connections fail with `code`."""

    _dead_peer = ""

    async def Txn(self, request: Any, context: Any) -> pb.TxnResponse:
        if request == LARGE and not self._dead_peer:
            self._dead_peer = context.peer()
        if context.peer() == self._dead_peer:
            await asyncio.Event().wait()
        return await super().Txn(request, context) if request == PROBE else pb.TxnResponse(succeeded=True)


@contextlib.asynccontextmanager
async def client_of(*members: Member | None) -> AsyncIterator[EtcdClient]:
    """In the list of members, None stands for a member that accepts connections but never responds."""
    async with contextlib.AsyncExitStack() as running:
        endpoints = []
        for member in members:
            if member is None:
                silent = running.enter_context(socket.create_server(("127.0.0.1", 0)))
                endpoints.append(silent.getsockname()[1])
                continue
            server = grpc.aio.server()
            etcd_pb2_grpc.add_KVServicer_to_server(member, server)
            etcd_pb2_grpc.add_LeaseServicer_to_server(member, server)
            endpoints.append(server.add_insecure_port("127.0.0.1:0"))
            await server.start()
            running.push_async_callback(server.stop, None)
        client = EtcdClient(tuple(f"127.0.0.1:{port}" for port in endpoints))
        running.push_async_callback(client.close)
        yield client


async def test_a_lease_is_renewed_on_another_member_after_a_timeout() -> None:
    async with client_of(None, Member()) as client:
        with pytest.raises(EtcdUnavailableError):
            await client.keep_lease_alive(7, timeout_s=0.1)
        assert await client.keep_lease_alive(7, timeout_s=TIMEOUT_S) == 2


async def test_a_cancellation_that_coincides_with_a_timeout_is_not_lost() -> None:
    """gRPC can swallow a cancellation that coincides with a timeout. A node would then renew its lease forever."""
    timeout_s, apart_s = 0.1, 0.000_2

    async def hold(client: EtcdClient) -> None:
        with contextlib.suppress(EtcdUnavailableError):
            await client.keep_lease_alive(7, timeout_s=timeout_s)
        await asyncio.sleep(0)

    loop = asyncio.get_running_loop()
    async with client_of(MuteMember()) as client:
        for _ in range(6):
            holders = [asyncio.create_task(hold(client)) for _ in range(100)]
            for number, holder in enumerate(holders):
                loop.call_later(timeout_s + number * apart_s, holder.cancel)
            await asyncio.wait(holders)
            assert not [holder for holder in holders if holder.cancelling() and not holder.cancelled()]


@pytest.mark.parametrize("code", [grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.FAILED_PRECONDITION])
async def test_a_learner_is_skipped(code: grpc.StatusCode) -> None:
    async with client_of(Member(code, "etcdserver: rpc not supported for learner"), Member()) as client:
        assert (await client.txn(pb.TxnRequest(), timeout_s=TIMEOUT_S)).succeeded


async def test_an_overloaded_member_is_skipped() -> None:
    overloaded = Member(grpc.StatusCode.RESOURCE_EXHAUSTED, "etcdserver: too many requests")
    async with client_of(overloaded, Member()) as client:
        assert (await client.txn(pb.TxnRequest(), timeout_s=TIMEOUT_S)).succeeded


@pytest.mark.parametrize("unavailable_members", [0, 1])
async def test_a_refusal_says_whether_an_earlier_try_may_have_succeeded(unavailable_members: int) -> None:
    unavailable = [Member(grpc.StatusCode.UNAVAILABLE)] * unavailable_members
    async with client_of(*unavailable, Member(grpc.StatusCode.INVALID_ARGUMENT, "too large")) as client:
        with pytest.raises(EtcdRefusedError, match="too large") as refusal:
            await client.txn(pb.TxnRequest(), timeout_s=TIMEOUT_S)
    assert refusal.value.was_retried == bool(unavailable_members)


async def test_timeouts_grow_until_a_slow_member_responds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.etcd.client.TRY_TIMEOUT_S", 0.1)
    async with client_of(StalledMember(needed_s=0.15)) as client:
        assert (await client.txn(pb.TxnRequest(), timeout_s=TIMEOUT_S)).succeeded


async def test_an_election_in_etcd_lengthens_no_timeout() -> None:
    electing = [Member(grpc.StatusCode.DEADLINE_EXCEEDED)] * 3
    async with client_of(*electing, Member()) as client:
        await client.txn(pb.TxnRequest(), timeout_s=TIMEOUT_S)
        assert client.delay.growth_s == 0


async def test_a_transfer_is_not_repeated_while_the_member_responds_to_probes() -> None:
    member = DistantMember()
    async with client_of(member) as client:
        assert (await client.transfer(LARGE, probe=PROBE, timeout_s=TIMEOUT_S)).succeeded
        await client.keep_lease_alive(7, timeout_s=TIMEOUT_S)
    assert member.large_requests == 1
    assert member.lease_peer != member.bulk_peer, "a renewal does not wait behind a transfer"


async def test_a_transfer_leaves_a_silent_member(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.etcd.client.TRY_TIMEOUT_S", 0.2)
    async with client_of(StalledMember(needed_s=math.inf), Member()) as client, asyncio.timeout(TIMEOUT_S):
        assert (await client.transfer(LARGE, probe=PROBE, timeout_s=TIMEOUT_S)).succeeded


async def test_a_transfer_replaces_its_dead_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.etcd.client.BULK_PROBE_TIMEOUT_S", 0.1)
    async with client_of(HalfDeadMember()) as client, asyncio.timeout(TIMEOUT_S):
        assert (await client.transfer(LARGE, probe=PROBE, timeout_s=TIMEOUT_S)).succeeded


async def test_a_refused_probe_is_not_taken_for_a_refusal_of_the_transfer() -> None:
    async with client_of(HalfDeadMember(grpc.StatusCode.PERMISSION_DENIED)) as client:
        assert (await client.transfer(LARGE, probe=PROBE, timeout_s=TIMEOUT_S)).succeeded


async def test_an_out_of_space_error_points_to_the_docs() -> None:
    full = Member(grpc.StatusCode.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
    async with client_of(full) as client:
        with pytest.raises(EtcdRefusedError, match=r"space exceeded .*docs/operate/etcd\.md"):
            await client.txn(pb.TxnRequest(), timeout_s=TIMEOUT_S)
