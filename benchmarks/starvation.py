"""Finds the smallest share of one core on which a shop still sells, for earlier commits and for this checkout.

python -m benchmarks.starvation [COMMIT ...] [--shares PERCENT ...] [--seconds N]

The whole shop runs on one core, and is stopped and continued every 100 ms. One customer keeps ordering, and waits for
each result. Then the shop gets the whole core back, and the benchmark measures when its usual latency returns.
It needs Linux, two cores and an otherwise idle machine.
"""

import argparse
import contextlib
import math
import statistics
import threading
import time
from collections.abc import Sequence
from typing import Final

from benchmarks.against import CHECKOUT, code_of
from benchmarks.customer import approvals
from benchmarks.drive import drive, running_bookstore
from benchmarks.processes import cpu_ms
from benchmarks.stalls import Rhythm, Stalls, pin, pin_thread, usable_cores
from bookstore.testing.running import RunningSystem
from tests.support.environment import isolate
from utils.cluster.topology import ORCHESTRATOR
from utils.runtime.portability import is_linux

_SHARES: Final = (12.0, 10.0, 8.0, 7.0, 6.0, 5.0, 4.0, 3.0, 2.5, 2.0)
# An order just after the onset could still finish before the shop has broken down.
ONSET_S: Final = 10.0
# A new shop first embeds its sample books. Afterwards, this lets grown timeouts shrink.
_REST_S: Final = 30.0
_RECOVERY_S_MAX: Final = 60.0
# A second's median latency is usual if it is at most this multiple of the one before any starvation.
_USUAL_RATIO: Final = 1.5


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
    with Stalls([pid], Rhythm.of_share(percent)):
        time.sleep(ONSET_S)
        before_ms = cpu_ms(pid)
        latencies = list(approvals(system.orchestrator_url, seconds))
        used_percent = (cpu_ms(pid) - before_ms) / 10 / seconds
    median = f"{statistics.median(latencies):.1f}" if latencies else "-"
    print(f"{percent:>9.1f}{used_percent:>8.1f}{len(latencies):>10}{median:>11}{_recovery_s(system, usual_ms):>15.1f}")
    return bool(latencies)


def _measure(version: str, shares: Sequence[float], seconds: float, core: int) -> None:
    """Goes down the shares until the shop sells nothing."""
    with code_of(version) as code, contextlib.ExitStack() as stack:
        with contextlib.chdir(code):
            system = stack.enter_context(running_bookstore())
        pin(system.state.pid, [core])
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
    if not is_linux() or len(usable_cores()) < 2:
        parser.error("this benchmark needs Linux and two cores")
    *others, core = usable_cores()
    pin_thread(threading.get_native_id(), others)
    for version in (*arguments.commits, CHECKOUT):
        _measure(version, arguments.shares, arguments.seconds, core)


if __name__ == "__main__":
    isolate()
    main()
