"""Plants a bug for one order in every function that runs for it, and checks that the shop survives each one.

python -m tests.faults.sweep --save results.txt                     run every case
python -m tests.faults.sweep '*payment.payments:*' --list           name some cases
python -m tests.faults.sweep 'sale/db_node.*/none'                  run some cases
python -m tests.faults.sweep --failures-of results.txt              run only the cases that failed
python -m tests.faults.sweep --replay sale/db_node.keyspace:Keyspace.commit/none
"""

import argparse
import fnmatch
import sys
from pathlib import Path

from tests.faults.sweep import campaign
from tests.faults.sweep.cases import PROGRAM, Case, find_cases, load_program, run_case
from tests.faults.sweep.stories import STORIES
from tests.support.environment import isolate


def main() -> int:
    parser = argparse.ArgumentParser(PROGRAM, description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help="the cases to run (default: all)")
    parser.add_argument("--list", action="store_true", help="only print the names of the cases")
    parser.add_argument("--replay", type=Case.parse, metavar="CASE", help="run one case, and print its events")
    parser.add_argument("--save", type=Path, metavar="FILE", help="write each case's result to this file")
    parser.add_argument("--failures-of", type=Path, metavar="FILE", help="select only the failures in a saved file")
    parser.add_argument("--sample", type=int, metavar="COUNT", help="run only this many of the selected cases")
    parser.add_argument("--seed", type=int, default=0, help="the seed that chooses the sample")
    parser.add_argument("--workers", type=int, help="the number of processes (default: one for each core)")
    arguments = parser.parse_args()
    if arguments.replay:
        return 0 if _replay(arguments.replay) else 1
    patterns = arguments.patterns or ["*"]
    cases = campaign.failures_in(arguments.failures_of) if arguments.failures_of else find_cases(_stories(patterns))
    cases = [case for case in cases if any(fnmatch.fnmatchcase(case.name, pattern) for pattern in patterns)]
    if not cases:
        parser.error("no case is selected: --list names them")
    if arguments.sample:
        cases = campaign.sample(cases, arguments.sample, arguments.seed)
    if arguments.list:
        print(*(case.name for case in cases), sep="\n")
        return 0
    is_whole = not (arguments.patterns or arguments.failures_of or arguments.sample)
    return 0 if campaign.run_all(cases, arguments.workers, arguments.save, is_whole=is_whole) else 1


def _stories(patterns: list[str]) -> list[str]:
    """A story's cases depend on the earlier stories, but the later ones need no trace."""
    names = list(STORIES)
    named = [pattern.partition("/")[0] for pattern in patterns]
    return names[: max(map(names.index, named)) + 1] if set(named) <= set(names) else names


def _replay(case: Case) -> bool:
    result = run_case(case, load_program())
    for event in result.events:
        print(event)
    print(*campaign.lines_of(case, result.failures), sep="\n")
    return not result.failures


if __name__ == "__main__":
    isolate()
    sys.exit(main())
