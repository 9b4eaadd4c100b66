"""Offers a shop more orders than it can take, and compares the rate of completed orders with its calm rate.

python -m benchmarks.overload [SHOP ...] [--start-load N] [--plot FILE.svg]

A closed loop first measures the calm rate. In the burst, arrivals then rise from that rate to three times as much
within 30 s. In the recovery, they stay at half the calm rate until the backlog has gone, or the goal is missed.

A SHOP is `ours`, `polling` (ours, with clients that always poll), a rival of benchmarks/comparison.py, or a commit.
"""

import argparse
import asyncio
import contextlib
import json
import statistics
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path
from typing import Final

import uvloop

from benchmarks.against import CHECKOUT, code_of
from benchmarks.comparison import OURS, SIDES
from benchmarks.crowd import Counts, Crowd, Style
from benchmarks.drive import running_bookstore
from benchmarks.figures import CLIENTS
from benchmarks.plot import Point, line_chart
from benchmarks.shops import Shop, our_shop
from benchmarks.turns import WARM_UP_S
from tests.support.environment import isolate
from utils.cluster.topology import HOST
from utils.runtime.portability import allow_open_files

# A load is a multiple of the calm rate.
PEAK_LOAD: Final = 3.0
RECOVERY_LOAD: Final = 0.5
GOAL: Final = 0.8
CALM_S: Final = 10
BURST_S: Final = 30
_POLLING: Final = "polling"
_LABELS: Final = {OURS: "bookstore", _POLLING: "bookstore, polled", "dbos-batch": "DBOS", "dbos-steps": "DBOS"}
_SAMPLES_PER_POINT: Final = 5
_STORED_TIMEOUT_S: Final = 60.0
# A shop that refuses nobody has a connection for each waiting customer.
_OPEN_FILES: Final = 32_768


@dataclass(frozen=True)
class Sample:
    at_s: float
    counts: Counts
    generator_cpu_s: float


@dataclass(frozen=True)
class Run:
    calm_per_s: float
    # One for each second, from the start of the burst.
    samples: list[Sample]

    @property
    def has_recovered(self) -> bool:
        """Whether the burst is over, and at most a second's orders, or those of the calm phase, are waiting."""
        is_after_burst = len(self.samples) > BURST_S + 1
        return is_after_burst and self.samples[-1].counts.waiting <= max(self.calm_per_s, CLIENTS)

    def ratio(self, first: Sample, last: Sample) -> float:
        return _completed_per_s(first, last) / self.calm_per_s

    def curve(self) -> list[Point]:
        points = []
        for first, last in pairwise(self.samples[::_SAMPLES_PER_POINT]):
            middle_s = (first.at_s + last.at_s) / 2 - self.samples[0].at_s
            points.append((middle_s, self.ratio(first, last)))
        return points

    def figures(self) -> dict[str, float]:
        first = self.samples[0]
        peak = self.samples[BURST_S]
        last = self.samples[-1]
        completed = max(1, last.counts.completed - first.counts.completed)
        return {
            "calm_per_s": self.calm_per_s,
            "burst_ratio": self.ratio(first, peak),
            "recovery_ratio": self.ratio(peak, last),
            "worst_5_s_ratio": min(ratio for _, ratio in self.curve()),
            "recovery_s": last.at_s - peak.at_s,
            "waiting_after_burst": peak.counts.waiting,
            "waiting_at_end": last.counts.waiting,
            "requests_per_order": (last.counts.requests - first.counts.requests) / completed,
            "refusals": last.counts.refusals,
            "failures": last.counts.failures,
            "generator_cores": (last.generator_cpu_s - first.generator_cpu_s) / (last.at_s - first.at_s),
        }


def _completed_per_s(first: Sample, last: Sample) -> float:
    return (last.counts.completed - first.counts.completed) / (last.at_s - first.at_s)


def _load_at(seconds: float, start_load: float) -> float:
    if seconds >= BURST_S:
        return RECOVERY_LOAD
    return start_load + (PEAK_LOAD - start_load) * seconds / BURST_S


def _recovery_s_max(start_load: float) -> int:
    """Returns how long a shop that just meets the goal needs for its backlog."""
    mean_load = (start_load + PEAK_LOAD) / 2
    backlog_s = (mean_load - GOAL) * BURST_S
    return round(backlog_s / (GOAL - RECOVERY_LOAD))


