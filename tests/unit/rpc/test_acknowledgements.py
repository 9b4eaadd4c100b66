"""A verification service delays the acknowledgements of notifications, and no order or health check notices that."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import pytest

from tests.unit.rpc.memory_network import SILENT, Host, MemoryNetwork
from utils.clocks.vector_clock import VectorClock
from utils.pb import verification_pb2 as pb
from utils.pb.verification_pb2_grpc import VerificationPeerStub
from utils.rpc import errors
from utils.rpc.channel import Channel
from utils.rpc.stream import PING_INTERVAL_S, UNACKNOWLEDGED_MAX
from utils.verification import wire
from utils.verification.events import FRAUD_DETECTION, TRANSACTION_VERIFICATION, Event
from utils.verification.notifier import ACKNOWLEDGEMENT_DELAY_S, ATTEMPT_TIMEOUT_S, CALLS_MAX, Notifier
from utils.verification.peer import VerificationPeer
from utils.verification.runs import LocalRun, RunId, RunLimits

ROUND_TRIP_S = 0.002


class Services:
    """Transaction verification notifies fraud detection of event B."""

    def __init__(self, network: MemoryNetwork) -> None:
        self.network = network
        self.notifier = Notifier()
        network.stack.push_async_callback(self.notifier.close)
        self.start_receiver()

    def start_receiver(self, limits: RunLimits | None = None) -> None:
        self.receiver = VerificationPeer(FRAUD_DETECTION, limits=limits)
        self.network.stack.push_async_callback(self.receiver.close)
        self.network.add_without_links(FRAUD_DETECTION)
        self.receiver.add_to(self.network.servers[FRAUD_DETECTION])

    async def notify(self, number: int) -> None:
        """Returns when the receiver knows of the event."""
        run = run_after_b(number)
        self.notifier.notify_event(run, Event.B)
        await self.arrival(run)

    async def arrival(self, run: LocalRun) -> None:
        received = self.receiver.runs.get_or_create(run.run_id)
        assert received is not None
        await received.wait_for(Event.B)

    async def notify_often(self, count: int, every_s: float) -> float:
        """Returns the longest time that a notification took."""
        times_s = []

        async def notify(number: int) -> None:
            await asyncio.sleep(number * every_s)
            began_at = now()
            await self.notify(number)
            times_s.append(now() - began_at)

        await asyncio.gather(*map(notify, range(count)))
        await asyncio.sleep(3 * ATTEMPT_TIMEOUT_S)
        return max(times_s)

    def stub(self, delay_s: float = ACKNOWLEDGEMENT_DELAY_S) -> VerificationPeerStub:
        channel = Channel(FRAUD_DETECTION, acknowledgement_delay_s=delay_s)
        self.network.stack.push_async_callback(channel.close)
        return VerificationPeerStub(channel)


@pytest.fixture
async def services(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Services]:
    monkeypatch.setattr("utils.rpc.channel.credentials_for", lambda _: Host(TRANSACTION_VERIFICATION))
    async with contextlib.AsyncExitStack() as stack:
        yield Services(MemoryNetwork(monkeypatch, stack))


def now() -> float:
    return asyncio.get_running_loop().time()


def run_after_b(number: int) -> LocalRun:
    run = LocalRun(RunId(f"{number:032x}", "0" * 16), TRANSACTION_VERIFICATION, expires_at=now() + 60)
    run.deadline = now() + 30
    run.peers = {FRAUD_DETECTION: FRAUD_DETECTION}
    run.clock = VectorClock({TRANSACTION_VERIFICATION: 2})
    return run


def request(number: int) -> pb.NotifyRequest:
    return pb.NotifyRequest(notifications=[wire.notification(run_after_b(number))])


async def test_one_message_acknowledges_all_calls_of_the_delay(services: Services) -> None:
    stub = services.stub()
    began_at = now()

    async def acknowledged_after_s(number: int) -> float:
        await asyncio.sleep(number * 0.01)
        await stub.Notify(request(number), timeout=1)
        return now() - began_at

    times_s = await asyncio.gather(*map(acknowledged_after_s, range(10)))
    assert times_s == pytest.approx([ACKNOWLEDGEMENT_DELAY_S + ROUND_TRIP_S] * 10)


async def test_a_caller_that_asks_for_no_delay_gets_none(services: Services) -> None:
    began_at = now()
    await services.stub(delay_s=0).Notify(request(0), timeout=1)
    assert now() - began_at == pytest.approx(ROUND_TRIP_S)


async def test_a_response_with_news_and_an_error_do_not_wait(services: Services) -> None:
    services.start_receiver(RunLimits(pending_max=0))
    stub = services.stub()
    began_at = now()
    assert (await stub.Notify(request(0), timeout=1)).send_again == [0]
    with pytest.raises(errors.InvalidArgument):
        await stub.Stop(pb.StopRequest(), timeout=1)
    assert now() - began_at == pytest.approx(2 * ROUND_TRIP_S)


@pytest.mark.parametrize("every_s", [0.0003, 0.02, 0.4], ids=["a burst", "a steady load", "lone orders"])
async def test_no_notification_waits_or_is_repeated_and_the_peer_stays_healthy(
    services: Services, every_s: float
) -> None:
    channel = Channel(FRAUD_DETECTION)
    services.network.stack.push_async_callback(channel.close)
    suspicions: list[float] = []
    channel.peer.health.on_late.append(lambda: suspicions.append(now()))
    assert await services.notify_often(3 * CALLS_MAX, every_s) < ROUND_TRIP_S
    assert len(services.network.called) == 3 * CALLS_MAX
    assert (suspicions, channel.failed_at, channel.peer.growth_s) == ([], None, 0)


async def test_a_slow_peer_keeps_its_whole_timeout(services: Services) -> None:
    one_way_s = 0.45 * ATTEMPT_TIMEOUT_S
    services.network.delays[TRANSACTION_VERIFICATION, FRAUD_DETECTION] = one_way_s
    services.network.delays[FRAUD_DETECTION, TRANSACTION_VERIFICATION] = one_way_s
    await services.notify_often(1, every_s=0)
    assert services.network.called == ["Notify"]


async def test_a_stopping_peer_sends_its_acknowledgements_first(services: Services) -> None:
    acknowledged = asyncio.create_task(services.stub().Notify(request(0), timeout=1))
    began_at = now()
    await services.arrival(run_after_b(0))
    services.network.servers[FRAUD_DETECTION]._stopping.set()
    await acknowledged
    assert now() - began_at == pytest.approx(ROUND_TRIP_S)


async def test_a_peer_that_hangs_before_its_acknowledgement_gets_the_notification_after_its_restart(
    services: Services,
) -> None:
    link = (FRAUD_DETECTION, TRANSACTION_VERIFICATION)
    await services.notify(0)
    services.network.delays[link] = SILENT
    await asyncio.sleep(3 * ATTEMPT_TIMEOUT_S)
    services.start_receiver()
    await asyncio.sleep(3 * ATTEMPT_TIMEOUT_S)
    del services.network.delays[link]
    await asyncio.wait_for(services.arrival(run_after_b(0)), 10)


def test_the_limits_fit_together() -> None:
    assert ACKNOWLEDGEMENT_DELAY_S < PING_INTERVAL_S
    assert UNACKNOWLEDGED_MAX < CALLS_MAX
