"""Injects the faults that the lab's user chooses. Each fault expires on its own, and `heal` ends it early."""

import asyncio
import contextlib
import signal
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Mapping
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Final

import msgspec
import psutil

from lab.faults import in_process
from lab.faults.packet_loss import PacketLoss
from lab.process import Process
from lab.timeline import Timeline
from lab.timing import until
from utils import portability
from utils.cluster.node_status import status_or_none
from utils.cluster.topology import HOST, cluster_of
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError, Unimplemented

DURATION_S_MAX: Final = 60
# The limits for restarting a process with its hooks, and for an order to reach the crash point. A fault's own duration
# begins only after both.
PREPARING_S_MAX: Final = 60.0
ARMED_S_MAX: Final = 60.0
# A DIE_AT or PAUSE_AT fault shows this text as its `effect` until an order reaches the crash point.
WAITS: Final = "waiting for an order to reach the crash point"
LOST_PACKETS_WHEN_SLOW: Final = 0.25
# How often a packet-loss fault looks for new connections to filter.
_SPREAD_INTERVAL_S: Final = 0.005


class FaultKind(StrEnum):
    KILL = "kill"
    DOWN = "down"
    PAUSE = "pause"
    # CUT and DEAFEN are released names.
    PARTITION = CUT = "cut"
    ONE_WAY_PARTITION = DEAFEN = "deafen"
    SLOW = "slow"
    DISK = "disk"
    DIE_AT = "die-at"
    PAUSE_AT = "pause-at"


class Fault(msgspec.Struct, frozen=True):
    """A requested or active fault. `effect` describes the observed result, and is empty until there is one."""

    kind: FaultKind
    process: str
    duration_s: Annotated[float, msgspec.Meta(gt=0, le=DURATION_S_MAX)]
    effect: str = ""
    # This Unix time is only for display.
    ends_at_ms: int = 0
    # For DIE_AT and PAUSE_AT, the label of the crash point (see lab/faults/in_process.py). A PARTITION may have one.
    point: str = ""


def unavailable_faults() -> dict[FaultKind, str]:
    """Returns the faults that cannot be injected on this operating system, each with the reason."""
    reason = portability.why_no_packet_loss()
    return dict.fromkeys((FaultKind.PARTITION, FaultKind.ONE_WAY_PARTITION, FaultKind.SLOW), reason) if reason else {}


def check(fault: Fault) -> None:
    """Raises ValueError if the fault cannot be applied to its process."""
    if reason := unavailable_faults().get(fault.kind):
        raise ValueError(f"this fault is unavailable: {reason}")
    points = [str(point) for point in in_process.points_of(cluster_of(fault.process))]
    if fault.kind is FaultKind.DISK and not points:
        raise ValueError(f"{fault.process} writes nothing that an order waits for")
    needs_point = fault.kind in _AT_POINTS or (fault.kind is FaultKind.PARTITION and fault.point != "")
    if (fault.point in points) is not needs_point:
        raise ValueError(f"{fault.process} has no crash point {fault.point!r}")