async def _drive(crowd: Crowd, start_load: float) -> Run:
    async def sample_after(seconds: float) -> Sample:
        await asyncio.sleep(seconds)
        return Sample(time.monotonic(), replace(crowd.counts), time.process_time())

    clients = [asyncio.create_task(crowd.keep_buying()) for _ in range(CLIENTS)]
    warm = await sample_after(WARM_UP_S)
    calm = await sample_after(CALM_S)
    for client in clients:
        client.cancel()
    run = Run(_completed_per_s(warm, calm), [calm])
    if not run.calm_per_s:
        raise RuntimeError(f"the calm shop completed no order: {crowd.counts}")
    crowd.waits_s.clear()
    arrivals = asyncio.create_task(crowd.keep_arriving(lambda at_s: run.calm_per_s * _load_at(at_s, start_load)))
    for second in range(1, BURST_S + _recovery_s_max(start_load) + 1):
        run.samples.append(await sample_after(calm.at_s + second - time.monotonic()))
        if run.has_recovered:
            break
    arrivals.cancel()
    return run


@contextlib.contextmanager
def _running(name: str) -> Iterator[tuple[Shop, Style]]:
    if name != OURS and name in SIDES:
        with SIDES[name].start() as rival:
            yield rival, "blocking"
        return
    version = CHECKOUT if name in (OURS, _POLLING) else name
    # A bookstore runs the code of the directory in which it is started.
    with code_of(version) as code, contextlib.chdir(code), running_bookstore(TRUSTED_PROXIES=HOST) as system:
        yield our_shop(system), "polling" if name == _POLLING else "page"


def _check_stored(shop: Shop, crowd: Crowd) -> None:
    """Raises RuntimeError unless the shop approved most orders, stored those, and stored none twice."""
    if len(crowd.approved_ids) < 0.9 * crowd.counts.completed:
        raise RuntimeError(f"the shop approved only {len(crowd.approved_ids)} of {crowd.counts.completed} orders")
    # The bookstore copies completed orders from its replicated log to PostgreSQL in the background.
    deadline = time.monotonic() + _STORED_TIMEOUT_S
    while not crowd.approved_ids <= shop.approved_ids():
        if time.monotonic() > deadline:
            raise RuntimeError("the shop did not store every order that it approved")
        time.sleep(0.5)
    if len(shop.approved_ids() - crowd.approved_ids) > crowd.counts.waiting:
        raise RuntimeError("the shop stored more orders than it had customers")


def _report(name: str, run: Run, waits_s: Sequence[float]) -> dict[str, float]:
    figures = run.figures()
    if waits_s:
        figures |= {"median_wait_s": statistics.median(waits_s), "longest_wait_s": max(waits_s)}
    figures = {figure: round(value, 2) for figure, value in figures.items()}
    is_met = run.has_recovered and min(figures["burst_ratio"], figures["recovery_ratio"]) >= GOAL
    print(f"\n{name} {'kept' if is_met else 'did not keep'} {GOAL} of its calm rate until the backlog had gone:")
    for figure, value in figures.items():
        print(f"  {figure:<22}{value:>10g}", flush=True)
    return figures


def chart(curves: dict[str, list[Point]], start_load: float) -> str:
    end_s = max(curve[-1][0] for curve in curves.values())
    offered = [(0.0, start_load), (BURST_S, PEAK_LOAD), (BURST_S, RECOVERY_LOAD), (end_s, RECOVERY_LOAD)]
    completed = {f"completed: {_LABELS.get(name, name)}": curve for name, curve in curves.items()}
    return line_chart(
        {"offered": offered, **completed},
        x_title="seconds since the start of the burst; a line ends when its backlog has gone, or at the time limit",
        y_title="orders/s ÷ the shop's calm rate",
        steps=(15, 0.5),
    )


def main() -> None:
    rival = "dbos-steps" if SIDES["dbos-batch"].why_skipped() else "dbos-batch"
    parser = argparse.ArgumentParser(prog="python -m benchmarks.overload", description=__doc__)
    parser.add_argument("shops", nargs="*", metavar="SHOP", default=[OURS, rival])
    parser.add_argument("--start-load", type=float, default=1.0, help="with 3, the whole burst is at its peak")
    parser.add_argument("--plot", type=Path, metavar="FILE.svg", help="draw completed against offered orders")
    arguments = parser.parse_args()
    if arguments.start_load <= 0:
        parser.error("--start-load must be positive")
    allow_open_files(_OPEN_FILES)
    figures = {}
    curves = {}
    for name in arguments.shops:
        if name in SIDES and SIDES[name].why_skipped():
            print(f"{name} is skipped: {SIDES[name].why_skipped()}.")
            continue
        with _running(name) as (shop, style):
            crowd = Crowd(shop.port, style)
            run = uvloop.run(_drive(crowd, arguments.start_load))
            figures[name] = _report(name, run, crowd.waits_s)
            _check_stored(shop, crowd)
        curves[name] = run.curve()
        if arguments.plot:
            arguments.plot.write_text(chart(curves, arguments.start_load), encoding="utf-8")
    print(json.dumps(figures))


if __name__ == "__main__":
    isolate()
    main()
