"""A cluster channel finds the leader within the timeout, even if some nodes are down."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from tests.support.rpc.payment_double import PaymentDouble
from tests.support.rpc.serving import Get, serve, stub_of
from utils.rpc import errors
from utils.rpc.cluster import ClusterChannel
from utils.rpc.server import RpcServer


class Cluster:
    def __init__(self, doubles: list[PaymentDouble], servers: list[RpcServer]) -> None:
        self.doubles = doubles
        self.servers = servers
        self.addresses = [f"127.0.0.1:{server.port}" for server in servers]

    def elect(self, leader: int | None) -> None:
        address = "" if leader is None else self.addresses[leader]
        for number, double in enumerate(self.doubles):
            double.error = None if number == leader else errors.NotLeader("not me", leader_address=address)


@pytest.fixture
async def cluster() -> AsyncIterator[Cluster]:
    doubles = [PaymentDouble() for _ in range(3)]
    cluster = Cluster(doubles, [await serve(double) for double in doubles])
    yield cluster
    for server in cluster.servers:
        await server.stop(0)


@pytest.fixture
async def channel(cluster: Cluster) -> AsyncIterator[ClusterChannel]:
    channel = ClusterChannel(cluster.addresses)
    yield channel
    await channel.close()


async def test_redirect_is_followed_and_remembered(cluster: Cluster, channel: ClusterChannel) -> None:
    cluster.elect(2)
    for _ in range(3):
        await stub_of(channel).GetPayment(Get(), timeout=5)
    assert [double.calls for double in cluster.doubles] == [1, 0, 3]


async def test_leader_outside_the_known_addresses_is_reached_by_its_redirect(cluster: Cluster) -> None:
    cluster.elect(2)
    channel = ClusterChannel(cluster.addresses[:1])
    await stub_of(channel).GetPayment(Get(), timeout=5)
    assert cluster.doubles[2].calls == 1
    await channel.close()


async def test_leader_with_an_unreachable_advertised_address_is_found_at_its_known_address(
    cluster: Cluster, channel: ClusterChannel
) -> None:
    """Nodes in containers redirect clients to container names, which the host cannot resolve.

    A client on the host must use the containers' published ports instead.
    """
    cluster.elect(2)
    for follower in cluster.doubles[:2]:
        follower.error = errors.NotLeader("not me", leader_address="localhost:9")
    await stub_of(channel).GetPayment(Get(), timeout=20)
    assert cluster.doubles[2].calls == 1


async def test_dead_node_is_skipped(cluster: Cluster, channel: ClusterChannel) -> None:
    cluster.elect(1)
    await cluster.servers[0].stop(0)
    await stub_of(channel).GetPayment(Get(), timeout=5)
    assert cluster.doubles[1].calls == 1


async def test_node_that_rejects_valid_certificates_is_skipped(cluster: Cluster, channel: ClusterChannel) -> None:
    """The old leader's clock has jumped, so it rejects valid certificates as expired.

    The other nodes have elected a new leader, but connections to the old leader stay open.
    """
    cluster.elect(1)
    cluster.doubles[0].error = errors.Unauthenticated("the certificate expired")
    for _ in range(2):
        await stub_of(channel).GetPayment(Get(), timeout=5)
    assert [double.calls for double in cluster.doubles] == [1, 2, 0]


async def test_call_waits_for_an_election(cluster: Cluster, channel: ClusterChannel) -> None:
    cluster.elect(None)
    call = asyncio.ensure_future(stub_of(channel).GetPayment(Get(order_id="a"), timeout=20))
    await asyncio.wait_for(cluster.doubles[1].called(3), 10)
    cluster.elect(1)
    assert (await call).order_id == "a"


async def test_without_a_leader_the_call_raises_unavailable_at_its_deadline(
    cluster: Cluster, channel: ClusterChannel
) -> None:
    cluster.elect(None)
    with pytest.raises(errors.Unavailable, match="no leader"):
        await stub_of(channel).GetPayment(Get(), timeout=0.3)


async def test_a_timeout_during_a_retry_reports_the_full_timeout_and_the_previous_error(
    cluster: Cluster, channel: ClusterChannel
) -> None:
    cluster.elect(1)
    cluster.doubles[1].block()
    with pytest.raises(errors.Unavailable, match=r"within 0\.300 s: not me"):
        await stub_of(channel).GetPayment(Get(), timeout=0.3)


async def test_an_error_from_the_leader_is_not_retried(cluster: Cluster, channel: ClusterChannel) -> None:
    for double in cluster.doubles:
        double.error = errors.FailedPrecondition("no")
    with pytest.raises(errors.FailedPrecondition):
        await stub_of(channel).GetPayment(Get(), timeout=5)
    assert sum(double.calls for double in cluster.doubles) == 1


async def test_a_refusal_is_final_if_no_earlier_try_has_arrived(cluster: Cluster, channel: ClusterChannel) -> None:
    cluster.elect(2)
    await cluster.servers[0].stop(0)
    cluster.doubles[2].error = errors.ResourceExhausted("full")
    with pytest.raises(errors.ResourceExhausted) as raised:
        await stub_of(channel).GetPayment(Get(), timeout=20)
    assert not raised.value.outcome_unknown


@pytest.mark.parametrize("refusal", [errors.ResourceExhausted("full"), errors.NotLeader("not me")])
async def test_no_refusal_settles_a_request_that_has_lost_its_response(
    cluster: Cluster, channel: ClusterChannel, refusal: errors.ServiceError
) -> None:
    first, *others = cluster.doubles
    first.block()
    for double in others:
        double.error = refusal
    call = asyncio.ensure_future(stub_of(channel).GetPayment(Get(), timeout=60))
    await first.entered.wait()
    await cluster.servers[0].stop(0)
    await asyncio.wait_for(others[0].called(2), 20)
    others[0].error = errors.FailedPrecondition("no")
    with pytest.raises(errors.FailedPrecondition) as raised:
        await call
    assert raised.value.outcome_unknown


async def test_a_call_leaves_a_node_that_answers_only_pings(cluster: Cluster) -> None:
    cluster.doubles[0].block("a")
    channel = ClusterChannel(cluster.addresses, try_timeout_s=0.2)
    assert (await stub_of(channel).GetPayment(Get(order_id="a"), timeout=20)).order_id == "a"
    await channel.close()
