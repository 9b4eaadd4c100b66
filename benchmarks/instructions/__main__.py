"""Counts the CPU instructions of an order, to show gains that are too small for a timed benchmark.

python -m benchmarks.instructions [WORKLOAD ...]

It needs Valgrind, and takes about a minute for each workload. The machine need not be idle. A count leaves out the
kernel and cache misses, so confirm the sum of several gains with `make bench-against`.
"""

import argparse
import os
import pkgutil
import shutil
import subprocess
import sys
from typing import Final, NamedTuple

from benchmarks.instructions import callgrind
from benchmarks.instructions.load import IDLE_S, ORDERS
from tests.support.environment import isolate
from utils.imports import no_garbage_collection


class Workload(NamedTuple):
    # Names a function of this package. It is imported only when it runs, because imports are slow under Valgrind.
    function: str
    unit: str
    units: int


WORKLOADS: Final = {
    "orchestrator": Workload("orchestrator:take_orders", "order", ORDERS),
    "clusters": Workload("clusters:take_orders", "order", ORDERS),
    "idle": Workload("clusters:stay_idle", "second", IDLE_S),
}
_PACKAGE: Final = "benchmarks.instructions"


def _run(workload: Workload) -> None:
    with no_garbage_collection():
        function = pkgutil.resolve_name(f"{_PACKAGE}.{workload.function}")
    function(callgrind.measured)
    # Finalizing the interpreter would take seconds.
    os._exit(0)


def _report(name: str) -> None:
    workload = WORKLOADS[name]
    try:
        instructions = callgrind.count([sys.executable, "-m", _PACKAGE, "--under-valgrind", name])
    except subprocess.CalledProcessError as error:
        sys.exit(f"The workload {name} failed:\n{error.stderr[-4_000:]}")
    print(f"{name:<14}{instructions // workload.units:>12,} instructions per {workload.unit}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog=f"python -m {_PACKAGE}", description=__doc__.splitlines()[0])
    parser.add_argument("workloads", nargs="*", metavar="WORKLOAD", help=f"any of {', '.join(WORKLOADS)}")
    parser.add_argument("--under-valgrind", choices=WORKLOADS, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.under_valgrind:
        _run(WORKLOADS[arguments.under_valgrind])
    if not WORKLOADS.keys() >= set(arguments.workloads):
        parser.error(f"the workloads are {', '.join(WORKLOADS)}")
    if shutil.which("valgrind") is None:
        parser.error("`valgrind` is not on PATH")
    for name in arguments.workloads or WORKLOADS:
        _report(name)


if __name__ == "__main__":
    isolate()
    main()
