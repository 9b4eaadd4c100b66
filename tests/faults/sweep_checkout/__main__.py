"""Plants a bug for one order in every function of the orchestrator and of verification that runs for its checkout.

python -m tests.faults.sweep_checkout --save results.txt            run every case
python -m tests.faults.sweep_checkout '*/fraud_detection.*/none'    run some cases
python -m tests.faults.sweep_checkout --failures-of results.txt     run only the cases that failed
python -m tests.faults.sweep_checkout --replay checkout/orchestrator.sale:Sale.price/raise
"""

import argparse
import contextlib
import fnmatch
import os
import sys
from pathlib import Path

from tests.faults.sweep import campaign
from tests.faults.sweep.cases import Case
from tests.faults.sweep_checkout.cases import PROGRAM, find_cases, run_cases
from tests.support.environment import isolate
from utils.observe.logging import configure_logging, flush_logs


def main() -> int:
    parser = argparse.ArgumentParser(PROGRAM, description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help="the cases to run (default: all)")
    parser.add_argument("--replay", type=Case.parse, metavar="CASE", help="run one case, and print the services' log")
    parser.add_argument("--save", type=Path, metavar="FILE", help="write each case's result to this file")
    parser.add_argument("--failures-of", type=Path, metavar="FILE", help="select only the failures in a saved file")
    parser.add_argument("--sample", type=int, metavar="COUNT", help="run only this many of the selected cases")
    parser.add_argument("--seed", type=int, default=0, help="the seed that chooses the sample")
    parser.add_argument("--also", nargs="+", type=Case.parse, default=[], metavar="CASE", help="add these to a sample")
    arguments = parser.parse_args()
    # The log fills the list of problems.
    os.environ["LOG_FORMAT"] = "text"
    configure_logging("sweep", "sweep")
    if arguments.replay:
        (outcome,) = run_cases([arguments.replay])
        flush_logs()
        print(*campaign.lines_of(outcome.case, outcome.failures), sep="\n")
        return 1 if outcome.failures else 0
    with Path(os.devnull).open("w") as nowhere, contextlib.redirect_stderr(nowhere):
        passes = _run_selected(arguments)
        flush_logs()
    return 0 if passes else 1


def _run_selected(arguments: argparse.Namespace) -> bool:
    patterns = arguments.patterns or ["*"]
    cases = campaign.failures_in(arguments.failures_of) if arguments.failures_of else find_cases()
    cases = [case for case in cases if any(fnmatch.fnmatchcase(case.name, pattern) for pattern in patterns)]
    if not cases:
        raise SystemExit("no case is selected")
    if arguments.sample:
        cases = campaign.sample(cases, arguments.sample, arguments.seed) + arguments.also
    is_whole = not (arguments.patterns or arguments.failures_of or arguments.sample)
    return campaign.report(run_cases(cases), len(cases), PROGRAM, arguments.save, is_whole=is_whole)


if __name__ == "__main__":
    isolate()
    sys.exit(main())
