"""An etcd client that fails over between the cluster's members.

All calls go to one member until it fails, and then to the next. A paused or partitioned member accepts calls but never
responds, so each attempt has a short timeout and is retried on another member. A request may therefore be executed more
than once, and every transaction must tolerate that.
"""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any, TypeVar

import grpc

from utils.etcd.errors import EtcdFullError, EtcdRefusedError, EtcdUnavailableError
from utils.observe import metrics
from utils.pb import etcd_pb2 as pb, etcd_pb2_grpc
from utils.retries import QUICK
from utils.rpc.transport import CHANNEL_OPTIONS, open_channel, own_credentials
from utils.tasks import Tasks

# Long enough for a healthy member with a slow disk, but short enough to retry before a lease expires.
TRY_TIMEOUT_S = 1.0

# After these status codes, a call is retried on another member.
_RETRYABLE = (
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.CANCELLED,
    # A member returns UNKNOWN or INTERNAL if its disk or queue is broken.
    grpc.StatusCode.UNKNOWN,
    grpc.StatusCode.INTERNAL,
    # A learner returns FAILED_PRECONDITION. Older versions of etcd (until 3.5) return UNAVAILABLE instead.
    grpc.StatusCode.FAILED_PRECONDITION,
)
# etcd returns this error message when it refuses writes until an operator frees space.
_NO_SPACE = "database space exceeded"

_Response = TypeVar("_Response")


class _EtcdMember:
    def __init__(self, address: str, credentials: grpc.ChannelCredentials | None) -> None:
        self.address = address
        self._given = credentials
        self._own = own_credentials()
        self._closing = Tasks()
        self._open()

    def check(self) -> None:
        """Reconnects if this process's certificate was renewed. Raises EtcdUnavailableError if it is unusable."""
        if self._given is not None:
            return
        if self._version is not self._own.version:
            # In-flight calls get a grace period on the old connection. Watches are cancelled, and then restarted.
            self._closing.start(self._channel.close(TRY_TIMEOUT_S))
            self._open()
        if expired := self._own.expiry_error():
            raise EtcdUnavailableError(expired)

    async def close(self) -> None:
        await self._channel.close()
        await self._closing.wait()

    def _open(self) -> None:
        self._version = self._own.version
        if self._given is None:
            self._channel = open_channel(self.address, self._own)
        else:
            self._channel = grpc.aio.secure_channel(self.address, self._given, options=CHANNEL_OPTIONS)
        self.kv = etcd_pb2_grpc.KVStub(self._channel)
        self.lease = etcd_pb2_grpc.LeaseStub(self._channel)
        self.watch = etcd_pb2_grpc.WatchStub(self._channel)


