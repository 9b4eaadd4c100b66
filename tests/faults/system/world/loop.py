"""Extends the Raft simulator's event loop with what whole services need."""

import asyncio
import contextlib
import heapq
import itertools
import random
from collections.abc import Callable
from concurrent.futures import Executor
from dataclasses import dataclass
from typing import Any

from tests.faults.simulation.loop import _PROCESS, Handle, Process, ProcessEnded, SimulatedLoop, _work
from tests.faults.system.world.cpu import Cpu
from tests.faults.system.world.disk import Disk

_CANCELLATIONS_MAX = 100
_BEGINS_AT_S = 1_800_000_000


@dataclass
class Clock:
    """A host's clocks. Both run at `rate` times the true speed, and the wall clock is also wrong by `offset_s`."""

    rate: float = 1.0
    offset_s: float = 0.0


class HostProcess(Process):
    """One run of a program on a simulated host."""

    def __init__(
        self, name: str, environment: dict[str, str], disk: Disk, clock: Clock, power_failed: Callable[[], None]
    ) -> None:
        super().__init__(
            clock_rate=clock.rate,
            disk_delay_us=disk.delay_us,
            point=lambda _: None,
            power_failed=power_failed,
            # The services run their own code for these two.
            ended=lambda *_: None,
            join=lambda: asyncio.sleep(0),
        )
        self.name = name
        self.environment = environment
        self.disk = disk
        self.clock = clock
        # This event stands for SIGTERM.
        self.stopping = asyncio.Event()
        # Returns the term in which the process leads its cluster, or 0.
        self.leading_term: Callable[[], int] = lambda: 0
        # After a power failure, no kernel closes the process's connections.
        self.has_vanished = False


def current_process() -> HostProcess:
    process = _PROCESS.get()
    assert isinstance(process, HostProcess), "this code must run in a simulated process"
    return process


class _SeededHash:
    """A set of futures normally iterates by memory address, which no seed could replay."""

    seeded_hash = 0

    def __hash__(self) -> int:
        return self.seeded_hash


class _Future(_SeededHash, asyncio.Future[Any]):
    pass


class _Task(_SeededHash, asyncio.Task[Any]):
    def __init__(self, coroutine: Any, seeded_hash: int, **options: Any) -> None:
        self.seeded_hash = seeded_hash
        super().__init__(coroutine, **options)


class SystemLoop(SimulatedLoop):
    def __init__(self, rng: random.Random, iteration_us: int) -> None:
        """Each iteration takes `iteration_us`, so that timers and messages can arrive between two steps of a task."""
        super().__init__()
        self._hashes = random.Random(rng.random())
        self._iteration_us = iteration_us
        self._held: dict[Process, None] = {}
        # The slow CPUs, by the names of their hosts. Callbacks take no time on any other host.
        self.cpus: dict[str, Cpu] = {}

    def run(self, task: asyncio.Task[Any], limit_s: float) -> None:
        """Runs until the task is done. Raises a callback's exception, or `failure` as soon as it is set."""
        while not task.done():
            assert self.now_us < limit_s * 1e6, f"the run has not ended after {limit_s:.0f} simulated seconds"
            if not self._ready:
                self.now_us = max(self.now_us, self._agenda[0][0])
            while self._agenda and self._agenda[0][0] <= self.now_us:
                self._ready.append(heapq.heappop(self._agenda)[2])
            for _ in range(len(self._ready)):
                self._run(self._ready.popleft())
            if self.failure is not None:
                raise self.failure
            self.now_us += self._iteration_us

    def call_in(self, process: Process, callback: Callable[..., Any], *args: Any) -> None:
        self.call_soon(callback, *args, context=process.context)

    def resume(self, process: Process) -> None:
        if cpu := self._cpu_of(process):
            process.is_stopped = False
            cpu.wake(process)
        else:
            super().resume(process)

    def remove_cpu(self, name: str) -> None:
        """The host has its usual speed again."""
        del self.cpus[name]
        for process in self._held:
            if isinstance(process, HostProcess) and process.name == name and not process.is_stopped:
                # The callbacks keep their order.
                self._ready.extendleft(reversed(process.backlog))
                process.backlog.clear()

    def unhandled_errors(self) -> list[Exception]:
        """Returns the exceptions of the tasks whose result nobody has looked at."""
        failed = [task for task in self._tasks if task._log_traceback]
        # A process, or the run, may end between a task's failure and the callback that would have handled it.
        handles = itertools.chain(self._ready, *(process.backlog for process in self._held))
        awaited = {id(handle.args[0]) for handle in handles if handle.args}
        errors = [task.exception() for task in failed if id(task) not in awaited]
        return [error for error in errors if isinstance(error, Exception)]

    def cancel_all(self) -> None:
        """Ends every task, also in dead processes. Otherwise the garbage collector would, during some later test."""
        for process in self._held:
            super().resume(process)
        for attempt in itertools.count():
            self._drain()
            self._tasks = [task for task in self._tasks if not task.done()]
            if not self._tasks:
                return
            assert attempt < _CANCELLATIONS_MAX, f"these tasks ignore their cancellation: {self._tasks}"
            for task in self._tasks:
                task.cancel()

    @property
    def now_s(self) -> float:
        """The true time. `time` reads the calling process's clock."""
        return self.now_us / 1e6

    def wall_time(self) -> float:
        process = _PROCESS.get()
        return _BEGINS_AT_S + self.time() + (process.clock.offset_s if isinstance(process, HostProcess) else 0.0)

    # The methods that asyncio and the code under test call

    def create_future(self) -> asyncio.Future[Any]:
        future = _Future(loop=self._as_loop)
        future.seeded_hash = self._hashes.getrandbits(30)
        return future

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        task = _Task(coro, self._hashes.getrandbits(30), loop=self, **options)
        # If a killed process's tasks were garbage-collected, their `finally` blocks would run.
        self._tasks.append(task)
        return task

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        process = current_process()
        future = self.create_future()
        thread = executor or _executor_joined_by(func) or object()
        begin_us = max(self.now_us, process.executors_free_at.get(thread, 0))
        end_us = begin_us + process.disk_delay_us()
        process.executors_free_at[thread] = end_us
        work = Handle(_work, (process, future, func, args), process.context, 0.0)
        self.schedule(end_us - self.now_us, process.disk.when_responsive, lambda: self._ready.append(work))
        return future

    def _run(self, handle: Handle) -> None:
        process = handle.context.get(_PROCESS)
        cpu = self._cpu_of(process) if self.cpus else None
        if process is None or (process.is_alive and not process.is_stopped and cpu is None):
            super()._run(handle)
            return
        # `cancel_all` needs the callbacks of dead processes too.
        process.backlog.append(handle)
        self._held[process] = None
        if cpu is not None:
            cpu.wake(process)

    def _cpu_of(self, process: Process | None) -> Cpu | None:
        return self.cpus.get(process.name) if isinstance(process, HostProcess) else None

    def _drain(self) -> None:
        while self._ready:
            handle = self._ready.popleft()
            # Dead processes now run on closed files, so their errors mean nothing.
            with contextlib.suppress(Exception, ProcessEnded):
                if not handle.is_cancelled:
                    handle.context.run(handle.callback, *handle.args)


def _executor_joined_by(func: Callable[..., Any]) -> Executor | None:
    """Recognises `asyncio.to_thread(executor.shutdown)`, which must wait for that executor's calls."""
    for argument in getattr(func, "args", ()):
        owner = getattr(argument, "__self__", None)
        if isinstance(owner, Executor):
            return owner
    return None
