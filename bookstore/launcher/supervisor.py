"""Starts processes, checks their health, restarts those that exit, and stops them."""

import asyncio
import contextlib
import os
import shutil
import signal
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import psutil

from bookstore.launcher.environment import with_own
from bookstore.launcher.exit_reason import FormatCommand, plain_command, problem_of
from bookstore.launcher.hang_reason import hang_of
from bookstore.launcher.health import Prober
from bookstore.launcher.log_files import older_part
from bookstore.launcher.system import ProcessSpec, environment_now
from utils.cluster.topology import HOST, ORCHESTRATOR
from utils.runtime.delays import process_delay
from utils.runtime.portability import cut_beginning, die_with_parent, killed_if_orphaned, stay_on_one_of_two_cores
from utils.runtime.retries import Backoff, keep_running, repeat
from utils.runtime.tasks import Tasks

RESTART_DELAY_S_FIRST = 0.2
RESTART_DELAY_S_MAX = 10.0
# The restart backoff is reset once a process has run for this long.
STEADY_AFTER_S = 20.0
STOP_TIMEOUT_S = 10.0
PROBE_INTERVAL_S_STARTING = 0.25
# This applies to a healthy process while others start. Frequent probes would take CPU time from them.
PROBE_INTERVAL_S_DEGRADED = 2.0
# An exit or a signal starts a round of probes immediately, so this interval only limits how long a hang goes unnoticed.
PROBE_INTERVAL_S_STEADY = 10.0
# This size must be a multiple of the file system's block size, as `cut_beginning` requires.
LOG_BYTES_MAX = 10 * 1024 * 1024
LOG_INTERVAL_S = 5.0

# The supervisor searches this many bytes at the end of a log for the exit reason. A traceback fits in that space.
_EXIT_OUTPUT_BYTES = 256 * 1024
# A process exits with one of these after an exception. A failed disk, for example, has another status.
_STATUSES_OF_BUGS = (1, os.EX_SOFTWARE)


@dataclass
class Supervised:
    spec: ProcessSpec
    pid: int | None = None
    healthy: bool = False
    restarts: int = 0
    exit_status: int | None = None
    # Why the process exited or hangs, and how to fix that. This text is cleared when the process is healthy again.
    problem: str = ""
    process: asyncio.subprocess.Process | None = field(default=None, repr=False)
    # While this event is cleared, the supervisor does not restart the process.
    may_run: asyncio.Event = field(default_factory=asyncio.Event, repr=False)
    on_signal: Callable[[], None] = field(default=lambda: None, repr=False)
    # Under `make dev`, the process has exited with an exception, and stays down until `reload`.
    awaits_save: bool = field(default=False, init=False)
    # The size of the log at the latest start.
    log_position: int = field(default=0, init=False, repr=False)
    # The latest result of `hang_of`.
    hang: str = field(default="", init=False, repr=False)
    # See `Supervisor.replaced`.
    runs_elsewhere: bool = field(default=False, init=False)
    # This event is set from `reload` until the next start.
    outdated: asyncio.Event = field(default_factory=asyncio.Event, init=False, repr=False)
    # Whoever runs the process holds this lock, so that two copies never share its port and its data.
    running: asyncio.Lock = field(default_factory=asyncio.Lock, init=False, repr=False)

    @property
    def name(self) -> str:
        return self.spec.name

    @property
    def port(self) -> int:
        return self.spec.port

    @property
    def address(self) -> str:
        return f"{HOST}:{self.port}"

    @property
    def is_stopped(self) -> bool:
        try:
            return self.pid is not None and psutil.Process(self.pid).status() == psutil.STATUS_STOPPED
        except psutil.NoSuchProcess:
            return False

    @property
    def shared_folder(self) -> None:
        """See lab/process.py."""
        return

    @property
    def protocol(self) -> str:
        return self.spec.probe

    def send_signal(self, number: signal.Signals) -> None:
        """Does nothing if the process is not running."""
        if self.process is not None:
            with contextlib.suppress(ProcessLookupError):
                self.process.send_signal(number)
            self.on_signal()

    def reload(self) -> None:
        """Restarts the process without a delay. Every service survives SIGKILL, while a clean stop can take seconds."""
        self.problem = ""
        self.awaits_save = False
        self.outdated.set()
        self.send_signal(signal.SIGKILL)

    @contextlib.contextmanager
    def wrapped(self, module: str, environment: Mapping[str, str]) -> Iterator[None]:
        """Makes any restart during the `with` block run the service through the wrapper `module`.

        The command becomes `python -m <module> <service module>`, and `environment` adds environment variables.
        """
        original = self.spec
        command = (*original.command[:-1], module, original.command[-1])
        self.spec = replace(original, command=command, environment=with_own(original.environment, environment))
        try:
            yield
        finally:
            self.spec = original


