"""A simulated machine with one service, and the supervisor that restarts it."""

import asyncio
import re
import sqlite3
import traceback
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, Final, TypeVar

from order_executor.retry_policy import OPERATION_TIMEOUT_S
from tests.faults.system.world.disk import Disk
from tests.faults.system.world.events import Events
from tests.faults.system.world.loop import Clock, HostProcess
from tests.faults.system.world.network import Network
from utils.config import ConfigError
from utils.raft.io.failure import DISK_FAILED
from utils.raft.io.log_file import StorageFullError
from utils.two_phase_commit.io.journal import JournalDamagedError

_T = TypeVar("_T")
Main = Callable[[asyncio.Event], Coroutine[Any, Any, Any]]
PORT: Final = 50051
_RESTART_US: Final = (300_000, 1_500_000)
# A supervisor sends SIGKILL this long after SIGTERM.
_STOP_TIMEOUT_US: Final = 10_000_000
_DISK_ERRORS: Final = (OSError, ConfigError, StorageFullError, JournalDamagedError, sqlite3.Error)
# An executor exits with this error if it cannot give up an epoch (`_refuse` in order_executor/executor.py).
_DELIBERATE_RESTART: Final = re.compile(r"epoch (\d+) .* cannot be led again")
# It retries the handover until its timeout, and timers are not exact.
_HANDOVER_S_MIN: Final = 0.99 * OPERATION_TIMEOUT_S


def address_of(name: str) -> str:
    return f"{name}:{PORT}"


class Host:
    def __init__(self, name: str, main: Main, root: Path, network: Network, events: Events) -> None:
        self.name = name
        self.address = address_of(name)
        self.disk = Disk(root / name, network.rng)
        self.clock = Clock()
        # The next process gets these variables.
        self.environment = {"DATA_DIR": str(self.disk.directory)}
        self.process: HostProcess | None = None
        # The supervisor starts the process only while no fault holds it down.
        self.holds = 0
        self.network = network
        self.events = events
        # The next process runs this function.
        self.main = main
        self._loop = network.loop
        network.add_host(name)

    def __repr__(self) -> str:
        return self.name

    @property
    def leading_term(self) -> int:
        """The term in which this node believes that it leads, or 0."""
        return self.process.leading_term() if self.process else 0

    def start(self) -> None:
        if self.process or self.holds:
            return
        self.events.add(self.name, "STARTS")
        self.network.powered_off.discard(self.name)
        self.process = HostProcess(self.name, dict(self.environment), self.disk, self.clock, self.cut_power)
        self.spawn(self._run(self.process))

    def spawn(self, work: Coroutine[Any, Any, _T]) -> asyncio.Task[_T]:
        assert self.process is not None
        return self._loop.create_task(work, context=self.process.context.copy())

    def terminate(self) -> None:
        """Sends SIGTERM."""
        if self.process:
            self.process.stopping.set()
            self._loop.schedule(_STOP_TIMEOUT_US, self._kill_if_running, self.process)

    def kill(self) -> None:
        """Sends SIGKILL."""
        if self.process is None:
            return
        self.events.add(self.name, "IS DOWN")
        self.process.is_alive = False
        self.network.close_sockets(self.process)
        self.process = None
        self.disk.release()
        self._loop.schedule(self.network.rng.randint(*_RESTART_US), self.start)

    def cut_power(self) -> None:
        if self.process:
            self.process.has_vanished = True
        self.network.powered_off.add(self.name)
        self.disk.cut_power()
        self.kill()

    def pause(self) -> None:
        if self.process:
            self.process.is_stopped = True

    def resume(self) -> None:
        if self.process:
            self._loop.resume(self.process)

    def exit(self, status: int) -> None:
        """Handles the process's call of `os._exit`."""
        if status != DISK_FAILED or not self.disk.has_failed:
            self.events.fail(f"{self.name} exited with status {status}\n{traceback.format_exc()}")
        self.kill()

    def _kill_if_running(self, process: HostProcess) -> None:
        if process is self.process:
            self.events.add(self.name, "IGNORED SIGTERM")
            self.kill()

    async def _run(self, process: HostProcess) -> None:
        try:
            await self.main(process.stopping)
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 a real process would end too
            self.events.add(self.name, "CRASHES", error=repr(error))
            is_from_disk = self.disk.has_failed and isinstance(error, _DISK_ERRORS)
            if not is_from_disk and not self._had_to_restart(error):
                self.events.fail(f"{self.name} crashed: {error!r}\n{traceback.format_exc()}")
        self.kill()

    def _had_to_restart(self, error: BaseException) -> bool:
        """An executor exits only if the epochs were lost, or if no node took over."""
        refusal = _DELIBERATE_RESTART.search(str(error))
        if refusal is None:
            return False
        latest = {event.text: event for event in self.events.all if event.source == self.name}
        epoch = int(refusal[1])
        if epoch < latest["no longer leading"].fields["epoch"]:
            return True
        handover = latest.get("stepping down after an interruption")
        if handover is None or handover.fields["epoch"] != epoch:
            return False
        return (self._loop.now_s - handover.at_s) * self.clock.rate >= _HANDOVER_S_MIN
