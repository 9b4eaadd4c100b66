"""A lost message arrives when TCP would have retransmitted it."""

import asyncio
import os
import random
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from lab.faults import packet_loss
from lab.faults.in_network import _lossy_app
from lab.faults.links import LocalLinks
from lab.faults.packet_loss import Link


class Clock:
    def __init__(self) -> None:
        self.now = 0.0

    def monotonic(self) -> float:
        return self.now

    async def sleep(self, delay_s: float) -> None:
        self.now += delay_s


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(packet_loss, "time", clock)
    monkeypatch.setattr(packet_loss, "asyncio", clock)
    monkeypatch.setattr(packet_loss, "random", random.Random(1))
    return clock


async def delays_s(clock: Clock, file: Path, *, interval_s: float) -> list[float]:
    """Returns how late each of 1,000 messages arrives on a slow network."""
    incoming = Link(file).incoming()
    delays = []
    with packet_loss.losing(file, os.getpid(), incoming_percent=25, outgoing_percent=25):
        for number in range(1_000):
            sent_at = number * interval_s
            clock.now = max(clock.now, sent_at)
            await incoming.deliver()
            delays.append(round(clock.now - sent_at, 3))
    return delays


async def test_a_slow_network_delays_a_quarter_of_the_messages_by_doubling_timeouts(
    clock: Clock, tmp_path: Path
) -> None:
    delays = await delays_s(clock, tmp_path / "link", interval_s=60)
    assert 700 < delays.count(0) < 800
    assert sorted(set(delays))[:4] == [0, 0.2, 0.6, 1.4]


async def test_a_busy_stream_does_not_fall_ever_further_behind(clock: Clock, tmp_path: Path) -> None:
    delays = await delays_s(clock, tmp_path / "link", interval_s=0.01)
    assert min(delays[500:]) == 0


@pytest.mark.parametrize("has_left", [False, True])
async def test_a_held_request_arrives_only_if_its_client_still_waits(tmp_path: Path, has_left: bool) -> None:
    arrived = []

    async def app(scope: Any, receive: Any, send: Any) -> None:
        arrived.append((await receive())["body"])

    serve = _lossy_app(app, Link(tmp_path / "link"))
    client: asyncio.Queue[Any] = asyncio.Queue()
    client.put_nowait({"type": "http.request", "body": b"a checkout"})
    with packet_loss.losing(tmp_path / "link", os.getpid(), incoming_percent=100, outgoing_percent=100):
        serving = asyncio.ensure_future(serve({}, client.get, AsyncMock()))
        await asyncio.sleep(0)
        if has_left:
            client.put_nowait({"type": "http.disconnect"})
    await serving
    assert arrived == ([] if has_left else [b"a checkout"])


def test_a_fault_survives_a_restart_of_its_process_but_not_of_the_launcher(tmp_path: Path) -> None:
    links = LocalLinks(tmp_path)
    process = SimpleNamespace(name="db-node1", protocol="grpc", pid=os.getpid(), wrapped=lambda *_: nullcontext())
    file = tmp_path / "db-node1.link"
    Link(file)
    with links.losing(process, 100, 100):
        assert Link(file).outgoing().loss_percent == 100
        with links.hooked([process]):
            assert Link(file).outgoing().loss_percent == 0