class Supervisor:
    """Runs `specs` in the given order. Calls `on_change` when a process starts, exits or changes health."""

    def __init__(
        self,
        specs: list[ProcessSpec],
        log_directory: Path,
        prober: Prober,
        on_change: Callable[[], None],
        format_command: FormatCommand = plain_command,
    ) -> None:
        self.processes = {spec.name: Supervised(spec, on_signal=self._probe_now) for spec in specs}
        # `make dev` sets this. A process that exits with an exception then stays down until its `reload`.
        self.waits_for_saves = False
        self._jobs: list[Supervised] = []
        self._log_directory = log_directory
        self._prober = prober
        self._on_change = on_change
        self._format_command = format_command
        self._tasks = Tasks()
        self._next_probes = asyncio.Event()

    @property
    def installed(self) -> list[Supervised]:
        """The processes that have a command. The others wait for `start_late`."""
        return [process for process in self.processes.values() if process.spec.command]

    @property
    def all_healthy(self) -> bool:
        return all(process.healthy for process in self.installed)

    def start(self) -> None:
        """Starts every installed process. Does not wait until they are healthy."""
        self._log_directory.mkdir(parents=True, exist_ok=True)
        for process in self.installed:
            self._supervise(process)
        rotate = partial(asyncio.to_thread, self._rotate_logs)
        self._tasks.start(keep_running(repeat, "rotate the logs", rotate, every_s=LOG_INTERVAL_S))

    def start_late(self, spec: ProcessSpec) -> None:
        """Starts a process whose program was not installed at the start."""
        process = self.processes[spec.name]
        process.spec = spec
        process.problem = ""
        self._supervise(process)

    def start_job(self, spec: ProcessSpec) -> None:
        """Keeps one more process running. It serves nothing, so it has no health check and is not in `processes`."""
        self._jobs.append(job := Supervised(spec))
        self._tasks.start(keep_running(self._keep_running, job))

    @contextlib.asynccontextmanager
    async def replaced(self, supervised: Supervised, pid: int) -> AsyncIterator[None]:
        """Stops the process, and lets the user's own process `pid` take its place during the block."""
        supervised.runs_elsewhere = True
        supervised.reload()
        async with supervised.running:
            supervised.pid = pid
            self._on_change()
            try:
                yield
            finally:
                supervised.runs_elsewhere = False
                supervised.pid, supervised.healthy = None, False
                self._probe_now()

    async def stop(self) -> None:
        """Stops the processes in reverse order, and kills those that do not exit in time."""
        await self._tasks.close()
        # A job stops first, while the services can still end its work.
        await asyncio.gather(*map(_terminate, self._jobs))
        # PostgreSQL is first in the list and stops last, because the others may write to it during shutdown.
        first, *others = self.processes.values()
        await asyncio.gather(*(_terminate(process) for process in reversed(others)))
        await _terminate(first)

    def _supervise(self, process: Supervised) -> None:
        self._tasks.start(keep_running(self._keep_running, process))
        self._tasks.start(keep_running(self._keep_probing, process))

    async def _keep_running(self, supervised: Supervised) -> None:
        loop = asyncio.get_running_loop()
        backoff = Backoff(first_s=RESTART_DELAY_S_FIRST, longest_s=RESTART_DELAY_S_MAX, jitter=0)
        quick_exits = 0
        # If this task has failed before, its process may still run.
        await _terminate(supervised)
        supervised.may_run.set()
        while True:
            await supervised.may_run.wait()
            started_at = loop.time()
            async with supervised.running:
                has_run = await self._run_once(supervised)
            self._on_change()
            is_steady = loop.time() - started_at > STEADY_AFTER_S or not supervised.may_run.is_set()
            quick_exits = 0 if is_steady or supervised.outdated.is_set() else quick_exits + 1
            delay_s = backoff.delay_s(max(1, quick_exits)) if has_run else RESTART_DELAY_S_MAX
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(None if supervised.awaits_save else delay_s):
                    await supervised.outdated.wait()

    async def _run_once(self, supervised: Supervised) -> bool:
        """Runs the process until it exits. Returns False if it could not be started."""
        supervised.outdated.clear()
        try:
            with self.log_of(supervised).open("ab") as log:
                supervised.log_position = log.tell()
                process = await asyncio.create_subprocess_exec(
                    *supervised.spec.command,
                    env=environment_now(supervised.spec),
                    stdin=asyncio.subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                    preexec_fn=partial(_prepare_child, supervised.name),
                )
        except OSError as error:
            # The disk may be full, or the machine out of processes.
            supervised.problem = f"{supervised.name} cannot start: {error}"
            return False
        supervised.process, supervised.pid = process, process.pid
        # A reload during the start has found no process to kill.
        if supervised.outdated.is_set() or supervised.runs_elsewhere:
            supervised.reload()
        with killed_if_orphaned(process.pid):
            self._on_change()
            status = await process.wait()
        supervised.pid, supervised.healthy = None, False
        self._probe_now()
        if not supervised.outdated.is_set():
            self._record_exit(supervised, status)
        return True

    def _record_exit(self, supervised: Supervised, status: int) -> None:
        supervised.exit_status = status
        supervised.restarts += 1
        # PostgreSQL aborts after a PANIC. Other signals come from outside, so the log does not explain them.
        if status > 0 or status == -signal.SIGABRT:
            output = _written_after(supervised.log_position, self.log_of(supervised))
            supervised.problem = problem_of(supervised.spec, output, self._format_command)
        is_service = supervised.name in self.processes and supervised.spec.probe != "postgres"
        supervised.awaits_save = self.waits_for_saves and is_service and status in _STATUSES_OF_BUGS

    async def _keep_probing(self, supervised: Supervised) -> None:
        loop = asyncio.get_running_loop()
        while True:
            next_probes = self._next_probes
            pid = supervised.pid
            # A response from just before an exit must not clear the exit reason.
            healthy = pid is not None and await self._prober.healthy(supervised.spec) and supervised.pid == pid
            if healthy != supervised.healthy:
                supervised.healthy = healthy
                supervised.problem = "" if healthy else supervised.problem
                self._on_change()
                if not healthy:
                    self._probe_now()
            self._record_hang(supervised)
            interval_s = PROBE_INTERVAL_S_DEGRADED if healthy else PROBE_INTERVAL_S_STARTING
            if self.all_healthy:
                interval_s = PROBE_INTERVAL_S_STEADY
            # On a starved machine, frequent probes would take the time that the processes need to become healthy.
            interval_s = min(interval_s * process_delay().slowdown, PROBE_INTERVAL_S_STEADY)
            with contextlib.suppress(TimeoutError):
                # All probes are due at the same times, so that each process wakes only once for them.
                async with asyncio.timeout(interval_s - loop.time() % interval_s):
                    await next_probes.wait()

    def _record_hang(self, supervised: Supervised) -> None:
        hang = ""
        if supervised.pid is not None and not supervised.healthy and not supervised.runs_elsewhere:
            hang = hang_of(supervised.name, _written_after(supervised.log_position, self.log_of(supervised)))
        if hang != supervised.hang:
            # The end of a hang must not clear an exit reason.
            if hang or supervised.problem == supervised.hang:
                supervised.problem = hang
            supervised.hang = hang
            self._on_change()

    def _probe_now(self) -> None:
        """Probes every process, because the failure of one may affect the others."""
        due, self._next_probes = self._next_probes, asyncio.Event()
        due.set()

    def _rotate_logs(self) -> None:
        for process in (*self.processes.values(), *self._jobs):
            # If the disk is full, rotation is retried in the next round.
            with contextlib.suppress(OSError):
                _rotate(self.log_of(process))

    def log_of(self, supervised: Supervised) -> Path:
        return self._log_directory / f"{supervised.spec.name}.log"


