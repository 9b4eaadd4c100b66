"""RPCs over a real socket: responses, errors, deadlines, cancellation and peer failures."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest
from google.rpc import status_pb2
from grpc_health.v1 import health_pb2
from structlog.testing import capture_logs

from tests.support.relay import Relay, notice_silence_quickly
from tests.support.rpc.payment_double import PaymentDouble
from tests.support.rpc.serving import Get, serve, stub_of
from tests.support.waiting import eventually_async
from utils.rpc import errors
from utils.rpc.channel import Channel
from utils.rpc.server import RpcServer
from utils.rpc.stream import CONNECT_WAIT_S, LINGER_CALLS_MIN, PING_INTERVAL_S


@pytest.fixture
async def double() -> PaymentDouble:
    return PaymentDouble()


@pytest.fixture
async def server(double: PaymentDouble) -> AsyncIterator[RpcServer]:
    server = await serve(double)
    yield server
    await server.stop(0)


@pytest.fixture
async def channel(server: RpcServer) -> AsyncIterator[Channel]:
    channel = Channel(f"127.0.0.1:{server.port}")
    yield channel
    await channel.close()


async def test_call_returns_the_response(channel: Channel) -> None:
    response = await stub_of(channel).GetPayment(Get(order_id="a"), timeout=5)
    assert response.order_id == "a"


@pytest.mark.parametrize(
    "error",
    [
        errors.InvalidArgument("a", field="b"),
        errors.Unauthenticated("a"),
        errors.PermissionDenied("a"),
        errors.NotFound("a"),
        errors.AlreadyExists("a"),
        errors.FailedPrecondition("a"),
        errors.ResourceExhausted("a"),
        errors.Unavailable("a"),
        errors.NotLeader("a", leader_id="n", leader_address="h:1"),
        errors.DeadlineExceeded("a"),
        errors.Internal("a"),
    ],
    ids=lambda error: type(error).__name__,
)
async def test_caller_catches_what_the_callee_raised(
    double: PaymentDouble, channel: Channel, error: errors.ServiceError
) -> None:
    double.error = error
    with pytest.raises(type(error)) as caught:
        await stub_of(channel).GetPayment(Get(), timeout=5)
    assert type(caught.value) is type(error)
    assert caught.value.message == "a"
    assert caught.value.metadata == error.metadata


async def test_plain_grpc_gets_the_same_error_as_a_status_with_details(
    double: PaymentDouble, server: RpcServer
) -> None:
    double.error = errors.NotLeader("not me", leader_id="n", leader_address="h:1")
    async with grpc.aio.insecure_channel(f"127.0.0.1:{server.port}") as plain:
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await stub_of(plain).GetPayment(Get(), timeout=5)
    assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
    details = dict(caught.value.trailing_metadata())["grpc-status-details-bin"]
    assert isinstance(details, bytes)
    error = errors.from_status(status_pb2.Status.FromString(details))
    assert isinstance(error, errors.NotLeader)
    assert error.leader_address == "h:1"


PAYMENT = "bookstore.v1.PaymentService"
CALLS_OF_TOOLS = [
    ("grpc.health.v1.Health/Check", health_pb2.HealthCheckRequest(service=PAYMENT).SerializeToString(), "OK"),
    ("grpc.health.v1.Health/Check", health_pb2.HealthCheckRequest(service="unknown").SerializeToString(), "NOT_FOUND"),
    ("grpc.health.v1.Health/List", b"", "UNIMPLEMENTED"),
    ("grpc.reflection.v1.ServerReflection/ServerReflectionInfo", b"", "UNIMPLEMENTED"),
    (f"{PAYMENT}/Nothing", b"", "UNIMPLEMENTED"),
    (f"{PAYMENT}/GetPayment", b"\xff", "INVALID_ARGUMENT"),
]


async def test_calls_of_grpc_tools_get_the_status_that_they_expect_and_leave_no_traceback(
    server: RpcServer, capsys: pytest.CaptureFixture[str]
) -> None:
    async with grpc.aio.insecure_channel(f"127.0.0.1:{server.port}") as plain:
        for method, request, expected in CALLS_OF_TOOLS:
            call: Any = plain.unary_unary(f"/{method}")(request, timeout=20)
            assert ((await call.code()).name, method) == (expected, method)
    assert "Traceback" not in "".join(capsys.readouterr())


async def test_an_unexpected_exception_becomes_internal_and_leaks_no_details(
    double: PaymentDouble, channel: Channel
) -> None:
    double.error = KeyError("4111111111111111")
    with pytest.raises(errors.Internal) as caught:
        await stub_of(channel).GetPayment(Get(), timeout=5)
    assert "4111" not in caught.value.message


async def test_a_deadline_fails_the_call_and_cancels_the_handler(double: PaymentDouble, channel: Channel) -> None:
    double.block()
    with pytest.raises(errors.DeadlineExceeded):
        await stub_of(channel).GetPayment(Get(), timeout=0.1)
    await asyncio.wait_for(double.cancelled.wait(), 5)


async def test_cancelling_the_caller_cancels_the_work(double: PaymentDouble, channel: Channel) -> None:
    double.block()
    call = asyncio.ensure_future(stub_of(channel).GetPayment(Get(), timeout=30))
    await asyncio.wait_for(double.entered.wait(), 5)
    call.cancel()
    await asyncio.wait_for(double.cancelled.wait(), 5)


async def test_a_timeout_is_mandatory(channel: Channel) -> None:
    with pytest.raises(TypeError, match="timeout"):
        await stub_of(channel).GetPayment(Get())


async def test_slow_calls_do_not_hold_up_quick_ones(double: PaymentDouble, channel: Channel) -> None:
    double.block(order_id="slow")
    slow = asyncio.ensure_future(stub_of(channel).GetPayment(Get(order_id="slow"), timeout=30))
    await asyncio.wait_for(double.entered.wait(), 5)
    response = await stub_of(channel).GetPayment(Get(order_id="quick"), timeout=5)
    assert response.order_id == "quick"
    assert not slow.done()
    slow.cancel()


async def test_large_concurrent_calls_are_split_into_several_messages(channel: Channel) -> None:
    """An oversized message would make gRPC close the stream and fail all calls on that stream."""
    # Send 128 calls at once, which is the limit for one client. Each call is as large as the largest order.
    order_id = "a" * 175_000
    calls = (stub_of(channel).GetPayment(Get(order_id=order_id), timeout=30) for _ in range(128))
    assert {response.order_id for response in await asyncio.gather(*calls)} == {order_id}


async def test_calls_in_flight_fail_immediately_when_the_peer_stops(double: PaymentDouble, server: RpcServer) -> None:
    double.block()
    channel = Channel(f"127.0.0.1:{server.port}")
    call = asyncio.ensure_future(stub_of(channel).GetPayment(Get(), timeout=30))
    await asyncio.wait_for(double.entered.wait(), 5)
    await server.stop(0)
    with pytest.raises(errors.Unavailable):
        await asyncio.wait_for(call, 5)
    await channel.close()


async def test_channel_reconnects_to_a_restarted_peer(double: PaymentDouble) -> None:
    first = await serve(double)
    address = f"127.0.0.1:{first.port}"
    channel = Channel(address)
    await stub_of(channel).GetPayment(Get(), timeout=5)
    await first.stop(0)
    with pytest.raises(errors.Unavailable):
        await stub_of(channel).GetPayment(Get(), timeout=5)
    second = await serve(double, address)

    async def has_reconnected() -> bool:
        try:
            await stub_of(channel).GetPayment(Get(), timeout=5)
        except errors.Unavailable:
            return False
        return True

    await eventually_async(has_reconnected, "the channel reconnects", 10)
    await channel.close()
    await second.stop(0)


async def test_a_stopping_server_closes_idle_streams_immediately(double: PaymentDouble, server: RpcServer) -> None:
    channel = Channel(f"127.0.0.1:{server.port}")
    await stub_of(channel).GetPayment(Get(), timeout=5)
    # If `stop` waited for the idle stream, it would take the full 60 s grace period, and this 10 s wait would fail.
    await asyncio.wait_for(server.stop(grace_s=60), 10)
    await channel.close()


async def test_a_stopping_server_lets_calls_in_flight_finish(double: PaymentDouble, server: RpcServer) -> None:
    double.block()
    channel = Channel(f"127.0.0.1:{server.port}")
    call = asyncio.ensure_future(stub_of(channel).GetPayment(Get(order_id=""), timeout=30))
    await asyncio.wait_for(double.entered.wait(), 5)
    stop = asyncio.ensure_future(server.stop(grace_s=60))

    async def refuses_new_calls() -> bool:
        async with contextlib.aclosing(Channel(f"127.0.0.1:{server.port}")) as other:
            try:
                await stub_of(other).GetPayment(Get(order_id="new"), timeout=5)
            except errors.Unavailable:
                return True
        return False

    # If the call were released earlier, it could finish before the shutdown begins.
    await eventually_async(refuses_new_calls, "the shutdown has begun")
    assert not stop.done()
    double.release()
    await asyncio.wait_for(call, 5)
    await asyncio.wait_for(stop, 10)
    await channel.close()


async def test_an_unresponsive_connection_is_replaced(double: PaymentDouble, server: RpcServer) -> None:
    """A running container's address can change, which leaves its old connections open but dead."""
    async with Relay(server.port) as relay:
        channel = Channel(relay.address)
        await stub_of(channel).GetPayment(Get(order_id="before"), timeout=20)
        relay.move()
        with pytest.raises(errors.Unavailable, match="silent"):
            await stub_of(channel).GetPayment(Get(order_id="lost"), timeout=20)
        response = await stub_of(channel).GetPayment(Get(order_id="after"), timeout=20)
        assert response.order_id == "after"
        await channel.close()


