"""A deterministic asyncio event loop in virtual time.

Each callback belongs to the simulated process that scheduled it, or to the simulator. A killed process's callbacks are
dropped, and a paused process's callbacks wait. Each process's clock may run fast or slow. Work takes no time, unless
the process has a slow CPU. Executor calls model disk I/O: each runs atomically after a delay.
"""

import asyncio
import contextlib
import contextvars
import heapq
import itertools
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from typing import Any, NoReturn, cast

from tests.faults.simulation.cpu import SlowCpu

# These are the labels of the crash points before and after each storage call.
BEFORE_WORK = "before persisting"
AFTER_WORK = "persisted, nothing sent"

_PROCESS: contextvars.ContextVar["Process | None"] = contextvars.ContextVar("process", default=None)


class PowerCut(BaseException):
    """A simulated power failure during a disk operation."""


class ProcessEnded(BaseException):
    """Raised by the simulated `end_process`, which must not return."""


class Process:
    """One incarnation of a node, from its start until it exits or crashes."""

    def __init__(
        self,
        *,
        clock_rate: float,
        disk_delay_us: Callable[[], int],
        point: Callable[[str], None],
        power_failed: Callable[[], None],
        ended: Callable[[int, BaseException], None],
        join: Callable[[], Coroutine[Any, Any, None]],
    ) -> None:
        """The callbacks connect the process to the simulation.

        The process calls `point(label)` at each crash point, and calls `power_failed()` if `point` raises PowerCut. It
        calls `ended(status, error)` if it exits on its own. `join()` returns once the node has become a learner.
        """
        self.clock_rate = clock_rate
        self.disk_delay_us = disk_delay_us
        self.point = point
        self.power_failed = power_failed
        self.ended = ended
        self.join = join
        self.is_alive = True
        # The kernel's work after the process has ended.
        self.on_exit: list[Callable[[], None]] = []
        self.is_stopped = False
        self.backlog: list[Handle] = []
        self.slow_cpu: SlowCpu | None = None
        # True while the backlog waits for the slow CPU.
        self.is_runnable = False
        # The virtual time at which each thread pool executor becomes idle. Each executor has one thread.
        self.executors_free_at: dict[Any, int] = {}
        self.context = contextvars.copy_context()
        self.context.run(_PROCESS.set, self)

    @property
    def is_slow(self) -> bool:
        """Stays True until the backlog has run, so that no callback overtakes it when the CPU becomes fast again."""
        return self.slow_cpu is not None or self.is_runnable


class Handle:
    __slots__ = ("args", "callback", "context", "is_cancelled", "when_s")

    def __init__(
        self, callback: Callable[..., Any], args: tuple[Any, ...], context: contextvars.Context, when_s: float
    ) -> None:
        self.callback = callback
        self.args = args
        self.context = context
        self.when_s = when_s
        self.is_cancelled = False

    def cancel(self) -> None:
        self.is_cancelled = True

    def cancelled(self) -> bool:
        return self.is_cancelled

    def when(self) -> float:
        return self.when_s


