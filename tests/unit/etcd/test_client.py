"""EtcdClient fails over to the next member when one is unresponsive or cannot serve requests."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest

from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdRefusedError, EtcdUnavailableError
from utils.pb import etcd_pb2 as pb, etcd_pb2_grpc

# A generous timeout, which expires only if something is broken.
TIMEOUT_S = 30.0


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


async def test_an_out_of_space_error_points_to_the_docs() -> None:
    full = Member(grpc.StatusCode.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
    async with client_of(full) as client:
        with pytest.raises(EtcdRefusedError, match=r"space exceeded .*docs/operate/etcd\.md"):
            await client.txn(pb.TxnRequest(), timeout_s=TIMEOUT_S)
