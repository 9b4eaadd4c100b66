"""Sends random requests to the servicers of the queue, the executors, the database and payment, until a seed fails."""

import argparse
import secrets

import structlog

from tests.faults.inputs.properties import run, serve_anybody, serve_clients
from tests.support.environment import isolate


def main() -> None:
    parser = argparse.ArgumentParser("python -m tests.faults.inputs", description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(2**40), help="the first seed (default: random)")
    parser.add_argument("--seeds", type=int, default=1_000, help="the number of seeds (default: 1,000)")
    arguments = parser.parse_args()
    # Random requests raise many alarms.
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())
    for seed in range(arguments.seed, arguments.seed + arguments.seeds):
        run(serve_clients, seed)
        run(serve_anybody, seed)
    print(f"{arguments.seeds} seeds from {arguments.seed} passed")


if __name__ == "__main__":
    isolate()
    main()
