"""Compares the demonstration shop of this checkout with that of another commit.

python -m benchmarks.against COMMIT [--seconds N] [--rounds N]

Two bookstores of each version run throughout, with this checkout's packages. Each round loads all four in a random
sequence, so that changes in the machine's speed affect them equally. Prints the medians over the rounds, and this
checkout's ratio to the commit with its 95 % confidence interval. Run the benchmark on an otherwise idle machine.
"""

import argparse
import contextlib
import math
import random
import statistics
import subprocess
import tempfile
from pathlib import Path
from typing import Final

from benchmarks.costs import settle
from benchmarks.drive import running_bookstore
from benchmarks.telemetry import CLIENTS, COMPARED, WARM_UP_S, measure

ROOT: Final = Path(__file__).parents[1]
# Two bookstores of one version differ a little, for example in where their leaders are.
SHOPS_PER_VERSION: Final = 2


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.against", description=__doc__.splitlines()[0])
    parser.add_argument("commit")
    parser.add_argument("--seconds", type=float, default=3.0, help="the duration of each load phase")
    parser.add_argument("--rounds", type=int, default=20)
    arguments = parser.parse_args()
    with contextlib.ExitStack() as stack:
        other = stack.enter_context(tempfile.TemporaryDirectory(prefix="bookstore-bench-"))
        archive = subprocess.check_output(["git", "archive", arguments.commit], cwd=ROOT)
        subprocess.run(["tar", "-xf", "-"], input=archive, cwd=other, check=True)
        shops = []
        for is_ours in (False, True) * SHOPS_PER_VERSION:
            # A bookstore runs the code of the directory in which it is started.
            with contextlib.chdir(ROOT if is_ours else other):
                shops.append((is_ours, stack.enter_context(running_bookstore())))
        for _, system in shops:
            settle(system)
            measure(system, WARM_UP_S)
        rounds = [
            [(is_ours, measure(system, arguments.seconds)) for is_ours, system in random.sample(shops, len(shops))]
            for _ in range(max(2, arguments.rounds))
        ]
    print(f"{CLIENTS} clients    {arguments.commit[:12]:>14}{'this checkout':>16}{'ratio':>8}  95 % interval")
    for column in COMPARED:
        theirs, ours = (
            [statistics.mean(figures[column] for is_ours, figures in one if is_ours is wanted) for one in rounds]
            for wanted in (False, True)
        )
        logs = [math.log(our / their) for our, their in zip(ours, theirs, strict=True)]
        mean, margin = statistics.mean(logs), 2 * statistics.stdev(logs) / math.sqrt(len(logs))
        medians = f"{statistics.median(theirs):>14.1f}{statistics.median(ours):>16.1f}"
        interval = f"{math.exp(mean - margin):.3f} to {math.exp(mean + margin):.3f}"
        print(f"{column:<14}{medians}{math.exp(mean):>8.3f}  {interval}")


if __name__ == "__main__":
    main()