class _Run:
    """One fault's progress. The injection reports to it, and is cancelled when `timer` expires."""

    def __init__(self, fault: Fault, timeline: Timeline, on_change: Callable[[], None]) -> None:
        self.fault = fault
        self.timer = asyncio.timeout(None)
        self.is_preparing = self.has_begun = False
        # What to report if the fault ends now, before it has begun.
        self.why_not = "the fault ended before it took effect"
        self._timeline = timeline
        self._on_change = on_change

    def show(self, effect: str, *, for_s: float | None = None) -> None:
        """`for_s` restarts the timer."""
        self.fault = msgspec.structs.replace(self.fault, effect=effect)
        if for_s is not None:
            self.timer.reschedule(asyncio.get_running_loop().time() + for_s)
            self.fault = msgspec.structs.replace(self.fault, ends_at_ms=round((time.time() + for_s) * 1_000))
        self._on_change()

    def note(self, what: str, **fields: str) -> None:
        point = {"point": self.fault.point} if self.fault.point else {}
        self._timeline.note(self.fault.process, what, fault=self.fault.kind.value, **point, **fields)

    @contextlib.contextmanager
    def in_effect(self, *, is_noted: bool = False) -> Iterator[None]:
        """Leave the block before undoing the fault, so that its end precedes the events that follow from it."""
        self.has_begun = True
        if not is_noted:
            self.note("fault began")
        try:
            yield
        finally:
            self.note("fault ended")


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
        limits: str = "",
    ) -> None:
        """A non-empty `limits` means that fault injection is disabled, and explains why."""
        self.processes = processes
        self.limits = limits
        self._on_change = on_change
        # Maps each fault's task to the name of its process.
        self._tasks: dict[asyncio.Task[None], str] = {}
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._timeline = timeline or Timeline()
        self._runs: dict[str, _Run] = {}
        self._pids: dict[str, int | None] = {}

    @property
    def active(self) -> dict[str, Fault]:
        return {name: run.fault for name, run in self._runs.items()}

    def note_restarts(self) -> None:
        """Notes the exits and starts since the last call on the timeline, whether or not a fault caused them."""
        for name, process in self.processes.items():
            previous, self._pids[name] = self._pids.get(name, process.pid), process.pid
            if previous not in (None, process.pid):
                is_preparing = name in self._runs and self._runs[name].is_preparing
                self._timeline.note(name, "exited", **({"preparing": True} if is_preparing else {}))
            if process.pid not in (None, previous):
                self._timeline.note(name, "started")

    def begin(self, fault: Fault) -> None:
        self.heal(fault.process)
        task = asyncio.create_task(self._run_exclusively(fault))
        self._tasks[task] = fault.process
        task.add_done_callback(self._tasks.pop)

    def heal(self, *names: str) -> None:
        """Ends the faults of the named processes, or all faults if no name is given."""
        for task, name in self._tasks.items():
            if not names or name in names:
                task.cancel()

    async def end(self) -> None:
        """Ends all faults and waits for their cleanup."""
        self.heal()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _run_exclusively(self, fault: Fault) -> None:
        async with self._locks[fault.process]:
            await self._run(fault)

    async def _run(self, fault: Fault) -> None:
        process = self.processes[fault.process]
        others = [other for other in self.processes.values() if other is not process]
        run = self._runs[fault.process] = _Run(fault, self._timeline, self._on_change)
        try:
            if not await _inject(process, others, run):
                process.may_run.set()
                # Keep the reason on the page for as long as the fault would have lasted.
                await asyncio.sleep(fault.duration_s)
        finally:
            process.may_run.set()
            del self._runs[fault.process]
            self._on_change()


_Injection = Callable[[Process, list[Process], _Run], Coroutine[Any, Any, None]]


async def _inject(process: Process, others: list[Process], run: _Run) -> bool:
    """Runs the fault until its timer expires, and returns whether it took effect."""
    try:
        with contextlib.suppress(TimeoutError):
            async with run.timer:
                run.show("", for_s=run.fault.duration_s)
                await _INJECTIONS[run.fault.kind](process, others, run)
    except (OSError, psutil.Error) as error:
        run.why_not = str(error)
    finally:
        if not run.has_begun:
            run.note("fault failed", why=run.why_not)
            run.show(f"no effect: {run.why_not}")
    return run.has_begun


async def _kill(process: Process, others: list[Process], run: _Run) -> None:
    """Kills the process, and returns when its replacement is healthy."""
    with run.in_effect():
        run.show(f"process {await _end(process)} was killed")
        await _restart(process)


async def _keep_down(process: Process, others: list[Process], run: _Run) -> None:
    with run.in_effect():
        run.show(f"process {await _end(process)} was killed")
        await asyncio.Event().wait()


async def _end(process: Process) -> int | None:
    """Kills the process, and returns its id. It stays down until `may_run` is set or the fault ends."""
    process.may_run.clear()
    killed = process.pid
    process.send_signal(signal.SIGKILL)
    await until(lambda: process.pid is None)
    return killed


async def _restart(process: Process) -> None:
    process.may_run.set()
    await until(lambda: process.healthy)


async def _pause(process: Process, others: list[Process], run: _Run) -> None:
    try:
        process.send_signal(signal.SIGSTOP)
        await until(lambda: psutil.Process(_pid(process)).status() == psutil.STATUS_STOPPED)
        with run.in_effect():
            run.show(f"the kernel says that process {process.pid} is stopped")
            await asyncio.Event().wait()
    finally:
        process.send_signal(signal.SIGCONT)


def _pid(process: Process) -> int:
    if process.pid is None:
        raise ProcessLookupError(f"{process.name} is not running")
    return process.pid


def _lose(share: float, *, both_ways: bool) -> _Injection:
    async def lose(process: Process, others: list[Process], run: _Run) -> None:
        pids = [other.pid for other in others if other.pid is not None]
        is_at_point = bool(run.fault.point)
        with (
            PacketLoss(_pid(process), pids if both_ways else (), share=share) as loss,
            run.in_effect(is_noted=is_at_point),
        ):
            if is_at_point:
                process.send_signal(signal.SIGCONT)
            what = "packets" if share == 1 else f"{share:.0%} of the packets"
            run.show(f"the kernel drops {what} on {loss.connections} sockets", for_s=run.fault.duration_s)
            while True:
                await asyncio.sleep(_SPREAD_INTERVAL_S)
                loss.spread()

    return lose


