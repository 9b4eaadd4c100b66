"""Calls go around a link that stays faulty, and `status` names it."""

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator

import pytest
import structlog

from bookstore.operation.advice import advise
from bookstore.operation.links import faulty_links
from tests.support.rpc.serving import Get, stub_of
from tests.support.startup import WAITING, Startup, messages
from tests.unit.rpc.memory_network import DEAD, SILENT, SLOW, Host, MemoryNetwork
from utils.rpc import errors
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.rpc.replicas import ReplicaChannel

DATABASE = ("db1", "db2", "db3")
EXECUTORS = ("executor1", "executor2", "executor3")
FAST_S = 0.01
faults = pytest.mark.parametrize("fault", [DEAD, SILENT, SLOW], ids=["dead", "silent", "slow"])


@pytest.fixture
async def network(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[MemoryNetwork]:
    """db1 is the primary."""
    async with contextlib.AsyncExitStack() as stack:
        network = MemoryNetwork(monkeypatch, stack)
        network.add(*DATABASE, callees=EXECUTORS)
        network.add(*EXECUTORS, callees=(*DATABASE, "payment"))
        network.add("payment", callees=EXECUTORS)
        for replica in DATABASE[1:]:
            network.doubles[replica].error = errors.NotLeader("not me", leader_address="db1")
        yield network


def connect(
    network: MemoryNetwork, caller: str, nodes: tuple[str, ...] = DATABASE, kind: type = ClusterChannel
) -> object:
    origin = network.links[caller].origin if caller in network.links else Origin(caller)
    channel = kind(nodes, Host(caller), origin=origin)
    network.stack.push_async_callback(channel.close)
    return channel


async def latency_after(seconds: float, channel: object) -> float:
    """Keeps calling, and returns how long the first call after `seconds` takes. That is infinite if it fails."""
    now = asyncio.get_running_loop().time
    end = now() + seconds
    while True:
        began = now()
        try:
            await stub_of(channel).GetPayment(Get(order_id="a"), timeout=5)
            latency_s = now() - began
        except (errors.Unavailable, errors.DeadlineExceeded):
            latency_s = math.inf
        if began >= end:
            return latency_s
        await asyncio.sleep(0.1)


async def status() -> list[str]:
    clusters = {"db_node": DATABASE, "order_executor": EXECUTORS, "payment": ("payment",)}
    found = await advise(clusters, credentials=Host("owner"))
    return [advice.text.partition(" is down or slow")[0] for advice in found]


@faults
@pytest.mark.parametrize("link", [("orchestrator", "db1"), ("db1", "orchestrator")], ids=["requests", "responses"])
async def test_calls_go_around_a_faulty_link_until_it_recovers(
    network: MemoryNetwork, link: tuple[str, str], fault: float
) -> None:
    channel = connect(network, "orchestrator")
    await latency_after(1, channel)
    network.delays[link] = fault
    with structlog.testing.capture_logs() as logged:
        assert await latency_after(3, channel) < FAST_S
        assert await status() == ["The network from db1 to orchestrator"]
        assert await latency_after(10, channel) < FAST_S
    # `status` also calls methods that these fake nodes lack.
    events = [line["event"] for line in logged if "is not served here" not in line.get("why", "")]
    assert events == ["calls take a detour around a faulty link"]
    network.delays.clear()
    await asyncio.sleep(5)
    network.called.clear()
    await latency_after(3, channel)
    assert set(network.called) == {"GetPayment"}
    assert await status() == []


@faults
@pytest.mark.parametrize("kind", [ClusterChannel, ReplicaChannel])
async def test_a_single_process_is_reached_through_the_callers_peers(
    network: MemoryNetwork, kind: type, fault: float
) -> None:
    network.delays["executor1", "payment"] = fault
    assert await latency_after(3, connect(network, "executor1", ("payment",), kind)) < FAST_S
    assert await status() == ["The network from executor1 to payment"]


async def test_the_call_that_finds_a_silent_link_succeeds_too(network: MemoryNetwork) -> None:
    network.delays.update({("executor1", node): SILENT for node in DATABASE})
    assert await latency_after(0, connect(network, "executor1")) < 2.1
    assert await status() == ["The network from executor1 to db1, db2 and db3"]


async def test_a_detour_at_startup_warns_only_if_it_lasts(
    network: MemoryNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = Startup(monkeypatch)
    network.delays["orchestrator", "db1"] = SLOW
    with structlog.testing.capture_logs() as logged:
        assert await latency_after(3, connect(network, "orchestrator")) < FAST_S
        start.end_grace()
        await asyncio.sleep(5)
    assert messages(logged) == [WAITING, ("warning", "calls take a detour around a faulty link")]


async def test_status_names_a_link_from_its_second_brief_failure(network: MemoryNetwork) -> None:
    channel = connect(network, "orchestrator")
    for expected in ([], ["The network from db1 to orchestrator"]):
        network.delays["orchestrator", "db1"] = DEAD
        await latency_after(0.5, channel)
        network.delays.clear()
        await latency_after(4, channel)
        assert await status() == expected


async def test_calls_leave_a_relay_that_fails(network: MemoryNetwork) -> None:
    channel = connect(network, "orchestrator")
    for relay in ("db2", "db3", "db2"):
        network.delays.clear()
        network.delays.update({("orchestrator", "db1"): SILENT, (relay, "db1"): SILENT})
        assert await latency_after(4, channel) < FAST_S


async def test_the_callees_error_reaches_the_caller(network: MemoryNetwork) -> None:
    network.delays["orchestrator", "db1"] = DEAD
    network.doubles["db1"].error = errors.FailedPrecondition("no", reason="why")
    with pytest.raises(errors.FailedPrecondition) as raised:
        await latency_after(0, connect(network, "orchestrator"))
    assert raised.value.metadata == {"reason": "why"}


async def test_a_node_that_does_not_serve_links_is_no_relay(network: MemoryNetwork) -> None:
    network.add_without_links("db2")
    network.doubles["db2"].error = network.doubles["db3"].error
    network.delays["orchestrator", "db1"] = DEAD
    responses = await asyncio.gather(
        stub_of(connect(network, "orchestrator")).GetPayment(Get(order_id="a"), timeout=5), return_exceptions=True
    )
    assert [getattr(response, "order_id", response) for response in responses] == ["a"]


async def test_a_slow_process_causes_no_detour_and_no_blame_on_the_network(network: MemoryNetwork) -> None:
    network.delays.update({("db1", other): SLOW for other in (*network.servers, "owner")})
    # Jitter can make a relay a little faster.
    network.delays["db1", "executor1"] += 0.1
    with structlog.testing.capture_logs() as logged:
        await latency_after(10, connect(network, "executor1"))
    assert logged == []
    assert await status() == ["db1 responds slowly, which may delay orders. Check its CPU, its memory and its network."]


async def test_without_any_route_status_says_why_and_the_search_ends_with_the_calls(network: MemoryNetwork) -> None:
    network.delays.update({(executor, "payment"): SILENT for executor in EXECUTORS})
    assert await latency_after(5, connect(network, "executor1", ("payment",))) == math.inf
    assert await status() == ["The network from payment to executor1, executor2 and executor3"]
    await asyncio.sleep(5)
    network.called.clear()
    await asyncio.sleep(30)
    assert network.called == []


async def test_a_long_poll_on_a_working_link_raises_no_suspicion(network: MemoryNetwork) -> None:
    network.doubles["db1"].block("a")
    await latency_after(0, connect(network, "executor1"))
    assert network.called == ["GetPayment"]


@faults
@pytest.mark.parametrize("was_checked", [False, True], ids=["first check", "later check"])
async def test_status_names_a_link_that_no_call_needs_yet(
    network: MemoryNetwork, fault: float, was_checked: bool
) -> None:
    if was_checked:
        assert await status() == []
    network.delays["db3", "executor2"] = fault
    assert await status() == ["The network from db3 to executor2"]


@pytest.mark.parametrize(("delay_s", "is_kept"), [(SLOW, True), (SILENT, False)], ids=["slow", "silent"])
async def test_status_replaces_a_late_connection_only_if_it_is_silent(
    network: MemoryNetwork, delay_s: float, is_kept: bool
) -> None:
    """A new connection would be no faster, and would add to the load of a busy machine."""
    channel = Channel("db2", Host("db1"))
    network.stack.push_async_callback(channel.close)
    connection = channel.peer.connection()
    network.delays["db1", "db2"] = delay_s
    assert await status() == ["The network from db1 to db2"]
    assert (channel.peer.connection() is connection) == is_kept


@faults
async def test_the_records_of_health_name_a_faulty_link_that_calls_use(network: MemoryNetwork, fault: float) -> None:
    clusters = {"order_executor": EXECUTORS, "payment": ("payment",)}
    assert await faulty_links(clusters, Host("owner"), pings=False) == []
    # Only the owner pings, once for each node.
    assert network.called.count("Ping") == 4
    network.delays.update({(executor, "payment"): fault for executor in EXECUTORS})
    await latency_after(3, connect(network, "executor1", ("payment",)))
    [sentence] = await faulty_links(clusters, Host("owner"), pings=False)
    assert "executor1" in sentence
    assert "payment" in sentence


async def test_a_new_channel_avoids_a_node_that_another_has_found_silent(network: MemoryNetwork) -> None:
    network.delays.update({("db1", other): SILENT for other in network.servers})
    network.doubles["db2"].error = None
    assert await latency_after(0, connect(network, "executor1")) > 1
    assert await latency_after(0, connect(network, "executor1")) < FAST_S
