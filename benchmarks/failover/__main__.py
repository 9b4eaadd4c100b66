"""Measures the time from the failure of a leader to the next approved order, and compares it with its goal.

python -m benchmarks.failover [ROW ...] [--versions COMMIT ...] [--leaders CLUSTER ...] [--faults FAULT ...]
                              [--engine raft|bully|etcd] [--repetitions N]

docs/operate/performance.md gives the method. The exit status is 1 if the last version misses a goal. Ctrl-C prints the
figures so far. It needs Linux, two cores and an otherwise idle machine.
"""

import argparse
import contextlib
import itertools
import shutil
import sys
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from functools import partial
from typing import Final

from benchmarks.against import CHECKOUT
from benchmarks.costs import settle
from benchmarks.failover.conditions import CONDITIONS, Run, Trial, starved_sales
from benchmarks.failover.report import MISSED, Case, Report, format_seconds
from benchmarks.failover.shop import CLUSTERS, ENGINES, FAULTS, Shop, running_shop
from benchmarks.stalls import usable_cores
from tests.support.environment import isolate
from utils.runtime.portability import is_linux

_SALES: Final = "sales"
_ROWS: Final = (*CONDITIONS, _SALES)
# Each start takes CPU time from the shops that already run. This lets their timeouts shrink again.
_REST_S: Final = 20.0


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.failover", description=__doc__.splitlines()[0])
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"some of {', '.join(_ROWS)}; by default all")
    parser.add_argument(
        "--versions",
        nargs="+",
        default=["."],
        metavar="COMMIT",
        help="measure these side by side, and judge the last one; the default, `.`, is this checkout",
    )
    parser.add_argument("--leaders", nargs="+", choices=CLUSTERS, default=list(CLUSTERS))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    parser.add_argument("--engine", choices=ENGINES, default="raft")
    parser.add_argument("--repetitions", type=int, default=1, metavar="N", help="of each failover, and of the sales")
    arguments = parser.parse_args()
    if unknown := set(arguments.rows) - set(_ROWS):
        parser.error(f"there is no row {min(unknown)}: choose from {', '.join(_ROWS)}")
    if arguments.repetitions < 1:
        parser.error("--repetitions must be at least 1")
    if not is_linux() or len(usable_cores()) < 2:
        parser.error("this benchmark needs Linux and two cores")
    if arguments.engine == "etcd" and not shutil.which("etcd"):
        parser.error("etcd is not installed (Debian: etcd-server)")
    return arguments


def _measure_failovers(condition: str, report: Report, run: Run) -> None:
    for trial, seconds in CONDITIONS[condition].measure(run):
        report.add_failover(Case(condition, trial.cluster, trial.fault), run.shop.version, seconds)
        print(
            f"{condition}, {trial.cluster} {trial.fault}, {run.shop.version}: {format_seconds(seconds)} s", flush=True
        )


def _measure_sales(repetitions: int, report: Report, run: Run) -> None:
    for orders in starved_sales(run, repetitions):
        report.add_sales(run.shop.version, orders)
        print(f"{_SALES}, {run.shop.version}: {orders} orders", flush=True)


def _side_by_side(shops: Sequence[Shop], trials: Sequence[Trial], measure: Callable[[Run], None]) -> None:
    turn = threading.Lock()
    runs = [Run(shop=shop, phase=index / len(shops), turn=turn, trials=trials) for index, shop in enumerate(shops)]
    with ThreadPoolExecutor(len(runs)) as threads:
        try:
            for finished in as_completed([threads.submit(measure, run) for run in runs]):
                finished.result()
        except BaseException:
            for shop in shops:
                shop.interrupted.set()
            raise


def main() -> None:
    arguments = _parse_arguments()
    versions = [CHECKOUT if version == "." else version for version in dict.fromkeys(arguments.versions)]
    moments = [number / arguments.repetitions for number in range(arguments.repetitions)]
    # Consecutive trials are in different clusters, which gives each more time to recover. The kills come last, because
    # each needs a new warm-up.
    faults = [fault for fault in FAULTS if fault in arguments.faults]
    trials = [
        Trial(cluster, fault, moment)
        for fault, moment, cluster in itertools.product(faults, moments, arguments.leaders)
    ]
    report = Report(versions, arguments.engine)
    with contextlib.ExitStack() as stack:
        shops = [stack.enter_context(running_shop(version, arguments.engine)) for version in versions]
        for shop in shops:
            settle(shop.system)
        time.sleep(_REST_S)
        stack.callback(report.print)
        rows = arguments.rows or _ROWS
        for condition in CONDITIONS:
            if condition in rows:
                _side_by_side(shops, trials, partial(_measure_failovers, condition, report))
        if _SALES in rows:
            _side_by_side(shops, trials, partial(_measure_sales, arguments.repetitions, report))
    sys.exit(any(row[-1] == MISSED for row in report.rows()))


if __name__ == "__main__":
    isolate()
    main()