async def _partition(process: Process, others: list[Process], run: _Run) -> None:
    """With a crash point, the process pauses there until its packets are dropped, and then goes on with its order."""
    async with contextlib.AsyncExitStack() as stack:
        if run.fault.point:
            folder = await stack.enter_async_context(_restarted_with_hooks(process, others, run, must_lead=True))
            await _reach_point(process, folder, signal.SIGSTOP, run)
        await _lose(1, both_ways=True)(process, others, run)


async def _slow_disk(process: Process, others: list[Process], run: _Run) -> None:
    async with _restarted_with_hooks(process, others, run, must_lead=False) as folder:
        in_process.arm(folder, in_process.SLOW_DISK)
        with run.in_effect():
            run.show("waiting for its next write", for_s=run.fault.duration_s)
            await until(lambda: in_process.has_sprung(folder))
            run.show(f"process {process.pid} takes {in_process.SLOW_SYNC_S} s longer for each fsync")
            await asyncio.Event().wait()


def _end_at(end: signal.Signals) -> _Injection:
    """`end` is the signal that the process sends itself at the crash point."""

    async def end_at(process: Process, others: list[Process], run: _Run) -> None:
        # Followers never reach the crash points.
        async with _restarted_with_hooks(process, others, run, must_lead=True) as folder:
            pid = process.pid
            process.may_run.clear()
            await _reach_point(process, folder, end, run)
            with run.in_effect(is_noted=True):
                what = "died" if end is signal.SIGKILL else "is paused"
                run.show(f"process {pid} {what} at the crash point", for_s=run.fault.duration_s)
                await asyncio.Event().wait()

    return end_at


async def _reach_point(process: Process, folder: Path, end: signal.Signals, run: _Run) -> None:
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
    try:
        return process.pid is None or psutil.Process(process.pid).status() == psutil.STATUS_STOPPED
    except psutil.NoSuchProcess:
        return True


@contextlib.asynccontextmanager
async def _restarted_with_hooks(
    process: Process, others: list[Process], run: _Run, *, must_lead: bool
) -> AsyncIterator[Path]:
    """Restarts the process with the hooks of lab/faults/in_process.py, and yields the folder for arming faults.

    The process then leads if it led before or `must_lead` is set. Deleting the folder disarms the faults. Later
    restarts of the process run without the hooks.
    """
    run.show("", for_s=PREPARING_S_MAX)
    must_lead = must_lead or await _is_leader(process)
    with tempfile.TemporaryDirectory(prefix="bookstore-fault-") as folder:
        try:
            run.is_preparing, run.why_not = True, "the process had not yet restarted with its hooks"
            with process.wrapped(in_process.__name__, {"INNER_FAULTS": folder}):
                await _end(process)
                await _restart(process)
            run.is_preparing, run.why_not = False, "the process had not yet become the leader"
            if must_lead:
                await _transfer_leadership(process, others)
            yield Path(folder)
        finally:
            process.send_signal(signal.SIGCONT)


async def _is_leader(process: Process) -> bool:
    async with contextlib.aclosing(Channel(f"{HOST}:{process.port}")) as channel:
        status = await status_or_none(channel, timeout_s=1)
    return status is not None and status.role == "leader"


async def _transfer_leadership(process: Process, others: list[Process]) -> None:
    """Transfers leadership to the process, and waits until it is the leader.

    Does nothing with etcd or Bully, which do not support such a transfer.
    """
    cluster = cluster_of(process.name)
    peers = [f"{HOST}:{other.port}" for other in others if cluster_of(other.name) == cluster]
    if not peers:
        return
    async with contextlib.aclosing(ClusterChannel(peers)) as channel:
        stub = raft_pb2_grpc.RaftAdminServiceStub(channel)  # type: ignore[arg-type]
        request = raft_pb2.TransferLeadershipRequest(node_id=process.name)
        while not await _is_leader(process):
            try:
                await stub.TransferLeadership(request, timeout=1)
            except Unimplemented:
                return
            except ServiceError:
                # Retry the transfer: there is no leader yet, or the target process has not caught up.
                await asyncio.sleep(0.05)


_AT_POINTS: Final = (FaultKind.DIE_AT, FaultKind.PAUSE_AT)
_INJECTIONS: Final[Mapping[FaultKind, _Injection]] = {
    FaultKind.KILL: _kill,
    FaultKind.DOWN: _keep_down,
    FaultKind.PAUSE: _pause,
    FaultKind.PARTITION: _partition,
    FaultKind.ONE_WAY_PARTITION: _lose(1, both_ways=False),
    FaultKind.SLOW: _lose(LOST_PACKETS_WHEN_SLOW, both_ways=True),
    FaultKind.DISK: _slow_disk,
    FaultKind.DIE_AT: _end_at(signal.SIGKILL),
    FaultKind.PAUSE_AT: _end_at(signal.SIGSTOP),
}
