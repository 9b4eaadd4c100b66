"""Mutation testing of order processing: applies one mutant at a time, and shows which test kills each mutant."""

import argparse
import sys

from tests.faults.mutants.mutants import MUTANTS
from tests.faults.simulation.mutation import run_mutants
from tests.support.environment import isolate


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.mutants", description=__doc__)
    parser.add_argument("names", nargs="*", help="the mutants to run (default: all)")
    kills = run_mutants(MUTANTS, parser.parse_args().names)
    return 0 if all(kill.is_killed for kill in kills) else 1


if __name__ == "__main__":
    isolate()
    sys.exit(main())
