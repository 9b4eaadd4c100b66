"""Calls outlast a slow link while their bytes move, and a peer that keeps responding late gets more time."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import pytest

from tests.support.rpc.serving import Get, stub_of
from tests.unit.rpc.memory_network import SILENT, Host, MemoryNetwork
from utils.pb.fragment_pb2 import Fragment
from utils.pb.multiplex_pb2 import Outcome, OutcomeBatch
from utils.rpc import errors
from utils.rpc.channel import Channel
from utils.rpc.fragments import Reassembly
from utils.rpc.stream import PING_INTERVAL_S, SILENCE_S_MAX
from utils.rpc.transport import MESSAGE_BYTES_MAX
from utils.runtime.delays import ProcessDelay

TWO_MBIT_PER_S = 250_000
# The payment double returns the order id, so this takes 4 s in each direction.
LARGE = "x" * 1_000_000


@pytest.fixture
async def network(monkeypatch: pytest.MonkeyPatch) -> MemoryNetwork:
    network = MemoryNetwork(monkeypatch, contextlib.AsyncExitStack())
    network.add_without_links("payment")
    network.bandwidth = TWO_MBIT_PER_S
    return network


@pytest.fixture
async def channel(network: MemoryNetwork) -> AsyncIterator[Channel]:
    async with contextlib.aclosing(Channel("payment", Host("caller"), pings_when_idle=False)) as channel:
        yield channel


async def echo(channel: Channel, text: str, timeout_s: float = 1) -> str:
    return (await stub_of(channel).GetPayment(Get(order_id=text), timeout=timeout_s)).order_id


def now() -> float:
    return asyncio.get_running_loop().time()


async def test_a_large_call_and_one_behind_it_outlast_their_timeouts(network: MemoryNetwork, channel: Channel) -> None:
    began = now()
    assert await asyncio.gather(echo(channel, LARGE), echo(channel, "small")) == [LARGE, "small"]
    assert now() - began == pytest.approx(8, abs=0.1)
    assert network.doubles["payment"].calls == 2


@pytest.mark.parametrize("direction", ["requests", "responses"])
async def test_a_burst_of_small_messages_outlasts_the_ping_behind_it(
    network: MemoryNetwork, channel: Channel, direction: str
) -> None:
    network.bandwidth = TWO_MBIT_PER_S / 8
    request, response = (LARGE[:3_000], "a") if direction == "requests" else ("a", LARGE[:3_000])
    network.doubles["payment"].respond_with = response
    calls = []
    for _ in range(50):
        calls.append(asyncio.create_task(echo(channel, request, timeout_s=60)))
        await asyncio.sleep(0.005)
    assert await asyncio.gather(*calls) == [response] * 50
    assert now() > 2 * SILENCE_S_MAX


async def test_the_transfers_of_others_do_not_prolong_a_stuck_call(network: MemoryNetwork, channel: Channel) -> None:
    network.doubles["payment"].block("stuck")
    stuck = asyncio.create_task(echo(channel, "stuck"))
    while not stuck.done():
        await echo(channel, LARGE[:100_000])
    with pytest.raises(errors.DeadlineExceeded):
        await stuck
    assert now() < 3


async def test_a_call_times_out_once_its_bytes_stop(network: MemoryNetwork, channel: Channel) -> None:
    call = asyncio.create_task(echo(channel, LARGE))
    await asyncio.sleep(2)
    network.delays["payment", "caller"] = SILENT
    with pytest.raises(errors.DeadlineExceeded):
        await call
    assert 2.5 < now() < 3.1


def test_fragments_cannot_exceed_the_limit_of_a_message() -> None:
    reassembly = Reassembly()
    assert reassembly.add(Fragment(data=bytes(MESSAGE_BYTES_MAX))) is None
    with pytest.raises(ValueError, match="more than"):
        reassembly.add(Fragment(data=b"x", is_last=True))


async def seconds_to_notice_silence(network: MemoryNetwork, channel: Channel) -> float:
    network.delays["caller", "payment"] = SILENT
    began = now()
    with pytest.raises(errors.Unreachable, match="silent") as raised:
        await echo(channel, "a", timeout_s=60)
    assert raised.value.timed_out
    del network.delays["caller", "payment"]
    return now() - began


@pytest.mark.parametrize("recovers", [True, False])
async def test_a_peer_that_was_silent_gets_no_more_time(
    network: MemoryNetwork, channel: Channel, recovers: bool
) -> None:
    for _ in range(5):
        assert await seconds_to_notice_silence(network, channel) == pytest.approx(SILENCE_S_MAX, abs=0.1)
        if recovers:
            await echo(channel, "a")


async def test_a_peer_that_keeps_responding_late_gets_more_time(network: MemoryNetwork, channel: Channel) -> None:
    for delay_s in [1.2] * 8 + [3] * 3:
        network.delays["payment", "caller"] = delay_s
        assert await echo(channel, "a", timeout_s=60) == "a"


async def test_the_outcomes_of_earlier_calls_do_not_hide_that_later_ones_are_swallowed(
    network: MemoryNetwork, channel: Channel
) -> None:
    network.doubles["payment"].block("stuck")
    polls = [asyncio.create_task(echo(channel, "stuck", timeout_s=60)) for _ in range(20)]
    await asyncio.sleep(0.1)
    pipe = channel.peer._stream._exchange._responses
    for number in range(1, 20):
        outcome = OutcomeBatch(outcomes=[Outcome(id=number, response=b"")])
        asyncio.get_running_loop().call_later(number / 3, pipe.send, outcome)
    assert await seconds_to_notice_silence(network, channel) <= SILENCE_S_MAX + 2 * PING_INTERVAL_S
    await asyncio.gather(*polls, return_exceptions=True)


async def test_the_callers_own_pause_does_not_count_as_the_peers_silence(
    network: MemoryNetwork, channel: Channel
) -> None:
    network.delays["payment", "caller"] = 0.1
    call = asyncio.create_task(echo(channel, "small", timeout_s=60))
    await asyncio.sleep(0.01)
    asyncio.get_running_loop().stall(2 * SILENCE_S_MAX)
    assert await call == "small"


async def test_a_starved_caller_waits_longer_for_a_silent_peer_but_not_beyond_its_deadline(
    network: MemoryNetwork, channel: Channel, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ProcessDelay, "growth_s", 4)
    network.delays["caller", "payment"] = 3
    with pytest.raises(errors.DeadlineExceeded):
        await echo(channel, "a", timeout_s=2)
    assert now() == pytest.approx(2)
    assert await echo(channel, "a", timeout_s=4) == "a"
