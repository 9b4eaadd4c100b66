"""A partition stops the messages of a running process, without a restart, and delivers them when it ends."""

import asyncio
import contextlib
import os
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any, NamedTuple

import httpx
import pytest
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
from grpc_health.v1.health_pb2_grpc import HealthStub

from bookstore.launcher.ports import is_in_use
from bookstore.launcher.supervisor import Supervisor
from bookstore.launcher.system import ProcessSpec, free_ports
from lab.faults.fault import Fault, FaultKind
from lab.faults.injector import Faults
from lab.faults.links import LocalLinks
from lab.faults.packet_loss import Link
from tests.integration.bookstore.fake_prober import WAIT_S, FakeProber
from tests.support.waiting import eventually_async
from tests.support.wording import Containing
from utils.cluster.topology import HOST
from utils.pb.links_pb2 import PingRequest, PingResponse
from utils.pb.links_pb2_grpc import LinkServiceServicer
from utils.pb.multiplex_pb2 import CallBatch
from utils.pb.multiplex_pb2_grpc import MultiplexServiceStub
from utils.pb.servicers import add_servicers
from utils.rpc.server import RpcServer
from utils.rpc.transport import open_channel

NAME = "victim"
CALLER = "tests.integration.lab.caller"
WAYS = {"multiplexed", "plain"}
# A response that is wrongly let through takes a few milliseconds.
SILENCE_S = 0.3


class Ping(NamedTuple):
    how: str
    began_at: float
    succeeded_at: float


class Peer(LinkServiceServicer):
    def __init__(self) -> None:
        self.pings: list[Ping] = []

    async def Ping(self, request: PingRequest, context: Any) -> PingResponse:
        how, began_at, succeeded_at = request.detoured_caller.split()
        self.pings.append(Ping(how, float(began_at), float(succeeded_at)))
        return PingResponse()

    def ways(self, condition: Callable[..., bool]) -> set[str]:
        return {ping.how for ping in self.pings if condition(ping)}


class Victim:
    def __init__(self, directory: Path, module: str, protocol: Any, environment: dict[str, str]) -> None:
        self.port = free_ports([NAME])[NAME]
        environment = {**os.environ, "PORT": str(self.port), "BIND_HOST": HOST, **environment}
        spec = ProcessSpec(NAME, (sys.executable, "-m", module), environment, self.port, protocol)
        self.supervisor = Supervisor([spec], directory, FakeProber(), lambda: None)
        self.process = self.supervisor.processes[NAME]
        self.links = LocalLinks(directory / "links")
        self.faults = Faults(self.supervisor.processes, lambda: None, links=self.links)

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        with self.links.hooked([self.process]):
            self.supervisor.start()
            try:
                await eventually_async(lambda: is_in_use(self.port), "the process listens", WAIT_S)
                yield
            finally:
                await self.faults.end()
                await self.supervisor.stop()

    async def begin(self, kind: FaultKind) -> str:
        """Returns the fault's effect."""
        self.faults.begin(Fault(kind, NAME, 60))
        return await eventually_async(
            lambda: self.faults.active and self.faults.active[NAME].effect, "an effect", WAIT_S
        )


@pytest.fixture
async def peer() -> AsyncIterator[tuple[Peer, str]]:
    peer = Peer()
    server = RpcServer(f"{HOST}:0", node_id="peer")
    add_servicers(server, peer)
    await server.start()
    yield peer, f"{HOST}:{server.port}"
    await server.stop(0)


async def respond_only_after_healing(victim: Victim, *requests: Awaitable[Any]) -> list[Any]:
    calls = [asyncio.ensure_future(request) for request in requests]
    done, _ = await asyncio.wait(calls, timeout=SILENCE_S)
    assert not done
    await victim.faults.end()
    return await asyncio.gather(*calls)


@pytest.mark.parametrize("kind", [FaultKind.PARTITION, FaultKind.ONE_WAY_PARTITION])
async def test_a_partitioned_service_hears_nothing_and_sends_only_one_way(
    tmp_path: Path, peer: tuple[Peer, str], kind: FaultKind
) -> None:
    heard, address = peer
    victim = Victim(tmp_path, CALLER, "grpc", {"PEER": address})
    async with victim.running(), open_channel(f"{HOST}:{victim.port}") as plain:
        await eventually_async(lambda: heard.ways(lambda ping: ping.succeeded_at) == WAYS, "calls succeed", WAIT_S)
        await victim.begin(kind)
        began_at = time.time()
        if kind is FaultKind.ONE_WAY_PARTITION:
            # A call that began a timeout later shows that the first ones have failed.
            await eventually_async(lambda: heard.ways(lambda ping: ping.began_at > began_at + 1) == WAYS, "it sends")
            assert not heard.ways(lambda ping: ping.succeeded_at > began_at)
        else:
            await asyncio.sleep(SILENCE_S)
            assert not heard.ways(lambda ping: ping.began_at > began_at)

        # A Channel would give up on a silent peer, so the test opens the multiplexed stream itself.
        stream = MultiplexServiceStub(plain).Exchange()
        await stream.write(CallBatch(ping=7))
        unary = HealthStub(plain).Check(HealthCheckRequest())
        pong, health = await respond_only_after_healing(victim, stream.read(), unary)
        assert (pong.pong, health.status) == (7, HealthCheckResponse.NOT_SERVING)
        await eventually_async(lambda: heard.ways(lambda ping: ping.succeeded_at > began_at) == WAYS, "it has healed")
        assert victim.process.restarts == 0


async def test_a_partitioned_web_server_responds_after_the_fault(tmp_path: Path) -> None:
    victim = Victim(tmp_path, "frontend", "http", {})
    async with victim.running(), httpx.AsyncClient(trust_env=False, timeout=WAIT_S) as http:
        url = f"http://{HOST}:{victim.port}/healthz"
        assert await victim.begin(FaultKind.PARTITION) == f"process {victim.process.pid} loses 100% of its packets"
        (response,) = await respond_only_after_healing(victim, http.get(url))
        assert response.status_code == 200


async def test_a_process_that_is_starting_can_be_partitioned(tmp_path: Path) -> None:
    victim = Victim(tmp_path, "frontend", "http", {})
    # This process plays the victim, so that the test decides when the hooks are installed.
    victim.process.pid = os.getpid()
    effect = asyncio.ensure_future(victim.begin(FaultKind.PARTITION))
    await eventually_async(lambda: victim.faults.active, "the fault is requested")
    link = Link(tmp_path / "links" / f"{NAME}.link")
    assert await effect == f"process {os.getpid()} loses 100% of its packets"
    assert link.incoming().loss_percent == 100
    await victim.faults.end()


async def test_a_process_without_hooks_runs_and_its_fault_says_so(tmp_path: Path) -> None:
    victim = Victim(tmp_path, "frontend", "http", {})
    # The process cannot create its file.
    (tmp_path / "links").symlink_to(tmp_path / "missing")
    async with victim.running():
        effect = await victim.begin(FaultKind.PARTITION)
        assert effect == Containing("no effect", str(victim.process.pid), "network hooks")
