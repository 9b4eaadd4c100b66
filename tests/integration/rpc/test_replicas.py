"""A ReplicaChannel keeps to one replica, and leaves it only if it is unreachable, silent or stopping."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.identities import Identities
from tests.support.relay import Relay, notice_silence_quickly
from tests.support.rpc.payment_double import PaymentDouble
from tests.support.rpc.serving import serve
from tests.support.waiting import eventually_async
from utils.pb import payment_pb2, payment_pb2_grpc
from utils.rpc import errors, names, peer, replicas
from utils.rpc.replicas import ReplicaChannel
from utils.rpc.server import RpcServer


@dataclass
class Replica:
    double: PaymentDouble
    server: RpcServer
    relay: Relay


@dataclass
class Pair:
    channel: ReplicaChannel
    chosen: Replica
    other: Replica


class Dns:
    """Stands in for the name server. An exception as the answer is raised, and None never arrives."""

    def __init__(self) -> None:
        self.answer: list[str] | OSError | None = []
        self.queries = 0

    async def resolve(self, name: str) -> list[str]:
        self.queries += 1
        if self.answer is None:
            await asyncio.Event().wait()
        if isinstance(self.answer, OSError):
            raise self.answer
        return self.answer or []

    async def is_queried_again(self) -> None:
        queries = self.queries
        await eventually_async(lambda: self.queries > queries, "another DNS query")


async def call(channel: ReplicaChannel, order_id: str = "a") -> None:
    request = payment_pb2.GetPaymentRequest(order_id=order_id)
    await payment_pb2_grpc.PaymentServiceStub(channel).GetPayment(request, timeout=20)


@pytest.fixture(autouse=True)
def refresh_quickly(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replicas, "REFRESH_S", 0.05)
    monkeypatch.setattr(names, "REFRESH_S_MIN", 0.01)
    monkeypatch.setattr(peer, "IDLE_PING_INTERVAL_S", 0.05)


@pytest.fixture
def dns(monkeypatch: pytest.MonkeyPatch) -> Dns:
    dns = Dns()
    monkeypatch.setattr(names, "resolve", dns.resolve)
    return dns


@pytest.fixture
async def pair(dns: Dns) -> AsyncIterator[Pair]:
    async with AsyncExitStack() as stack:
        both = []
        for double in (PaymentDouble(), PaymentDouble()):
            server = await serve(double)
            stack.push_async_callback(server.stop, 0)
            both.append(Replica(double, server, await stack.enter_async_context(Relay(server.port))))
        dns.answer = [replica.relay.address for replica in both]
        channel = await stack.enter_async_context(aclosing(ReplicaChannel(["dns:///payment:50053"])))
        await call(channel)
        yield Pair(channel, *sorted(both, key=lambda replica: -replica.double.calls))


async def test_the_first_choice_is_random() -> None:
    chosen = set()
    for _ in range(40):
        async with aclosing(ReplicaChannel(["127.0.0.1:1", "127.0.0.1:2"])) as channel:
            chosen.add((await channel.choose(timeout_s=1)).address)
    assert len(chosen) == 2


@pytest.mark.parametrize("error", [errors.Unavailable("no database"), errors.Unreachable("its own peer is down")])
async def test_a_replica_that_returns_unavailable_is_kept(pair: Pair, error: Exception) -> None:
    pair.chosen.double.error = error
    for _ in range(3):
        with pytest.raises(errors.Unavailable) as caught:
            await call(pair.channel)
        assert type(caught.value) is errors.Unavailable
    assert pair.other.double.calls == 0


async def test_a_replica_that_has_lost_its_dependency_can_be_left(pair: Pair) -> None:
    both = {replica.relay.address: replica for replica in (pair.chosen, pair.other)}
    async with aclosing(ReplicaChannel(list(both), leaves_on_error=True)) as channel:
        broken = both.pop((await channel.choose(timeout_s=1)).address)
        broken.double.error = errors.Unavailable("Stripe cannot be reached")
        with pytest.raises(errors.Unavailable):
            await call(channel)
        (healthy,) = both.values()
        healthy.double.calls = 0
        await call(channel)
    assert healthy.double.calls == 1


async def test_a_call_moves_from_a_silent_replica_and_returns_only_when_the_other_fails(
    pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = await pair.channel.choose(timeout_s=1)
    pair.chosen.relay.die()
    with monkeypatch.context() as patch:
        notice_silence_quickly(patch)
        await call(pair.channel)
    pair.chosen.relay.move()
    await eventually_async(lambda: first.failed_at is None, "the replica answers a ping")
    await call(pair.channel)
    assert (pair.chosen.double.calls, pair.other.double.calls) == (1, 2)
    await pair.other.server.stop(0)
    await call(pair.channel)
    assert pair.chosen.double.calls == 2


async def test_a_stopping_replica_finishes_its_calls_while_new_ones_go_elsewhere(pair: Pair) -> None:
    pair.chosen.double.block("slow")
    slow = asyncio.create_task(call(pair.channel, "slow"))
    await pair.chosen.double.entered.wait()
    stopping = asyncio.create_task(pair.chosen.server.stop(60))
    await call(pair.channel)
    pair.chosen.double.release()
    await asyncio.gather(slow, stopping)
    assert pair.other.double.calls == 1


async def test_a_call_fails_when_every_replica_is_down(pair: Pair) -> None:
    await pair.chosen.server.stop(0)
    await pair.other.server.stop(0)
    with pytest.raises(errors.Unreachable):
        await call(pair.channel)


async def test_a_caller_can_leave_a_replica_unless_no_other_is_live(pair: Pair) -> None:
    first = await pair.channel.choose(timeout_s=1)
    pair.channel.leave(first)
    pair.channel.leave(first)
    second = await pair.channel.choose(timeout_s=1)
    assert second.address == pair.other.relay.address
    await pair.chosen.server.stop(0)
    await eventually_async(lambda: first.failed_at is not None, "the failure is noticed")
    pair.channel.leave(second)
    assert await pair.channel.choose(timeout_s=1) is second


@pytest.mark.parametrize("answer", [socket.gaierror(socket.EAI_AGAIN, "down"), None], ids=["fails", "hangs"])
async def test_the_last_known_replicas_serve_while_dns_is_down(pair: Pair, dns: Dns, answer: OSError | None) -> None:
    dns.answer = answer
    await dns.is_queried_again()
    await pair.chosen.server.stop(0)
    await call(pair.channel)
    assert pair.other.double.calls == 1


async def test_the_replicas_of_a_removed_name_serve_until_they_fail(pair: Pair, dns: Dns) -> None:
    dns.answer = socket.gaierror(socket.EAI_NONAME, "no such name")
    await dns.is_queried_again()
    await pair.chosen.server.stop(0)
    await call(pair.channel)
    await dns.is_queried_again()
    assert [channel.address for channel in await pair.channel.replicas(timeout_s=20)] == [pair.other.relay.address]


async def test_a_name_without_addresses_is_unreachable_until_it_has_one(pair: Pair, dns: Dns) -> None:
    dns.answer = socket.gaierror("no such name")
    async with aclosing(ReplicaChannel(["dns:///payment:50053"])) as channel:
        with pytest.raises(errors.Unreachable, match="no address"):
            await call(channel)
        dns.answer = [pair.other.relay.address]
        for _ in range(3):
            await dns.is_queried_again()
        await call(channel)


async def test_a_replica_that_leaves_dns_finishes_its_calls_and_is_then_closed(pair: Pair, dns: Dns) -> None:
    first = await pair.channel.choose(timeout_s=1)
    pair.chosen.double.block("slow")
    slow = asyncio.create_task(call(pair.channel, "slow"))
    await pair.chosen.double.entered.wait()
    dns.answer = [pair.other.relay.address]
    for _ in range(2):
        await dns.is_queried_again()
    await call(pair.channel)
    pair.chosen.double.release()
    await slow
    assert pair.other.double.calls == 1
    with pytest.raises(errors.Unreachable, match="closed"):
        await first.call("/any", b"", timeout_s=1)


async def test_tls_verifies_the_name_although_the_channel_connects_to_an_ip_address(tmp_path: Path) -> None:
    identities = Identities(tmp_path)
    server = await serve(PaymentDouble(), credentials=identities.of("payment/payment-service"))
    caller = identities.of("operator/operator")
    async with aclosing(ReplicaChannel([f"dns:///localhost:{server.port}"], caller)) as channel:
        await call(channel)
        assert (await channel.choose(timeout_s=1)).address == f"localhost@127.0.0.1:{server.port}"
    async with aclosing(ReplicaChannel([f"suggestions@127.0.0.1:{server.port}"], caller)) as channel:
        with pytest.raises(errors.Unreachable, match=r"(?i)name"):
            await call(channel)
    await server.stop(0)
