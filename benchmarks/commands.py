"""Compares the CPU time of `bookstore --help` and `bookstore orders list` with that of an earlier commit.

python -m benchmarks.commands COMMIT [--rounds N]

Both versions use this checkout's packages and ask the same running shop. They take turns, so that changes in the
machine's speed affect them equally. Prints the medians, and the ratio with its 95 % confidence interval.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from benchmarks.against import ROOT, code_of, ratio_with_interval
from bookstore.testing.running import RunningSystem
from tests.support.environment import isolate

_COMMANDS: Final = ("--help", "orders list")


def _cpu_s(code: Path, data_directory: Path, command: str) -> float:
    before = os.times()
    arguments = [sys.executable, "-m", "bookstore", "--data-dir", str(data_directory), *command.split()]
    subprocess.run(arguments, cwd=code, check=True, stdout=subprocess.DEVNULL)
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    parser.add_argument("--rounds", type=int, default=15, choices=range(2, 1_000), metavar="N")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory,
        code_of(arguments.commit) as old,
        RunningSystem(data := Path(directory)),
    ):
        print(f"{'CPU seconds':<14}{arguments.commit:>10}{'this checkout':>15}{'ratio':>8}  95 % interval")
        for command in _COMMANDS:
            # The first round compiles the bytecode.
            _, *pairs = ((_cpu_s(old, data, command), _cpu_s(ROOT, data, command)) for _ in range(arguments.rounds + 1))
            before, after = map(statistics.median, zip(*pairs, strict=True))
            ratio, low, high = ratio_with_interval(pairs)
            print(f"{command:<14}{before:>10.2f}{after:>15.2f}{ratio:>8.2f}  {low:.2f} to {high:.2f}")


if __name__ == "__main__":
    isolate()
    main()
