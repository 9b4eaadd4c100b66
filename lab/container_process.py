"""A service in another container, which the lab controls through that container's supervisor (supervisor.py).

| what happens | what the lab does |
|---|---|
| The container is down, or has no supervisor. | It shows the process as not running, and keeps trying to connect. |
| The container restarts during a fault. | It reconnects. The new supervisor knows nothing of the fault. |
| The container is paused. | It shows the process as unhealthy. Its commands take effect afterwards. |
"""

import asyncio
import contextlib
import signal
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final

import msgspec

from lab import supervisor
from lab.faults import hook_settings
from lab.process import Process

UNSUPERVISED: Final = "Its container is down, and only Docker can start it."
_RECONNECT_S: Final = 0.25
_PROBE_INTERVAL_S_HEALTHY: Final = 2.0
_PROBE_INTERVAL_S_UNHEALTHY: Final = 0.25


class _Report(msgspec.Struct, frozen=True):
    name: str
    pid: int | None = None
    is_stopped: bool = False
    restarts: int = 0


class _MayRun(asyncio.Event):
    """An event that the supervisor follows."""

    def __init__(self, send: Callable[[str], None]) -> None:
        super().__init__()
        self._send = send

    def set(self) -> None:
        super().set()
        self._send("release")

    def clear(self) -> None:
        super().clear()
        self._send("hold")


class ContainerProcess:
    """Implements lab.process.Process while `follow` runs. `shared_folder` is the supervisor's SUPERVISOR_DIR."""

    def __init__(self, name: str, address: str, shared_folder: Path, on_change: Callable[[], None]) -> None:
        self.name = name
        self.address = address
        self.shared_folder = shared_folder
        self.pid: int | None = None
        self.healthy = False
        self.is_stopped = False
        self.restarts = 0
        self.problem = ""
        self.may_run: asyncio.Event = _MayRun(self._send)
        # Whether `follow` has learned the process's state.
        self.is_known = False
        self._on_change = on_change
        self._writer: asyncio.StreamWriter | None = None

    @property
    def port(self) -> int:
        return int(self.address.rpartition(":")[2])

    def send_signal(self, number: signal.Signals) -> None:
        self._send(f"signal {number.name.removeprefix('SIG')}")

    @contextlib.contextmanager
    def wrapped(self, module: str, environment: Mapping[str, str]) -> Iterator[None]:
        """A supervisor runs no other wrapper than that of in_process.py, and takes only its folder."""
        self._send(f"hooks {Path(environment[hook_settings.FOLDER]).name}")
        try:
            yield
        finally:
            self._send("hooks")

    @contextlib.contextmanager
    def losing(self, incoming_percent: int, outgoing_percent: int) -> Iterator[None]:
        self._send(f"lose {incoming_percent} {outgoing_percent}")
        try:
            yield
        finally:
            self._send("lose 0 0")

    async def follow(self) -> None:
        """Stays connected to the supervisor until it is cancelled. The supervisor then ends all faults."""
        try:
            while True:
                with contextlib.suppress(OSError, ValueError):
                    await self._read_reports()
                self._show(_Report(self.name), UNSUPERVISED)
                await asyncio.sleep(_RECONNECT_S)
        finally:
            self.is_known = False

    async def keep_probing(self, is_healthy: Callable[[], Awaitable[bool]]) -> None:
        while True:
            start = (self.pid, self.restarts)
            # A response from just before an exit says nothing about the next process.
            self.healthy = self.pid is not None and await is_healthy() and (self.pid, self.restarts) == start
            self._on_change()
            await asyncio.sleep(_PROBE_INTERVAL_S_HEALTHY if self.healthy else _PROBE_INTERVAL_S_UNHEALTHY)

    async def _read_reports(self) -> None:
        reader, writer = await asyncio.open_unix_connection(self.shared_folder / supervisor.SOCKET)
        try:
            async for line in reader:
                report = msgspec.json.decode(line, type=_Report)
                # A service can write to its own volume, and so could link its socket to that of another service.
                if report.name != self.name:
                    return
                self._writer = writer
                self._show(report)
        finally:
            self._writer = None
            writer.close()

    def _show(self, report: _Report, problem: str = "") -> None:
        self.healthy &= report.pid == self.pid
        self.pid = report.pid
        self.is_stopped = report.is_stopped
        self.restarts = report.restarts
        self.problem = problem
        self.is_known = True
        self._on_change()

    def _send(self, command: str) -> None:
        if self._writer is not None and not self._writer.is_closing():
            self._writer.write(f"{command}\n".encode())


class ContainerLinks:
    """Implements lab.faults.links.LinkFaults through the supervisors."""

    def __init__(self, processes: Mapping[str, ContainerProcess]) -> None:
        self._processes = processes

    def is_starting(self, process: Process) -> bool:
        """The loss is in a file of the supervisor's, so it also applies to a process that has yet to read it."""
        return False

    def losing(self, process: Process, incoming_percent: int, outgoing_percent: int) -> AbstractContextManager[None]:
        return self._processes[process.name].losing(incoming_percent, outgoing_percent)
