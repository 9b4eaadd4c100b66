"""Records the responses of real processes under faults, and checks that the history is linearizable.

python -m tests.faults.linearizability [--rounds N] [--seed N]

Each round starts three database nodes, then three queue nodes, and injects every fault in faults.py into the leader.
The seed increases by one for each round. To replay a single round, pass its seed and --rounds 1.
"""

import argparse
import asyncio
import random
import tempfile
from pathlib import Path

from tests.faults.linearizability import queue, register
from tests.support.environment import isolate


async def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.faults.linearizability", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    arguments = parser.parse_args()
    for seed in range(arguments.seed, arguments.seed + arguments.rounds):
        print(f"--rounds 1 --seed {seed}", flush=True)
        for name, run in (("register", register.run), ("queue", queue.run)):
            with tempfile.TemporaryDirectory(prefix=f"bookstore-{name}-") as directory:
                print(f"{name}: {await run(Path(directory), seed=seed)}", flush=True)


if __name__ == "__main__":
    isolate()
    asyncio.run(main())