def _rotate(path: Path) -> None:
    """Moves the oldest part of an oversized log to <name>.log.1, while the process keeps writing to the log.

    Rotation loses no lines, so the last output of a crashing process is preserved.
    """
    while path.exists() and path.stat().st_size > LOG_BYTES_MAX:
        with path.open("r+b") as log, older_part(path).open("wb") as older:
            older.write(log.read(LOG_BYTES_MAX))
            if not cut_beginning(log.fileno(), LOG_BYTES_MAX):
                # This file system cannot cut off the start of a file, so copy the rest and truncate the log. A line
                # that is written during the copy may be lost.
                shutil.copyfileobj(log, older)
                log.truncate(0)


async def _terminate(supervised: Supervised) -> None:
    process = supervised.process
    if process is None or process.returncode is not None:
        return
    # PostgreSQL shuts down immediately on SIGINT. On SIGTERM it waits for its clients.
    process.send_signal(signal.SIGINT if supervised.spec.probe == "postgres" else signal.SIGTERM)
    # A paused process does not handle signals.
    process.send_signal(signal.SIGCONT)
    try:
        await asyncio.wait_for(process.wait(), STOP_TIMEOUT_S)
    except TimeoutError:
        process.kill()
        await process.wait()


def _prepare_child(name: str) -> None:
    """Runs in the child process, before its program starts."""
    die_with_parent()
    # The orchestrator's request threads keep handing the GIL to each other, which costs less on one core. If it shares
    # two cores with the other services, its checkouts need less than one. On a larger machine, one could be too few.
    if name == ORCHESTRATOR:
        stay_on_one_of_two_cores()


def _written_after(position: int, path: Path) -> str:
    """Returns the tail of the log after byte `position`, or "" if the log cannot be read."""
    try:
        with path.open("rb") as log:
            size = log.seek(0, os.SEEK_END)
            # If the log was rotated in the meantime, `position` may be past its end.
            log.seek(max(position if position <= size else 0, size - _EXIT_OUTPUT_BYTES))
            return log.read().decode(errors="replace")
    except OSError:
        return ""


def tail(path: Path, lines: int) -> str:
    return "\n".join(path.read_text(errors="replace").splitlines()[-lines:]) if path.exists() else ""
