"""Measures how an open lab page affects the shop's throughput.

python -m benchmarks.lab [--turns N] [--seconds N]

32 clients order from one bookstore, alternately with and without an open page. The page is simulated by a client that
reads the lab's event stream, since rendering costs the bookstore nothing. Prints orders/s for each turn, then the
medians and their ratio. The last line is a JSON object. Run the benchmark on an otherwise idle machine.
"""

import argparse
import contextlib
import json
import statistics
import threading
from collections.abc import Iterator
from typing import Final

import httpx2

from benchmarks.drive import drive, running_bookstore
from bookstore.testing.running import RunningSystem
from tests.support.environment import isolate
from utils.cluster.topology import ORCHESTRATOR

CLIENTS: Final = 32
WARM_UP_S: Final = 5.0
# Each value says whether the lab's page is open in that turn. The turns follow an ABBA pattern, so that a gradual
# slowdown of the bookstore affects both cases equally.
ORDER: Final = (False, True, True, False)


@contextlib.contextmanager
def watched(system: RunningSystem) -> Iterator[None]:
    """Reads the lab's event stream in a thread while the block runs."""
    is_over = threading.Event()
    with httpx2.stream("GET", f"{system.state.lab}events", timeout=60, trust_env=False) as events:
        lines = events.iter_lines()
        next(lines)

        def read() -> None:
            while not is_over.is_set():
                next(lines)

        reader = threading.Thread(target=read)
        reader.start()
        yield
        # The join is quick, because the stream sends regular events or pings, and each one wakes the reader thread.
        is_over.set()
        reader.join()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.lab", description=__doc__.splitlines()[0])
    parser.add_argument("--turns", type=int, default=4, help="how often both are measured (an even number)")
    parser.add_argument("--seconds", type=float, default=15.0, help="how long each turn lasts")
    arguments = parser.parse_args()
    speeds: dict[bool, list[float]] = {False: [], True: []}
    with running_bookstore() as system:
        port = system.state.process(ORCHESTRATOR).port
        drive(port, CLIENTS, WARM_UP_S)
        for turn in range(2 * arguments.turns):
            is_watched = ORDER[turn % len(ORDER)]
            with watched(system) if is_watched else contextlib.nullcontext():
                speed = drive(port, CLIENTS, arguments.seconds).summary()["orders_per_s"]
            speeds[is_watched].append(speed)
            print(f"{speed:>7} orders/s {'with' if is_watched else 'without'} a page", flush=True)
    without, with_page = (statistics.median(speeds[is_watched]) for is_watched in (False, True))
    ratio = round(with_page / without, 3)
    print(f"Medians: {without} orders/s without a page, {with_page} with one, which is {ratio} times as many.")
    print(json.dumps({"without": speeds[False], "with": speeds[True], "ratio": ratio}))


if __name__ == "__main__":
    isolate()
    main()
