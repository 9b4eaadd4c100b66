"""Injects the faults that the lab's user chooses. Each fault expires on its own, and `heal` ends it early."""

import asyncio
import contextlib
import signal
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Final

import msgspec
import psutil

from lab.faults import in_process
from lab.faults.packet_loss import PacketLoss
from lab.process import Process
from lab.timing import until
from utils import portability
from utils.node_status import ask_status
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError, Unimplemented
from utils.topology import HOST, cluster_of

DURATION_S_MAX: Final = 60
# A DIE_AT or PAUSE_AT fault shows this text as its `effect` until an order reaches the crash point.
WAITS: Final = "waiting for an order to reach the crash point"
LOST_PACKETS_WHEN_SLOW: Final = 0.25
# How often a packet-loss fault looks for new connections to filter.
_SPREAD_INTERVAL_S: Final = 0.005


class FaultKind(StrEnum):
    KILL = "kill"
    DOWN = "down"
    PAUSE = "pause"
    PARTITION = "cut"
    ONE_WAY_PARTITION = "deafen"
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
    # For DIE_AT and PAUSE_AT, the label of the crash point (see lab/faults/in_process.py).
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
    if (fault.point in points) is not (fault.kind in _AT_POINTS):
        raise ValueError(f"{fault.process} has no crash point {fault.point!r}")


class Faults:
    """Runs at most one fault per process: a new fault replaces the old fault.

    Calls `on_change` when `active` changes.
    """

    def __init__(self, processes: Mapping[str, Process], on_change: Callable[[], None], *, limits: str = "") -> None:
        """A non-empty `limits` means that fault injection is disabled, and explains why."""
        self.processes = processes
        self.limits = limits
        self._on_change = on_change
        # Maps each fault's task to the name of its process.
        self._tasks: dict[asyncio.Task[None], str] = {}
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self.active: dict[str, Fault] = {}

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
        fault = msgspec.structs.replace(fault, ends_at_ms=round((time.time() + fault.duration_s) * 1_000))
        try:
            self._show(fault, "")
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(fault.duration_s):
                    end = _AT_POINTS.get(fault.kind)
                    inject = _INJECTIONS[fault.kind] if end is None else _end_at(fault.point, end)
                    await inject(process, others, lambda effect: self._show(fault, effect))
        except (OSError, psutil.Error) as error:
            self._show(fault, f"no effect: {error}")
            await asyncio.sleep(fault.duration_s)
        finally:
            process.may_run.set()
            del self.active[fault.process]
            self._on_change()

    def _show(self, fault: Fault, effect: str) -> None:
        self.active[fault.process] = msgspec.structs.replace(fault, effect=effect)
        self._on_change()


_Show = Callable[[str], None]
_Injection = Callable[[Process, list[Process], _Show], Coroutine[Any, Any, None]]


async def _kill(process: Process, others: list[Process], show: _Show) -> None:
    """Kills the process, and returns when its replacement is healthy."""
    await _end(process, show)
    process.may_run.set()
    await until(lambda: process.healthy)


async def _keep_down(process: Process, others: list[Process], show: _Show) -> None:
    await _end(process, show)
    await asyncio.Event().wait()


async def _end(process: Process, show: _Show) -> None:
    """Kills the process and keeps it down until `may_run` is set, which always happens when the fault ends."""
    process.may_run.clear()
    killed = process.pid
    process.send_signal(signal.SIGKILL)
    await until(lambda: process.pid is None)
    show(f"process {killed} was killed")


async def _pause(process: Process, others: list[Process], show: _Show) -> None:
    try:
        process.send_signal(signal.SIGSTOP)
        await until(lambda: process.pid is None or psutil.Process(process.pid).status() == psutil.STATUS_STOPPED)
        show(f"the kernel says that process {process.pid} is stopped")
        await asyncio.Event().wait()
    finally:
        process.send_signal(signal.SIGCONT)


def _lose(share: float, *, both_ways: bool) -> _Injection:
    async def lose(process: Process, others: list[Process], show: _Show) -> None:
        if process.pid is None:
            raise ProcessLookupError(f"{process.name} is not running")
        pids = [other.pid for other in others if other.pid is not None]
        with PacketLoss(process.pid, pids if both_ways else (), share=share) as loss:
            what = "packets" if share == 1 else f"{share:.0%} of the packets"
            show(f"the kernel drops {what} on {loss.connections} sockets")
            while True:
                await asyncio.sleep(_SPREAD_INTERVAL_S)
                loss.spread()

    return lose


async def _slow_disk(process: Process, others: list[Process], show: _Show) -> None:
    was_leader = await _is_leader(process)
    async with _restarted_with_hooks(process) as folder:
        if was_leader:
            await _transfer_leadership(process, others)
        in_process.arm(folder, in_process.SLOW_DISK)
        show("waiting for its next write")
        await until(lambda: in_process.has_sprung(folder))
        show(f"process {process.pid} takes {in_process.SLOW_SYNC_S} s longer for each fsync")
        await asyncio.Event().wait()


def _end_at(point: str, end: signal.Signals) -> _Injection:
    async def end_at(process: Process, others: list[Process], show: _Show) -> None:
        async with _restarted_with_hooks(process) as folder:
            # Make the process the leader, because followers never reach the crash points.
            await _transfer_leadership(process, others)
            pid = process.pid
            process.may_run.clear()
            in_process.arm(folder, point, end)
            show(WAITS)
            await until(lambda: in_process.has_sprung(folder))
            show(f"process {pid} {'died' if end is signal.SIGKILL else 'is paused'} at the crash point")
            await asyncio.Event().wait()

    return end_at


@contextlib.asynccontextmanager
async def _restarted_with_hooks(process: Process) -> AsyncIterator[Path]:
    """Restarts the process with the hooks of lab/faults/in_process.py, and yields the folder for arming faults.

    Deleting the folder disarms the faults. Later restarts of the process run without the hooks.
    """
    with tempfile.TemporaryDirectory(prefix="bookstore-fault-") as folder:
        try:
            with process.wrapped(in_process.__name__, {"INNER_FAULTS": folder}):
                await _kill(process, [], lambda _: None)
            yield Path(folder)
        finally:
            process.send_signal(signal.SIGCONT)


async def _is_leader(process: Process) -> bool:
    async with contextlib.aclosing(Channel(f"{HOST}:{process.port}")) as channel:
        with contextlib.suppress(ServiceError):
            return (await ask_status(channel, timeout_s=1)).role == "leader"
    return False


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


# The signal that a process sends itself at a crash point.
_AT_POINTS: Final[Mapping[FaultKind, signal.Signals]] = {
    FaultKind.DIE_AT: signal.SIGKILL,
    FaultKind.PAUSE_AT: signal.SIGSTOP,
}
_INJECTIONS: Final[Mapping[FaultKind, _Injection]] = {
    FaultKind.KILL: _kill,
    FaultKind.DOWN: _keep_down,
    FaultKind.PAUSE: _pause,
    FaultKind.PARTITION: _lose(1, both_ways=True),
    FaultKind.ONE_WAY_PARTITION: _lose(1, both_ways=False),
    FaultKind.SLOW: _lose(LOST_PACKETS_WHEN_SLOW, both_ways=True),
    FaultKind.DISK: _slow_disk,
}
