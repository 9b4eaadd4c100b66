"""Injects the faults that the lab's user chooses. Each fault expires on its own, and `heal` ends it early."""

import asyncio
import contextlib
import signal
from collections import defaultdict
from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

from lab.faults import in_process, momentary, packet_loss
from lab.faults.fault import Fault, FaultKind, FaultRun
from lab.faults.links import LinkFaults
from lab.faults.restarts import KeptHooks, kill, restart, restarted_with_hooks
from lab.process import Process, pid_of
from lab.timeline import Timeline
from lab.timing import until
from utils.runtime.tasks import Tasks

# The limit for an order to reach a crash point. A fault's own duration begins after it.
ARMED_S_MAX: Final = 60.0
# A DIE_AT or PAUSE_AT fault shows this text as its `effect` until an order reaches the crash point.
WAITS: Final = "waiting for an order to reach the crash point"
LOST_PERCENT_WHEN_SLOW: Final = 25


class Faults:
    """Runs at most one fault per process: a new fault replaces the old fault.

    Calls `on_change` when `active` changes, and notes on the timeline when a fault begins, ends or fails.
    """

    def __init__(
        self,
        processes: Mapping[str, Process],
        on_change: Callable[[], None],
        timeline: Timeline | None = None,
        *,
        links: LinkFaults | None = None,
    ) -> None:
        """Network faults need `links`."""
        self.processes = processes
        self._on_change = on_change
        self._tasks = Tasks()
        # The task of each process's latest fault.
        self._latest: dict[str, asyncio.Task[None]] = {}
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._timeline = timeline or Timeline()
        self._runs: dict[str, FaultRun] = {}
        self._pids: dict[str, int | None] = {}
        self._hooks = KeptHooks()
        self._injections: Mapping[FaultKind, _Injection] = {
            FaultKind.KILL: _kill,
            FaultKind.DOWN: _keep_down,
            FaultKind.PAUSE: _pause,
            FaultKind.PARTITION: partial(_partition, links),
            FaultKind.ONE_WAY_PARTITION: partial(_lose, links, percent=packet_loss.ALL, both_ways=False),
            FaultKind.SLOW: partial(_lose, links, percent=LOST_PERCENT_WHEN_SLOW, both_ways=True),
            FaultKind.DISK: _slow_disk,
            FaultKind.BUG: _bug,
            FaultKind.DIE_AT: partial(_end_at, signal.SIGKILL),
            FaultKind.PAUSE_AT: partial(_end_at, signal.SIGSTOP),
            FaultKind.CAMPAIGN: momentary.campaign,
            FaultKind.TIMEOUT: partial(momentary.time_out, self._hooks),
            FaultKind.DROP: partial(momentary.drop, self._hooks),
        }

    @property
    def active(self) -> dict[str, Fault]:
        return {name: run.fault for name, run in self._runs.items()}

    def note_restarts(self) -> None:
        """Notes the exits and starts since the last call on the timeline, whether or not a fault caused them."""
        for name, process in self.processes.items():
            previous = self._pids.get(name, process.pid)
            self._pids[name] = process.pid
            if previous not in (None, process.pid):
                self._hooks.forget(name, previous)
                is_preparing = name in self._runs and self._runs[name].is_preparing
                self._timeline.note(name, "exited", **({"preparing": True} if is_preparing else {}))
            if process.pid not in (None, previous):
                self._timeline.note(name, "started")

    def begin(self, fault: Fault) -> None:
        self.heal(fault.process)
        self._latest[fault.process] = self._tasks.start(self._run(fault))

    def heal(self, *names: str) -> None:
        """Ends the faults of the named processes, or all faults if no name is given."""
        for name, task in self._latest.items():
            if not names or name in names:
                task.cancel()

    async def end(self) -> None:
        """Ends all faults and waits for their cleanup."""
        self.heal()
        try:
            await self._tasks.wait()
        finally:
            await self._hooks.discard()

    async def _run(self, fault: Fault) -> None:
        process = self.processes[fault.process]
        others = [other for other in self.processes.values() if other is not process]
        async with self._locks[fault.process]:
            run = self._runs[fault.process] = FaultRun(fault, self._timeline, self._on_change)
            try:
                if not await _inject(self._injections[fault.kind], process, others, run):
                    process.may_run.set()
                    # Keep the reason on the page for as long as the fault would have lasted.
                    await asyncio.sleep(fault.duration_s)
            finally:
                process.may_run.set()
                del self._runs[fault.process]
                self._on_change()


_Injection = Callable[[Process, list[Process], FaultRun], Coroutine[Any, Any, None]]


async def _inject(injection: _Injection, process: Process, others: list[Process], run: FaultRun) -> bool:
    """Runs the fault until its timer expires, and returns whether it took effect."""
    try:
        with contextlib.suppress(TimeoutError):
            async with run.timer:
                run.show("", for_s=run.fault.duration_s)
                await injection(process, others, run)
    except OSError as error:
        run.why_not = str(error)
    finally:
        if not run.has_begun:
            run.note("fault failed", why=run.why_not)
            run.show(f"no effect: {run.why_not}")
    return run.has_begun


