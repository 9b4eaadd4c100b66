"""Each fault takes effect on a real process, and expires on its own."""

import asyncio
import os
import socket
import sys
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from bookstore.launcher.supervisor import Supervised, Supervisor
from bookstore.launcher.system import ProcessSpec, free_ports
from lab.faults import injector
from lab.faults.fault import Fault, FaultKind
from lab.faults.injector import Faults
from lab.timeline import Timeline
from tests.integration.bookstore.fake_prober import WAIT_S, FakeProber
from tests.support.waiting import eventually_async
from utils.cluster.topology import HOST

NAME = "echo"
POINT = "queue-dequeue-before-service"
ECHO = """
import os, pathlib, socket, sys
listening = socket.create_server(("127.0.0.1", int(sys.argv[-1])))
while True:
    connection = listening.accept()[0]
    while data := connection.recv(100):
        if "INNER_FAULTS" in os.environ:
            from lab.faults import in_process
            in_process.recording.start(os.environ["RECORDING_FILE"], "echo")
            in_process._Trap(pathlib.Path(os.environ["INNER_FAULTS"])).passed("queue", "dequeue", "before", "service")
        connection.sendall(data)
"""


class Echo:
    """A supervised echo server, which lets a test check whether the process is reachable."""

    def __init__(self, directory: Path) -> None:
        self.port = free_ports([NAME])[NAME]
        environment = {**os.environ, "RECORDING_FILE": str(directory / "events.jsonl")}
        spec = ProcessSpec(NAME, (sys.executable, "-c", ECHO, str(self.port)), environment, self.port, "grpc")
        self._changed = asyncio.Event()
        self.supervisor = Supervisor([spec], directory, FakeProber(), self._on_process_change)
        self.timeline = Timeline(directory / "events.jsonl", self._changed.set)
        self.faults = Faults(self.supervisor.processes, self._changed.set, self.timeline)

    def _on_process_change(self) -> None:
        self.faults.note_restarts()
        self._changed.set()

    @property
    def noted(self) -> list[str]:
        return [event["what"] for event in self.timeline.events]

    @property
    def process(self) -> Supervised:
        return self.supervisor.processes[NAME]

    async def until(self, condition: Callable[[], bool]) -> None:
        async with asyncio.timeout(WAIT_S):
            while not condition():
                await self._changed.wait()
                self._changed.clear()

    async def begin(self, kind: FaultKind, duration_s: float) -> Fault:
        """Starts a fault, and returns it once it has taken effect."""
        self.faults.begin(Fault(kind, NAME, duration_s))
        await self.until(lambda: any(fault.kind is kind and fault.effect for fault in self.faults.active.values()))
        return self.faults.active[NAME]

    async def connect(self) -> socket.socket:
        def connected() -> socket.socket | None:
            try:
                return socket.create_connection((HOST, self.port))
            except ConnectionRefusedError:
                return None

        return await eventually_async(connected, "the process listens", WAIT_S)


def echoes(connection: socket.socket, timeout_s: float) -> bool:
    connection.settimeout(timeout_s)
    connection.sendall(b"x")
    try:
        return connection.recv(100) != b""
    except TimeoutError:
        return False


@pytest.fixture
async def echo(tmp_path: Path) -> AsyncIterator[Echo]:
    echo = Echo(tmp_path)
    recording = asyncio.create_task(echo.timeline.run())
    echo.supervisor.start()
    await echo.until(lambda: echo.supervisor.all_healthy)
    yield echo
    await echo.faults.end()
    await echo.supervisor.stop()
    recording.cancel()


async def test_a_killed_process_is_restarted_immediately(echo: Echo) -> None:
    killed = echo.process.pid
    fault = await echo.begin(FaultKind.KILL, 30)
    assert fault.effect == f"process {killed} was killed"
    await echo.until(lambda: not echo.faults.active)
    assert echo.process.pid not in (None, killed)
    assert echo.noted == ["fault began", "exited", "started", "fault ended"]


async def test_a_process_is_kept_down_for_the_duration(echo: Echo) -> None:
    began = time.monotonic()
    await echo.begin(FaultKind.DOWN, 1)
    await echo.until(lambda: echo.process.pid is not None)
    # Without the fault, the supervisor would restart the process after 0.2 s.
    assert time.monotonic() - began > 0.9
    assert not echo.faults.active


async def test_a_paused_process_responds_after_the_fault(echo: Echo) -> None:
    with await echo.connect() as connection:
        assert echoes(connection, WAIT_S)
        fault = await echo.begin(FaultKind.PAUSE, 1.5)
        assert "stopped" in fault.effect
        assert not echoes(connection, 0.3)
        await echo.until(lambda: not echo.faults.active)
        assert echoes(connection, WAIT_S)


async def test_the_next_fault_replaces_the_last_one_and_heal_ends_all(echo: Echo) -> None:
    await echo.begin(FaultKind.PAUSE, 60)
    await echo.begin(FaultKind.DOWN, 60)
    assert echo.faults.active[NAME].kind is FaultKind.DOWN
    echo.faults.heal()
    await echo.until(lambda: not echo.faults.active)
    with await echo.connect() as connection:
        assert echoes(connection, WAIT_S)


async def test_a_crash_point_lasts_its_duration_from_when_it_is_reached(echo: Echo) -> None:
    # The restart with hooks takes longer than the whole fault, because the supervisor waits 0.2 s before it.
    echo.faults.begin(Fault(FaultKind.PAUSE_AT, NAME, 0.1, point=POINT))
    await echo.until(lambda: "fault armed" in echo.noted)
    with await echo.connect() as connection:
        assert await asyncio.to_thread(echoes, connection, WAIT_S)
    assert echo.noted == ["exited", "started", "fault armed", "fault began", "fault ended"]
    exited, _, _, began, ended = echo.timeline.events
    assert (exited["fields"], began["fields"]) == ({"preparing": True}, {"fault": "pause-at", "point": POINT})
    assert ended["at_ms"] - began["at_ms"] > 90


async def test_a_crash_point_that_is_never_reached_says_so(echo: Echo, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(injector, "ARMED_S_MAX", 0.01)
    echo.faults.begin(Fault(FaultKind.DIE_AT, NAME, 60, point=POINT))
    await echo.until(lambda: "fault failed" in echo.noted)
    assert echo.timeline.events[-1]["fields"]["why"] == "no order reached the crash point"
    assert echo.faults.active[NAME].effect == "no effect: no order reached the crash point"
    assert echo.process.may_run.is_set()
    with await echo.connect() as connection:
        assert echoes(connection, WAIT_S)
