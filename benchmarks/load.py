"""Sends continuous load to a running bookstore: python -m benchmarks.load HOST:PORT [--clients N]

Prints one line of measurements every 10 s. A rejected order counts as completed, not as an error.
"""

import argparse
import json

from benchmarks.drive import drive


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.load", description=__doc__)
    parser.add_argument("address", metavar="HOST:PORT", help="the orchestrator's address")
    parser.add_argument("--clients", type=int, default=8)
    arguments = parser.parse_args()
    host, _, port = arguments.address.rpartition(":")
    while True:
        print(json.dumps(drive(int(port), arguments.clients, 10.0, host).summary()), flush=True)


if __name__ == "__main__":
    main()