class SimulatedLoop:
    """The part of asyncio.AbstractEventLoop that the tested code uses."""

    def __init__(self) -> None:
        self.now_us = 0
        self._paused_us = 0
        # A task stores an invariant violation here, which aborts the simulation run.
        self.failure: BaseException | None = None
        self._ready: deque[Handle] = deque()
        self._agenda: list[tuple[int, int, Handle]] = []
        self._order = itertools.count()
        self._tasks: list[asyncio.Task[Any]] = []

    def run_until(self, end_us: int) -> None:
        """Runs all callbacks that are due by `end_us`.

        Re-raises a callback's exception, and raises `failure` if set.
        """
        asyncio._set_running_loop(self._as_loop)
        try:
            while True:
                while self._ready:
                    self._run(self._ready.popleft())
                    if self.failure is not None:
                        raise self.failure
                if not self._agenda or self._agenda[0][0] > max(self.now_us, end_us):
                    break
                due_us, _, handle = heapq.heappop(self._agenda)
                self.now_us = max(self.now_us, due_us)
                self._ready.append(handle)
            self.now_us = max(self.now_us, end_us)
        finally:
            asyncio._set_running_loop(None)

    def schedule(self, delay_us: int, action: Callable[..., Any], *args: Any) -> None:
        """Calls `action` outside any simulated process, after a delay in global virtual time."""
        self._put(self.now_us + delay_us, Handle(action, args, _WORLD, 0.0))

    def pause(self, duration_us: int) -> None:
        """Pauses the whole machine. Its clocks go on, so every timer and message that is due meanwhile is late."""
        self.now_us += duration_us
        self._paused_us += duration_us

    @property
    def running_us(self) -> int:
        """The time so far, without the pauses of the whole machine."""
        return self.now_us - self._paused_us

    def resume(self, process: Process) -> None:
        """Resumes a paused process, and schedules the callbacks that accumulated during the pause."""
        process.is_stopped = False
        self._ready.extend(process.backlog)
        process.backlog.clear()

    def close_coroutines(self) -> None:
        """Ends a run. The garbage collector would close inner coroutines first, which can crash Python 3.11."""
        # A clean-up may start another task.
        asyncio._set_running_loop(self._as_loop)
        try:
            while self._tasks:
                task = self._tasks.pop()
                if not task.done() and (coroutine := task.get_coro()) is not None:
                    _close(coroutine)
        finally:
            asyncio._set_running_loop(None)

    # The methods that asyncio and the code under test call

    def time(self) -> float:
        process = _PROCESS.get()
        return self.now_us / 1e6 * (process.clock_rate if process is not None else 1.0)

    def call_soon(self, callback: Callable[..., Any], *args: Any, context: contextvars.Context | None = None) -> Handle:
        handle = Handle(callback, args, context or contextvars.copy_context(), 0.0)
        self._ready.append(handle)
        return handle

    def call_at(
        self, when: float, callback: Callable[..., Any], *args: Any, context: contextvars.Context | None = None
    ) -> Handle:
        handle = Handle(callback, args, context or contextvars.copy_context(), when)
        process = _PROCESS.get()
        rate = process.clock_rate if process is not None else 1.0
        self._put(max(self.now_us, round(when * 1e6 / rate)), handle)
        return handle

    def call_later(
        self, delay: float, callback: Callable[..., Any], *args: Any, context: contextvars.Context | None = None
    ) -> Handle:
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self._as_loop)

    def create_task(
        self, coro: Coroutine[Any, Any, Any] | Generator[Any, None, Any], **options: Any
    ) -> asyncio.Task[Any]:
        task = asyncio.Task(coro, loop=self._as_loop, **options)
        self._tasks.append(task)
        return task

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        process = _PROCESS.get()
        assert process is not None, "only a process has a disk"
        future = self.create_future()
        begin = max(self.now_us, process.executors_free_at.get(executor, 0))
        end = process.executors_free_at[executor] = begin + process.disk_delay_us()
        self._put(end, Handle(_work, (process, future, func, args), process.context, 0.0))
        return future

    @property
    def _as_loop(self) -> asyncio.AbstractEventLoop:
        return cast("asyncio.AbstractEventLoop", self)

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return True

    def is_closed(self) -> bool:
        return False

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Ignores unhandled errors, which come from tasks in killed processes and from futures that nobody awaits."""

    def _put(self, when_us: int, handle: Handle) -> None:
        heapq.heappush(self._agenda, (when_us, next(self._order), handle))

    def _run(self, handle: Handle) -> None:
        if handle.is_cancelled:
            return
        process = handle.context.get(_PROCESS)
        if process is not None:
            if not process.is_alive:
                return
            if process.is_stopped:
                process.backlog.append(handle)
                return
            if process.is_slow:
                self._wait_for_cpu(process, handle)
                return
        self._call(handle)

    def _wait_for_cpu(self, process: Process, handle: Handle) -> None:
        process.backlog.append(handle)
        if process.slow_cpu is not None and not process.is_runnable:
            process.is_runnable = True
            self.schedule(process.slow_cpu.delay_us(self.now_us), self._iterate, process)

    def _iterate(self, process: Process) -> None:
        """Runs one iteration of a slow process's event loop. The callbacks that it schedules wait for the next one."""
        process.is_runnable = False
        if process.is_stopped:
            return
        handles, process.backlog = process.backlog, []
        for handle in handles:
            if process.is_alive and not handle.is_cancelled:
                self._call(handle)

    def _call(self, handle: Handle) -> None:
        # ProcessEnded stops only the simulated process, not the simulation.
        try:
            handle.context.run(handle.callback, *handle.args)
        except ProcessEnded:
            return


def this_process() -> Process | None:
    """Replaces `utils.runtime.delays.this_process` in the simulation."""
    return _PROCESS.get()


def end_process(status: int, what: str, error: BaseException) -> NoReturn:
    """Replaces `utils.raft.io.failure.end_process` in the simulation."""
    process = _PROCESS.get()
    assert process is not None, what
    process.ended(status, error)
    raise ProcessEnded


async def join_cluster(*_: Any) -> None:
    """Replaces `utils.raft.io.joining.join_cluster` in the simulation."""
    process = _PROCESS.get()
    assert process is not None
    await process.join()


def _close(coroutine: Any) -> None:
    """Unlike `close`, an exception lets the clean-up await something. Its errors mean nothing after a run."""
    while coroutine.cr_frame is not None:
        with contextlib.suppress(ProcessEnded, BaseExceptionGroup, Exception):
            coroutine.throw(ProcessEnded())


def _work(process: Process, future: asyncio.Future[Any], func: Callable[..., Any], args: tuple[Any, ...]) -> None:
    try:
        process.point(BEFORE_WORK)
        result = func(*args)
        process.point(AFTER_WORK)
    except PowerCut:
        process.power_failed()
    except Exception as error:  # noqa: BLE001 passed on through the future
        if not future.done():
            future.set_exception(error)
    else:
        # The disk operation completes even if its caller was cancelled.
        if not future.done():
            future.set_result(result)


_WORLD = contextvars.Context()
