"""Lets Compose, with its real limits, take orders at full speed. PostgreSQL is down for the second half.

The exit status is 1 if a container exits or uses over two thirds of its memory, a cluster holds an election, an order
fails, or the audit is not clean afterwards. It needs Linux, with Docker on the same machine.
"""

import argparse
import signal
import sys
from datetime import UTC, datetime

from tests.faults.soak.run import say, soak
from tests.support.compose import ROOT, Compose
from tests.support.environment import isolate


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.soak", description=__doc__)
    parser.add_argument("--minutes", type=int, default=20, help="how long to take orders (default: %(default)s)")
    minutes = parser.parse_args().minutes
    if minutes < 1:
        parser.error("--minutes must be at least 1")
    # A terminated run removes its containers too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    evidence = ROOT / "build" / "soak" / f"{datetime.now(UTC):%Y%m%d-%H%M%S}"
    evidence.mkdir(parents=True)
    say(f"Building and starting the containers. The timeline, and the logs of any failure, go to {evidence}.")
    with Compose(files=("docker-compose.yaml",)) as compose:
        has_passed = soak(compose, minutes, evidence)
    say("The soak test has passed." if has_passed else f"The soak test has failed: see {evidence}.")
    return 0 if has_passed else 1


if __name__ == "__main__":
    isolate()
    sys.exit(main())
