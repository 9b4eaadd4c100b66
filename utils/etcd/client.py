"""An etcd client that fails over between the cluster's members.

All calls go to one member until it fails, and then to the next. A paused or partitioned member accepts calls but never
responds, so each attempt has a short timeout and is retried on another member. A request may therefore be executed more
than once, and every transaction must tolerate that.

No timeout suits a large message, because the link's bandwidth is unknown and gRPC does not show its progress. So a
transfer has none. It runs on a second connection, and continues for as long as the member responds to small probes.

| fault | effect |
|---|---|
| The member is silent, or has no quorum. | A call or a probe times out, and the next member is tried. |
| All members are slow, or this process is. | The timeouts grow until responses arrive in time. |
| The link is slow. | Transfers take longer. Leases and small calls do not wait behind them. |
| Only a transfer's connection is dead. | TCP notices it when a probe is sent on it, or else that probe times out. |
| etcd is overloaded. | The call is retried. |
| etcd refuses the request. | The caller gets EtcdRefusedError. |
"""

import asyncio
import contextlib
import math
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from typing import Any, TypeVar

import grpc

from utils.etcd.errors import EtcdDeniedError, EtcdFullError, EtcdRefusedError, EtcdUnavailableError
from utils.etcd.member import EtcdMember
from utils.observe import metrics
from utils.pb import etcd_pb2 as pb
from utils.runtime.delays import Delay, process_delay
from utils.runtime.retries import QUICK
from utils.runtime.tasks import background

# Long enough for a healthy member with a slow disk, but short enough to retry before a lease expires.
TRY_TIMEOUT_S = 1.0
# A probe on a transfer's own connection waits behind the socket buffers, which hold a few megabytes at most.
BULK_PROBE_TIMEOUT_S = 60.0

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
# etcd returns this error message while it is behind with applying its own log.
_OVERLOADED = "too many requests"

_Response = TypeVar("_Response")