async def test_calls_stop_waiting_for_a_slow_handshake_but_do_not_start_another(server: RpcServer) -> None:
    """Repeated handshakes would keep a starved machine starved."""
    async with Relay(server.port) as relay, contextlib.aclosing(Channel(relay.address)) as channel:

        async def is_served() -> bool:
            with contextlib.suppress(errors.Unreachable):
                await stub_of(channel).GetPayment(Get(), timeout=20)
                return True
            return False

        relay.accepting.clear()
        with pytest.raises(errors.Unreachable, match="not connected after"):
            await stub_of(channel).GetPayment(Get(), timeout=20)
        # This delay is the fault.
        await asyncio.sleep(0.3)
        with pytest.raises(errors.Unreachable, match="still connecting"):
            await stub_of(channel).GetPayment(Get(), timeout=20)
        relay.accepting.set()
        await eventually_async(is_served, "the handshake completes")
        assert relay.connections == 1


async def test_a_caller_that_notices_its_connection_late_does_not_blame_the_peer(
    channel: Channel, monkeypatch: pytest.MonkeyPatch
) -> None:
    """gRPC connects on its own threads. On a busy machine, the event loop learns of that much later."""

    async def notice_late(_call: object) -> None:
        await asyncio.sleep(CONNECT_WAIT_S + PING_INTERVAL_S)

    await channel.peer.connection().channel_ready()
    monkeypatch.setattr("grpc.aio._call.StreamStreamCall.wait_for_connection", notice_late)
    monkeypatch.setattr("utils.rpc.stream.SILENCE_S_MAX", 3_600)
    assert (await stub_of(channel).GetPayment(Get(order_id="a"), timeout=20)).order_id == "a"


