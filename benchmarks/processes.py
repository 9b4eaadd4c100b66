"""Starts processes for a benchmark, and measures their CPU time."""

import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from bookstore.launcher import postgres
from bookstore.launcher.system import POSTGRES, free_ports

_TIMEOUT_S = 120


@contextmanager
def running(command: Sequence[str], environment: Mapping[str, str], log: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a process for the duration of the `with` block."""
    with log.open("ab") as output:
        process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.terminate()
        process.wait(_TIMEOUT_S)


@contextmanager
def running_postgres(directory: Path) -> Iterator[tuple[str, subprocess.Popen[bytes]]]:
    """Runs PostgreSQL with the bookstore's settings. Yields its URL and process, without waiting until it is ready."""
    [port] = free_ports((POSTGRES,)).values()
    server = postgres.prepare(directory, port)
    with running(server.command, server.environment, directory / "postgres.log") as process:
        yield postgres.database_url(directory, port), process


def wait_until(is_ready: Callable[[], object], processes: Sequence[subprocess.Popen[bytes]]) -> None:
    """Polls `is_ready` until it is true. Raises RuntimeError on timeout or if one of the processes exits."""
    deadline = time.monotonic() + _TIMEOUT_S
    while not is_ready():
        if time.monotonic() > deadline or any(process.poll() is not None for process in processes):
            raise RuntimeError(f"not ready: {[process.args for process in processes]}")
        time.sleep(0.1)


def cpu_ms(pid: int) -> float:
    """Returns the CPU time of a process and its children since their start."""
    spent_s = 0.0
    for member in (psutil.Process(pid), *psutil.Process(pid).children(recursive=True)):
        # PostgreSQL's child processes can exit at any time.
        with suppress(psutil.NoSuchProcess):
            times = member.cpu_times()
            spent_s += times.user + times.system
    return 1_000 * spent_s