class EtcdClient:
    """Use the client from one event loop. Every method may raise EtcdUnavailableError or EtcdRefusedError."""

    def __init__(self, endpoints: tuple[str, ...], credentials: grpc.ChannelCredentials | None = None) -> None:
        """`endpoints` has the host:port of each member. `credentials` defaults to those of this process."""
        self._members = [_EtcdMember(address, credentials) for address in endpoints]
        self._current = 0
        self._watches: set[grpc.aio.Call] = set()

    async def txn(self, request: pb.TxnRequest, *, timeout_s: float) -> pb.TxnResponse:
        """Runs a transaction linearizably, even a read-only one.

        After EtcdUnavailableError, the transaction may still take effect.
        """
        return await self._with_retries(lambda member, try_s: member.kv.Txn(request, timeout=try_s), timeout_s)

    async def grant_lease(self, ttl_s: int, *, timeout_s: float) -> pb.LeaseGrantResponse:
        """A lost response leaves an unused lease in etcd, which expires by itself."""
        request = pb.LeaseGrantRequest(TTL=ttl_s)
        return await self._with_retries(
            lambda member, try_s: member.lease.LeaseGrant(request, timeout=try_s), timeout_s
        )

    async def revoke_lease(self, lease_id: int, *, timeout_s: float) -> None:
        """Revokes the lease. Does nothing if the lease has already expired."""
        request = pb.LeaseRevokeRequest(ID=lease_id)
        with contextlib.suppress(EtcdRefusedError):
            await self._with_retries(lambda member, try_s: member.lease.LeaseRevoke(request, timeout=try_s), timeout_s)

    async def keep_lease_alive(self, lease_id: int, *, timeout_s: float) -> int:
        """Renews the lease. Returns its new TTL in seconds, or 0 if it has expired.

        Tries only one member. If that member does not respond within `timeout_s`, the next call goes to another.
        """

        async def ask(member: _EtcdMember) -> int:
            stream = member.lease.LeaseKeepAlive(timeout=timeout_s)
            try:
                await stream.write(pb.LeaseKeepAliveRequest(ID=lease_id))
                response = await stream.read()
            finally:
                stream.cancel()
            if not isinstance(response, pb.LeaseKeepAliveResponse):
                raise EtcdUnavailableError(f"{member.address} ended the stream")
            return response.TTL

        return await self._call_member(self._current, ask)

    async def watch(self, key: bytes, range_end: bytes) -> AsyncGenerator[None, None]:
        """Yields when the watch starts, and again whenever a watched key changes. Use with contextlib.aclosing."""

        async def begin(member: _EtcdMember) -> Any:
            stream = member.watch.Watch()
            create = pb.WatchCreateRequest(key=key, range_end=range_end)
            try:
                await stream.write(pb.WatchRequest(create_request=create))
            except BaseException:
                stream.cancel()
                raise
            return stream

        member_index = self._current
        stream = await self._call_member(member_index, begin)
        self._watches.add(stream)
        try:
            while True:
                response = await self._call_member(member_index, lambda _: stream.read())
                if response is grpc.aio.EOF or response.canceled:
                    raise EtcdUnavailableError("the member ended the watch")
                yield
        finally:
            self._watches.discard(stream)
            stream.cancel()

    async def close(self) -> None:
        """Fails the in-flight calls with EtcdUnavailableError."""
        await asyncio.gather(*(member.close() for member in self._members))

    async def _with_retries(
        self, call: Callable[[_EtcdMember, float], Awaitable[_Response]], timeout_s: float
    ) -> _Response:
        """Unlike `retry`, this also works in a cancelled task, which still has to revoke its lease."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        tries = 0
        while True:
            try:
                return await self._call_member(self._current, call, min(TRY_TIMEOUT_S, deadline - loop.time()))
            except EtcdUnavailableError:
                tries += 1
                pause_s = QUICK.delay_s(tries)
                if loop.time() + pause_s >= deadline:
                    raise
                metrics.record("bookstore.retries")
                await asyncio.sleep(pause_s)

    async def _call_member(
        self, member_index: int, call: Callable[..., Awaitable[_Response]], *arguments: float
    ) -> _Response:
        member = self._members[member_index]
        try:
            member.check()
            return await _propagating_cancellation(call(member, *arguments))
        except grpc.aio.AioRpcError as error:
            what = f"{member.address}: {error.details() or error.code().name}"
            if _NO_SPACE in what:
                raise EtcdFullError(f"{what} (to free space, see docs/operate/etcd.md)") from error
            if error.code() not in _RETRYABLE:
                raise EtcdRefusedError(what) from error
            self._fail_over(member_index)
            raise EtcdUnavailableError(what) from error
        except (asyncio.InvalidStateError, EtcdUnavailableError) as error:
            # gRPC raises InvalidStateError if a stream ends during a write.
            self._fail_over(member_index)
            raise EtcdUnavailableError(f"{member.address}: {error}") from error
        except asyncio.CancelledError:
            # gRPC also raises CancelledError when `_fail_over` cancels the stream, even if this task is not cancelled.
            if (task := asyncio.current_task()) is None or task.cancelling():
                raise
            raise EtcdUnavailableError(f"{member.address} was abandoned for another member") from None
        except grpc.aio.UsageError as error:
            raise EtcdUnavailableError("the client is closed") from error

    def _fail_over(self, member_index: int) -> None:
        """Switches to the next member. Also cancels the watches, which get no events from an unresponsive member."""
        if self._current == member_index:
            self._current = (member_index + 1) % len(self._members)
            for stream in self._watches:
                stream.cancel()


async def _propagating_cancellation(call: Awaitable[_Response]) -> _Response:
    """Awaits `call`, and raises CancelledError if this task was cancelled meanwhile.

    gRPC swallows a cancellation that arrives just as a stream reaches its deadline. The task would then never stop.
    """
    task = asyncio.current_task()
    assert task is not None
    cancelled_before = task.cancelling()
    try:
        return await call
    finally:
        if task.cancelling() > cancelled_before:
            raise asyncio.CancelledError