class EtcdClient:
    """Use the client from one event loop. Every method may raise EtcdUnavailableError or EtcdRefusedError.

    No try begins after `timeout_s`, and only a transfer ends later than that.
    """

    def __init__(self, endpoints: tuple[str, ...], credentials: grpc.ChannelCredentials | None = None) -> None:
        """`endpoints` has the host:port of each member. `credentials` defaults to those of this process."""
        self._members = [EtcdMember(address, credentials, grace_s=TRY_TIMEOUT_S) for address in endpoints]
        self._current = 0
        self._watches: set[grpc.aio.Call] = set()
        self.delay = Delay("etcd responds late")
        # The `time.monotonic()` at which a member last responded to a probe.
        self.probed_at = -math.inf

    async def txn(self, request: pb.TxnRequest, *, timeout_s: float) -> pb.TxnResponse:
        """Runs a transaction linearizably, even a read-only one. Its request and response must be small.

        After EtcdUnavailableError, the transaction may still take effect.
        """
        return await self._with_retries(lambda member, try_s: self._call(member.kv.Txn, request, try_s), timeout_s)

    async def transfer(self, request: pb.TxnRequest, *, probe: pb.TxnRequest, timeout_s: float) -> pb.TxnResponse:
        """Like `txn`, for a request or response that may be large. `probe` is any small read."""
        return await self._with_retries(lambda member, _: self._try_transfer(member, request, probe), timeout_s)

    async def grant_lease(self, ttl_s: int, *, timeout_s: float) -> pb.LeaseGrantResponse:
        """A lost response leaves an unused lease in etcd, which expires by itself."""
        request = pb.LeaseGrantRequest(TTL=ttl_s)
        return await self._with_retries(
            lambda member, try_s: self._call(member.lease.LeaseGrant, request, try_s), timeout_s
        )

    async def revoke_lease(self, lease_id: int, *, timeout_s: float) -> None:
        """Revokes the lease, unless it has already expired."""
        request = pb.LeaseRevokeRequest(ID=lease_id)
        with contextlib.suppress(EtcdRefusedError):
            await self._with_retries(lambda member, try_s: member.lease.LeaseRevoke(request, timeout=try_s), timeout_s)

    async def keep_lease_alive(self, lease_id: int, *, timeout_s: float) -> int:
        """Renews the lease. Returns its new TTL in seconds, or 0 if it has expired.

        Tries only one member. If that member does not respond within `timeout_s`, the next call goes to another.
        """

        async def ask(member: EtcdMember) -> int:
            stream = member.lease.LeaseKeepAlive(timeout=timeout_s)
            try:
                with _measuring(self.delay):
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

        async def begin(member: EtcdMember) -> Any:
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

    @property
    def _try_timeout_s(self) -> float:
        return TRY_TIMEOUT_S + max(self.delay.growth_s, process_delay().growth_s)

    async def _call(self, method: Callable[..., Awaitable[_Response]], request: object, timeout_s: float) -> _Response:
        with _measuring(self.delay):
            return await method(request, timeout=timeout_s)

    async def _try_transfer(self, member: EtcdMember, request: pb.TxnRequest, probe: pb.TxnRequest) -> pb.TxnResponse:
        call = member.bulk_kv.Txn(request)
        ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        call.add_done_callback(lambda _: ended.set_result(None))
        try:
            # This wait and the first probe take one try's timeout, so a silent member is left as quickly as by `txn`.
            await asyncio.wait([ended], timeout=self._try_timeout_s / 2)
            if not call.done():
                probing = (self._probe_member(member, probe), self._probe_connection(member, probe))
                async with background(*probing) as probes:
                    await asyncio.wait([ended, *probes], return_when=asyncio.FIRST_COMPLETED)
            if not call.done():
                member.reconnect_bulk()
                raise EtcdUnavailableError("no response to a probe")
            response: pb.TxnResponse = await call
            return response
        finally:
            call.cancel()

    async def _probe_member(self, member: EtcdMember, probe: pb.TxnRequest) -> None:
        """Returns when a probe fails."""
        started_at = time.monotonic()
        with contextlib.suppress(grpc.aio.AioRpcError):
            while True:
                # A long transfer is costly to repeat, so it outlasts a longer silence.
                timeout_s = max(self._try_timeout_s / 2, (time.monotonic() - started_at) / 4)
                await self._call(member.kv.Txn, probe, timeout_s)
                self.probed_at = time.monotonic()
                await asyncio.sleep(TRY_TIMEOUT_S / 2)

    async def _probe_connection(self, member: EtcdMember, probe: pb.TxnRequest) -> None:
        """Returns when a probe on the transfer's own connection fails."""
        with contextlib.suppress(grpc.aio.AioRpcError):
            while True:
                await member.bulk_kv.Txn(probe, timeout=BULK_PROBE_TIMEOUT_S)
                await asyncio.sleep(self._try_timeout_s)

    async def _with_retries(
        self, call: Callable[[EtcdMember, float], Awaitable[_Response]], timeout_s: float
    ) -> _Response:
        """Unlike `retry`, this also works in a cancelled task, which still has to revoke its lease."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        tries = 0
        while True:
            try_s = min(self._try_timeout_s, deadline - loop.time())
            try:
                return await self._call_member(self._current, call, try_s)
            except EtcdRefusedError as error:
                error.was_retried = tries > 0
                raise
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
            if error.code() == grpc.StatusCode.PERMISSION_DENIED:
                raise EtcdDeniedError(what) from error
            if error.code() not in _RETRYABLE and _OVERLOADED not in what:
                raise EtcdRefusedError(what) from error
            self._fail_over(member_index)
            raise EtcdUnavailableError(what) from error
        except (asyncio.InvalidStateError, EtcdUnavailableError) as error:
            # gRPC raises InvalidStateError if a stream ends during a write.
            self._fail_over(member_index)
            raise EtcdUnavailableError(f"{member.address}: {error}") from error
        except asyncio.CancelledError:
            # gRPC also raises CancelledError when this client cancels the call, even if this task is not cancelled.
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


@contextlib.contextmanager
def _measuring(delay: Delay) -> Iterator[None]:
    """Records how long the call in the block took. A call that timed out would have taken at least that long."""
    loop = asyncio.get_running_loop()
    started_at = loop.time()
    try:
        yield
    except grpc.aio.AioRpcError as error:
        if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED:
            delay.add(loop.time() - started_at)
        raise
    delay.add(loop.time() - started_at)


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
