"""Runs the queue, the executors, the database and payment in one deterministic simulation.

python -m tests.faults.system --seed 7                            replay one seed, and print its events
python -m tests.faults.system --seeds 500                         run 500 seeds of random faults
python -m tests.faults.system --seeds 50 --release 3.0            upgrade from that release and back, at random
python -m tests.faults.system --table                             run the table of lasting faults
python -m tests.faults.system --table 'raft/disk/*' --list        name some of its cells
python -m tests.faults.system --cell raft/disk/db_node.all/slow   replay one cell, and print its events
"""

import argparse
import fnmatch
import gc
import secrets
import sys
import traceback

from tests.faults.system.campaign import PROGRAM, Job, run_all
from tests.faults.system.table import CELLS
from tests.faults.system.world.releases import EARLIER
from tests.support.environment import isolate


def main() -> int:
    parser = argparse.ArgumentParser(PROGRAM, description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=0, help="the seed to run, or the first one with --seeds")
    parser.add_argument("--seeds", type=int, default=0, help="the number of seeds to run")
    parser.add_argument("--new-base", action="store_true", help="start from a random seed")
    parser.add_argument("--table", nargs="*", metavar="PATTERN", help="run all cells, or those that match")
    parser.add_argument("--list", action="store_true", help="only print the names of the cells")
    parser.add_argument("--cell", default="", help="the cell to replay")
    parser.add_argument("--release", default="", choices=EARLIER, help="run this release beside the checkout")
    parser.add_argument("--workers", type=int, help="the number of processes (default: one for each core)")
    arguments = parser.parse_args()
    if arguments.cell and arguments.cell not in CELLS:
        parser.error(f"there is no cell called {arguments.cell}: --list names them")
    patterns = arguments.table or ["*"]
    for pattern in patterns:
        if not fnmatch.filter(CELLS, pattern):
            parser.error(f"no cell matches {pattern}: --list names them")
    cells = [name for name in CELLS if _matches(name, patterns)]
    if arguments.list:
        print(*cells, sep="\n")
        return 0
    seed = secrets.randbelow(2**40) if arguments.new_base else arguments.seed
    jobs = [Job(seed, cell, arguments.release) for cell in cells] if arguments.table is not None else []
    jobs += [Job(seed + number, release=arguments.release) for number in range(arguments.seeds)]
    if arguments.release:
        # Forked workers share this extraction, and would not remove their own.
        EARLIER[arguments.release].module("utils")
    # The collections between runs need not scan the imported modules.
    gc.freeze()
    has_passed = run_all(jobs, arguments.workers) if jobs else _replay(Job(seed, arguments.cell, arguments.release))
    return 0 if has_passed else 1


def _matches(name: str, patterns: list[str]) -> bool:
    return any(fnmatch.fnmatch(name, pattern) for pattern in patterns)


def _replay(job: Job) -> bool:
    report = job.run()
    print(*report.events, sep="\n")
    if report.error is not None:
        traceback.print_exception(report.error, file=sys.stdout)
    verdict = "passed" if report.error is None else "FAILED"
    print(f"{verdict} after {report.simulated_s:.1f} simulated seconds, with trace {report.trace}: {job.command}")
    return report.error is None


if __name__ == "__main__":
    isolate()
    sys.exit(main())
