"""All channels to an address share one connection, which follows the peer's name and survives an outage of DNS."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing, suppress
from pathlib import Path
from unittest import mock

import pytest

from tests.support.identities import Identities
from tests.support.relay import Relay, notice_silence_quickly
from tests.support.rpc.payment_double import PaymentDouble
from tests.support.rpc.serving import Get, serve, stub_of
from tests.support.waiting import eventually_async
from utils.rpc import errors, names
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.replicas import ReplicaChannel


@pytest.fixture
def double() -> PaymentDouble:
    return PaymentDouble()


@pytest.fixture
async def relay(double: PaymentDouble) -> AsyncIterator[Relay]:
    server = await serve(double)
    async with Relay(server.port) as relay:
        yield relay
    await server.stop(0)


@pytest.fixture
def dns(monkeypatch: pytest.MonkeyPatch, relay: Relay) -> mock.AsyncMock:
    dns = mock.AsyncMock(return_value=[f"peer.invalid@{relay.address}"])
    monkeypatch.setattr(names, "resolve", dns)
    monkeypatch.setattr(names, "REFRESH_S_MIN", 0.01)
    return dns


async def is_served(channel: Channel | ClusterChannel | ReplicaChannel) -> bool:
    with suppress(errors.Unavailable):
        return (await stub_of(channel).GetPayment(Get(order_id="a"), timeout=20)).order_id == "a"
    return False


async def test_channels_share_a_connection_until_the_last_one_closes(relay: Relay) -> None:
    for channel in (Channel(relay.address), ClusterChannel([relay.address]), ReplicaChannel([relay.address])):
        assert await is_served(channel)
        await channel.close()
    assert relay.connections == 1
    async with aclosing(Channel(relay.address)) as channel:
        assert await is_served(channel)
    assert relay.connections == 2


async def test_closing_a_channel_ends_only_its_own_calls(relay: Relay, double: PaymentDouble) -> None:
    double.block("a")
    async with aclosing(Channel(relay.address)) as first, aclosing(Channel(relay.address)) as second:
        calls = asyncio.gather(is_served(first), is_served(second))
        await double.called(2)
        await first.close()
        await asyncio.wait_for(double.cancelled.wait(), 20)
        double.release()
        assert await calls == [False, True]


async def test_a_silent_connection_is_replaced_while_dns_is_down(
    relay: Relay, dns: mock.AsyncMock, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with aclosing(ClusterChannel(["peer.invalid:1"])) as channel:
        await eventually_async(lambda: dns.await_count, "the name is resolved in advance")
        dns.side_effect = OSError("DNS is down")
        assert await is_served(channel)
        notice_silence_quickly(monkeypatch)
        relay.move()
        assert await is_served(channel)


async def test_calls_follow_a_name_although_another_node_has_its_old_address(dns: mock.AsyncMock) -> None:
    moved = PaymentDouble()
    server = await serve(moved)
    async with aclosing(Channel("peer.invalid:1")) as channel:
        await eventually_async(lambda: dns.await_count, "the name is resolved in advance")
        dns.return_value = [f"peer.invalid@127.0.0.1:{server.port}"]

        async def has_followed() -> bool:
            return await is_served(channel) and moved.calls > 0

        await eventually_async(has_followed, "a call reaches the new address")
    await server.stop(0)


async def test_every_address_of_a_name_is_tried_and_tls_verifies_the_name(dns: mock.AsyncMock, tmp_path: Path) -> None:
    identities = Identities(tmp_path)
    server = await serve(PaymentDouble(), credentials=identities.of("payment/payment-service"))
    dns.return_value = [f"localhost@[::1]:{server.port}", f"localhost@127.0.0.1:{server.port}"]
    async with aclosing(Channel(f"localhost:{server.port}", identities.of("operator/operator"))) as channel:
        await eventually_async(lambda: dns.await_count, "the name is resolved in advance")
        assert await is_served(channel)
    await server.stop(0)
