"""Starts and pauses processes for a benchmark, and measures their CPU time and wake-ups."""

import os
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self

import psutil

from bookstore.launcher import postgres
from bookstore.launcher.system import POSTGRES, free_ports
from utils.runtime.portability import is_linux

_TIMEOUT_S = 120


@contextmanager
def running(command: Sequence[str], environment: Mapping[str, str], log: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a process for the duration of the `with` block."""
    with log.open("ab") as output:
        process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)
    try:
        yield process
    finally:
        # Granian can miss a SIGTERM that arrives just after it has been resumed, so the signal is repeated.
        for _ in range(_TIMEOUT_S):
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(1)
                break
        process.wait(0)


@contextmanager
def running_postgres(directory: Path) -> Iterator[tuple[str, subprocess.Popen[bytes]]]:
    """Runs PostgreSQL with the bookstore's settings. Yields its URL and process, without waiting until it is ready."""
    [port] = free_ports((POSTGRES,)).values()
    server = postgres.prepare(directory, port)
    with running(server.command, server.environment, directory / "postgres.log") as process:
        try:
            yield postgres.database_url(directory, port), process
        finally:
            # A fast shutdown. After SIGTERM alone, the server would wait for a commit whose standbys are gone.
            process.send_signal(signal.SIGINT)


def wait_until(is_ready: Callable[[], object], processes: Sequence[subprocess.Popen[bytes]]) -> None:
    """Polls `is_ready` until it is true. Raises RuntimeError on timeout or if one of the processes exits."""
    deadline = time.monotonic() + _TIMEOUT_S
    while not is_ready():
        if time.monotonic() > deadline or any(process.poll() is not None for process in processes):
            raise RuntimeError(f"not ready: {[process.args for process in processes]}")
        time.sleep(0.1)


@contextmanager
def paused(pids: Iterable[int]) -> Iterator[None]:
    """Stops these processes and their descendants during the `with` block, so that they take no CPU time."""
    members = {member for pid in pids for member in process_tree(pid)}
    try:
        signal_all(members, signal.SIGSTOP)
        yield
    finally:
        signal_all([member for member in members if member.is_running()], signal.SIGCONT)


def signal_all(processes: Iterable[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        # psutil's own method is too slow for a share of a few milliseconds.
        with suppress(ProcessLookupError):
            os.kill(process.pid, number)


def process_tree(pid: int) -> list[psutil.Process]:
    return [psutil.Process(pid), *psutil.Process(pid).children(recursive=True)]


def cpu_ms(pid: int) -> float:
    """Returns the CPU time of a process and its descendants, including those that have exited."""
    spent_ms = 0.0
    for member in process_tree(pid):
        # PostgreSQL's child processes can exit at any time.
        with suppress(psutil.NoSuchProcess, OSError):
            times = member.cpu_times()
            spent_ms += _own_cpu_ms(member) + 1_000 * (times.children_user + times.children_system)
    return spent_ms


def _own_cpu_ms(process: psutil.Process) -> float:
    if is_linux():
        # psutil would count in ticks of 10 ms, which are too coarse for an idle process. This is the clock id that
        # clock_getcpuclockid(3) returns, which Python does not wrap.
        return 1_000 * time.clock_gettime(~process.pid << 3 | 2)
    times = process.cpu_times()
    return 1_000 * (times.user + times.system)


def _wake_ups(process: psutil.Process) -> dict[int, int]:
    """Returns each thread's voluntary context switches. Only Linux tells them apart from preemptions."""
    counts = {}
    for thread in Path(f"/proc/{process.pid}/task").iterdir() if is_linux() else ():
        with suppress(OSError):
            status = (thread / "status").read_text()
            counts[int(thread.name)] = int(status.partition("\nvoluntary_ctxt_switches:")[2].split()[0])
    return counts


@dataclass(frozen=True)
class Usage:
    """What a shop's processes have used. Each key is a service and the id of one of its processes or threads."""

    at_s: float
    cpu_ms: dict[tuple[str, int], float]
    wake_ups: dict[tuple[str, int], float]

    @classmethod
    def of(cls, services: Mapping[int, str]) -> Self:
        """`services` maps process ids to names. A descendant that has no name belongs to its parent's service."""
        usage = cls(time.monotonic(), {}, {})
        children = defaultdict(list)
        # One pass over all processes is far cheaper than asking psutil for the children of each.
        for process in psutil.process_iter(["ppid"]):
            children[process.info["ppid"]].append(process)
        waiting = [(psutil.Process(pid), service) for pid, service in services.items()]
        while waiting:
            process, service = waiting.pop()
            with suppress(psutil.NoSuchProcess, OSError):
                usage.cpu_ms[service, process.pid] = _own_cpu_ms(process)
                usage.wake_ups.update({(service, thread): count for thread, count in _wake_ups(process).items()})
                waiting += [(child, service) for child in children[process.pid] if child.pid not in services]
        return usage


def growth(before: Mapping[tuple[str, int], float], after: Mapping[tuple[str, int], float]) -> dict[str, float]:
    """Returns the increase of one of Usage's counters by service. It omits what has exited in the meantime."""
    grown: defaultdict[str, float] = defaultdict(float)
    for key, amount in after.items():
        grown[key[0]] += amount - before.get(key, 0)
    return dict(grown)
