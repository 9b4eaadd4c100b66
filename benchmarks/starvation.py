"""Finds the smallest share of one core on which a shop still sells, for earlier commits and for this checkout.

python -m benchmarks.starvation [COMMIT ...] [--shares PERCENT ...] [--seconds N]

The whole shop runs on one core, and is stopped and continued every 100 ms. One customer keeps ordering, and waits for
each result. Then the shop gets the whole core back, and the benchmark measures when its usual latency returns.
It needs Linux, two cores and an otherwise idle machine.
"""

import argparse
import contextlib
import math
import os
import random
import signal
import statistics
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from typing import Any, Final

import httpx2
import psutil

from benchmarks.against import CHECKOUT, code_of
from benchmarks.drive import APPROVED, CUSTOMERS, REQUEST_TIMEOUT_S, TITLES, drive, running_bookstore
from benchmarks.processes import cpu_ms, process_tree
from bookstore.testing.running import RunningSystem
from tests.support.environment import isolate
from utils.api.sample_order import order_body
from utils.cluster.topology import ORCHESTRATOR
from utils.portability import is_linux

_SHARES: Final = (12.0, 10.0, 8.0, 7.0, 6.0, 5.0, 4.0, 3.0, 2.5, 2.0)
_PERIOD_S: Final = 0.1
# An order just after the onset could still finish before the shop has broken down.
_ONSET_S: Final = 10.0
# A new shop first embeds its sample books. Afterwards, this lets stretched timeouts shrink.
_REST_S: Final = 30.0
_RECOVERY_S_MAX: Final = 60.0
# A second's median latency is usual if it is at most this multiple of the one before any starvation.
_USUAL_RATIO: Final = 1.5
_RETRY_S: Final = 1.0


def _pin(processes: Sequence[psutil.Process], core: int) -> None:
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess, ProcessLookupError):
            for thread in process.threads():
                # Only Linux has this method.
                pinned: Any = psutil.Process(thread.id)
                pinned.cpu_affinity([core])


@contextlib.contextmanager
def _starved(pid: int, percent: float) -> Iterator[None]:
    has_ended = threading.Event()

    def starve() -> None:
        while not has_ended.is_set():
            stopped_at = time.monotonic()
            members = process_tree(pid)
            time.sleep(max(0.0, stopped_at + _PERIOD_S * (1 - percent / 100) - time.monotonic()))
            _signal_all(members, signal.SIGCONT)
            time.sleep(_PERIOD_S * percent / 100)
            _signal_all(members, signal.SIGSTOP)
        _signal_all(process_tree(pid), signal.SIGCONT)

    thread = threading.Thread(target=starve)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


def _signal_all(processes: Sequence[psutil.Process], number: int) -> None:
    for process in processes:
        # psutil's own method is too slow for a share of a few milliseconds.
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, number)


def _is_approved(http: httpx2.Client, customer: dict[str, str], deadline: float) -> bool:
    """Repeats one order with its key until it has a result, as the shop's page does."""
    body = order_body((TITLES[0], 1), user=customer)
    headers = {"Idempotency-Key": uuid.uuid4().hex}
    while (left_s := deadline - time.monotonic()) > 0:
        with contextlib.suppress(httpx2.HTTPError):
            response = http.post("/checkout", json=body, headers=headers, timeout=min(left_s, REQUEST_TIMEOUT_S))
            if response.is_success:
                return bool(response.json()["status"] == APPROVED)
        time.sleep(_RETRY_S)
    return False


def _latencies_s(system: RunningSystem, seconds: float) -> list[float]:
    """Returns the latency of each order that was approved within `seconds`."""
    deadline = time.monotonic() + seconds
    latencies = []
    with httpx2.Client(base_url=system.orchestrator_url, trust_env=False) as http:
        while (ordered_at := time.monotonic()) < deadline:
            if _is_approved(http, random.choice(CUSTOMERS), deadline):
                latencies.append(time.monotonic() - ordered_at)
    return latencies


def _median_ms(system: RunningSystem) -> float:
    latencies = drive(system.state.process(ORCHESTRATOR).port, 1, 1.0).latencies_ms
    return statistics.median(latencies) if latencies else math.inf


def _recovery_s(system: RunningSystem, usual_ms: float) -> float:
    began_at = time.monotonic()
    while _median_ms(system) > _USUAL_RATIO * usual_ms:
        if time.monotonic() - began_at > _RECOVERY_S_MAX:
            return math.inf
    return time.monotonic() - began_at


def _sells(system: RunningSystem, percent: float, seconds: float, usual_ms: float) -> bool:
    pid = system.state.pid
    with _starved(pid, percent):
        time.sleep(_ONSET_S)
        before_ms = cpu_ms(pid)
        latencies = _latencies_s(system, seconds)
        used_percent = (cpu_ms(pid) - before_ms) / 10 / seconds
    median = f"{statistics.median(latencies):.1f}" if latencies else "-"
    print(f"{percent:>9.1f}{used_percent:>8.1f}{len(latencies):>10}{median:>11}{_recovery_s(system, usual_ms):>15.1f}")
    return bool(latencies)


def _measure(version: str, shares: Sequence[float], seconds: float, core: int) -> None:
    """Goes down the shares until the shop sells nothing."""
    with code_of(version) as code, contextlib.ExitStack() as stack:
        with contextlib.chdir(code):
            system = stack.enter_context(running_bookstore())
        _pin(process_tree(system.state.pid), core)
        time.sleep(_REST_S)
        usual_ms = statistics.median(_median_ms(system) for _ in range(3))
        print(f"\n{version}: an order takes {usual_ms:.0f} ms on the whole core")
        print("  share %  used %  approved  median, s  usual after, s")
        for percent in sorted(shares, reverse=True):
            if not _sells(system, percent, seconds, usual_ms):
                return
            time.sleep(_REST_S)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.starvation", description=__doc__.splitlines()[0])
    parser.add_argument("commits", nargs="*", metavar="COMMIT")
    parser.add_argument("--shares", type=float, nargs="+", default=_SHARES, metavar="PERCENT")
    parser.add_argument("--seconds", type=float, default=60.0, help="how long the customer orders on each share")
    arguments = parser.parse_args()
    this: Any = psutil.Process()
    if not is_linux() or len(this.cpu_affinity()) < 2:
        parser.error("this benchmark needs Linux and two cores")
    *others, core = this.cpu_affinity()
    this.cpu_affinity(others)
    for version in (*arguments.commits, CHECKOUT):
        _measure(version, arguments.shares, arguments.seconds, core)


if __name__ == "__main__":
    isolate()
    main()