async def _kill(process: Process, others: list[Process], run: FaultRun) -> None:
    """Kills the process, and returns when its replacement is healthy."""
    with run.in_effect():
        run.show(_killed(await kill(process)))
        await restart(process)


async def _keep_down(process: Process, others: list[Process], run: FaultRun) -> None:
    with run.in_effect():
        run.show(_killed(await kill(process)))
        await asyncio.Event().wait()


def _killed(pid: int | None) -> str:
    return "it was not running" if pid is None else f"process {pid} was killed"


async def _pause(process: Process, others: list[Process], run: FaultRun) -> None:
    try:
        process.send_signal(signal.SIGSTOP)
        await until(lambda: pid_of(process) and process.is_stopped)
        with run.in_effect():
            run.show(f"the kernel says that process {process.pid} is stopped")
            await asyncio.Event().wait()
    finally:
        process.send_signal(signal.SIGCONT)


async def _lose(
    links: LinkFaults | None, process: Process, others: list[Process], run: FaultRun, *, percent: int, both_ways: bool
) -> None:
    if links is None:
        raise OSError("this lab has no network hooks")
    await until(lambda: not links.is_starting(process))
    is_at_point = bool(run.fault.point)
    pid = pid_of(process)
    with links.losing(process, percent, percent if both_ways else 0), run.in_effect(is_noted=is_at_point):
        if is_at_point:
            process.send_signal(signal.SIGCONT)
        packets = "packets" if both_ways else "incoming packets"
        run.show(f"process {pid} loses {percent}% of its {packets}", for_s=run.fault.duration_s)
        await asyncio.Event().wait()


async def _partition(links: LinkFaults | None, process: Process, others: list[Process], run: FaultRun) -> None:
    """With a crash point, the process pauses there until its packets are dropped, and then goes on with its order."""
    async with contextlib.AsyncExitStack() as stack:
        if run.fault.point:
            folder = await stack.enter_async_context(restarted_with_hooks(process, others, run, must_lead=True))
            await _reach_point(process, folder, signal.SIGSTOP, run)
        await _lose(links, process, others, run, percent=packet_loss.ALL, both_ways=True)


async def _slow_disk(process: Process, others: list[Process], run: FaultRun) -> None:
    async with restarted_with_hooks(process, others, run, must_lead=False) as folder:
        in_process.arm(folder, in_process.SLOW_DISK)
        with run.in_effect():
            run.show("waiting for its next write", for_s=run.fault.duration_s)
            await until(lambda: in_process.has_sprung(folder))
            run.show(f"process {process.pid} takes {in_process.SLOW_SYNC_S} s longer for each fsync")
            await asyncio.Event().wait()


async def _bug(process: Process, others: list[Process], run: FaultRun) -> None:
    async with restarted_with_hooks(process, others, run, must_lead=False) as folder:
        with run.in_effect():
            in_process.arm(folder, in_process.BUG)
            run.show("waiting for the next order", for_s=run.fault.duration_s)
            await until(lambda: in_process.has_sprung(folder))
            run.show(f"process {process.pid} raises a KeyError for one order")
            await asyncio.Event().wait()


async def _end_at(end: signal.Signals, process: Process, others: list[Process], run: FaultRun) -> None:
    """`end` is the signal that the process sends itself at the crash point."""
    # Followers never reach the crash points.
    async with restarted_with_hooks(process, others, run, must_lead=True) as folder:
        pid = process.pid
        process.may_run.clear()
        await _reach_point(process, folder, end, run)
        with run.in_effect(is_noted=True):
            what = "died" if end is signal.SIGKILL else "is paused"
            run.show(f"process {pid} {what} at the crash point", for_s=run.fault.duration_s)
            await asyncio.Event().wait()


async def _reach_point(process: Process, folder: Path, end: signal.Signals, run: FaultRun) -> None:
    """Arms the crash point, and waits for it. The process itself records that the fault begins."""
    run.why_not = "no order reached the crash point"
    run.note("fault armed")
    in_process.arm(folder, run.fault.point, end, run.fault.kind.value)
    run.show(WAITS, for_s=ARMED_S_MAX)
    try:
        await until(lambda: in_process.has_sprung(folder), timeout_s=ARMED_S_MAX)
        await until(lambda: _has_halted(process))
    except BaseException:
        # The process may have reached the point since the last look.
        if not in_process.disarm(folder, run.fault.point):
            with run.in_effect(is_noted=True):
                await until(lambda: _has_halted(process))
        raise


def _has_halted(process: Process) -> bool:
    """A process that has reached its crash point may not have signalled itself yet, and an early SIGCONT is lost."""
    return process.pid is None or process.is_stopped