async def test_a_ping_finds_that_the_peer_has_stopped(server: RpcServer) -> None:
    async with contextlib.aclosing(Channel(f"127.0.0.1:{server.port}", pings_when_idle=False)) as channel:
        await server.stop(0)
        assert channel.failed_at is None
        channel.ping()
        await eventually_async(lambda: channel.failed_at is not None, "the failure is recorded")


async def test_a_connection_that_dies_while_idle_costs_no_call(
    server: RpcServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An executor that leads again calls the queue and the participants over the connections of its last term."""
    monkeypatch.setattr("utils.rpc.peer.IDLE_PING_INTERVAL_S", 0.1)
    async with Relay(server.port) as relay, contextlib.aclosing(Channel(relay.address)) as channel:
        await stub_of(channel).GetPayment(Get(order_id="before"), timeout=20)
        relay.move()
        # Polling could miss `failed_at`, because the next ping reconnects and clears it.
        await eventually_async(lambda: relay.connections > 1, "the dead connection is replaced without a call", 10)
        assert (await stub_of(channel).GetPayment(Get(order_id="after"), timeout=20)).order_id == "after"


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_calls_that_end_before_the_silence_limit_still_leave_a_dead_connection(
    server: RpcServer, monkeypatch: pytest.MonkeyPatch, is_cancelled: bool
) -> None:
    silence_s = notice_silence_quickly(monkeypatch)
    async with Relay(server.port) as relay, contextlib.aclosing(Channel(relay.address)) as channel:

        async def is_served(timeout_s: float = silence_s / 3) -> bool:
            with contextlib.suppress(errors.ServiceError, TimeoutError):
                async with asyncio.timeout(timeout_s if is_cancelled else None):
                    await stub_of(channel).GetPayment(Get(), timeout=20 if is_cancelled else timeout_s)
                    return True
            return False

        await eventually_async(is_served, "the first response")
        relay.move()
        assert not await is_served()
        await eventually_async(is_served, "a response on a new connection", 10)


@pytest.mark.parametrize("are_calls_recent", [True, False])
async def test_a_channel_lingers_only_while_several_recent_calls_are_in_flight(
    server: RpcServer, double: PaymentDouble, monkeypatch: pytest.MonkeyPatch, are_calls_recent: bool
) -> None:
    monkeypatch.setattr("utils.rpc.stream.LINGER_CALL_AGE_S_MAX", 3_600 if are_calls_recent else 0)
    channel = Channel(f"127.0.0.1:{server.port}", linger_s=3_600)
    stub = stub_of(channel)
    double.block("slow")
    slow = []
    for count in range(1, LINGER_CALLS_MIN + 1):
        slow.append(asyncio.ensure_future(stub.GetPayment(Get(order_id="slow"), timeout=30)))
        await double.called(count)
    if are_calls_recent:
        with pytest.raises((errors.DeadlineExceeded, errors.Unavailable)):
            await stub.GetPayment(Get(order_id="next"), timeout=0.1)
        assert double.calls == LINGER_CALLS_MIN
    else:
        assert (await stub.GetPayment(Get(order_id="next"), timeout=30)).order_id == "next"
    await channel.close()
    await asyncio.gather(*slow, return_exceptions=True)


async def test_a_peer_that_dies_during_a_write_fails_the_call_and_logs_no_error(server: RpcServer) -> None:
    # gRPC's threads decide whether the write or the read notices first. It is the write in most attempts.
    for _ in range(10):
        async with Relay(server.port) as relay, contextlib.aclosing(Channel(relay.address)) as channel:
            await stub_of(channel).GetPayment(Get(), timeout=30)
            with capture_logs() as lines:
                call = asyncio.ensure_future(stub_of(channel).GetPayment(Get(), timeout=30))
                await asyncio.sleep(0)
                relay.disconnect()
                time.sleep(0.02)  # noqa: ASYNC251 - the busy event loop is part of the fault
                with pytest.raises(errors.Unreachable) as caught:
                    await call
            assert not [line for line in lines if line["log_level"] == "error"]
            assert "Internal error" not in caught.value.message
            assert caught.value.outcome_unknown
