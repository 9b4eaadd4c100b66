"""Measures the overhead of telemetry: tracing 1 % of orders, tracing all orders, and logging only warnings.

python -m benchmarks.telemetry [--seconds N] [--rounds N]

Each configuration has its own bookstore, which runs throughout. Each round loads the bookstores in turn, so that
changes in the machine's speed affect all of them equally. Traces, metrics and logs go to a receiver in this process,
which only stores them. Prints the medians over the rounds, and the change relative to the same round without
OpenTelemetry. The last line is a JSON object. Run the benchmark on an otherwise idle machine. On a busy machine, CPU
time is more reliable than orders/s.
"""

import argparse
import json
import statistics
from contextlib import ExitStack
from typing import Final

from benchmarks.costs import cpu_total_ms, settle
from benchmarks.drive import drive, running_bookstore
from bookstore.testing.running import RunningSystem
from tests.support.environment import isolate
from tests.support.otlp import OtlpReceiver
from utils.cluster.topology import ORCHESTRATOR

CLIENTS: Final = 32
WARM_UP_S: Final = 2.0
SHOWN: Final = ("orders_per_s", "p50_ms", "p99_ms", "cpu_ms")
COMPARED: Final = ("orders_per_s", "cpu_ms")
# The fraction of orders that each configuration traces.
SHARES: Final = {"1 % traced": "0.01", "all traced": "1"}


def measure(system: RunningSystem, seconds: float) -> dict[str, float]:
    """Returns the summary of one load phase, with the CPU time per order as `cpu_ms`."""
    used_ms = cpu_total_ms(system)
    phase = drive(system.state.process(ORCHESTRATOR).port, CLIENTS, seconds)
    spent_ms = cpu_total_ms(system) - used_ms
    return phase.summary() | {"cpu_ms": round(spent_ms / max(1, len(phase.latencies_ms)), 2)}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.telemetry", description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=5.0, help="the duration of each load phase")
    parser.add_argument("--rounds", type=int, default=9)
    arguments = parser.parse_args()
    with ExitStack() as stack:
        receiver = stack.enter_context(OtlpReceiver())
        sampler = {"OTEL_TRACES_SAMPLER": "parentbased_traceidratio"}
        settings = {"off": {}, "off, warnings": {"LOG_LEVEL": "WARNING"}} | {
            name: receiver.settings | sampler | {"OTEL_TRACES_SAMPLER_ARG": share} for name, share in SHARES.items()
        }
        systems = {name: stack.enter_context(running_bookstore(**one)) for name, one in settings.items()}
        found: dict[str, list[dict[str, float]]] = {name: [] for name in systems}
        for system in systems.values():
            settle(system)
            measure(system, WARM_UP_S)
        for _ in range(arguments.rounds):
            for name, system in systems.items():
                found[name].append(measure(system, arguments.seconds))
    medians = {
        name: {column: round(statistics.median(one[column] for one in rounds), 2) for column in SHOWN}
        for name, rounds in found.items()
    }
    print(
        f"{CLIENTS} clients    " + "".join(f"{column:>18}" for column in (*SHOWN, *(f"more {one}" for one in COMPARED)))
    )
    for name, figures in medians.items():
        more = [
            statistics.median(one[column] / off[column] - 1 for one, off in zip(found[name], found["off"], strict=True))
            for column in COMPARED
        ]
        print(
            f"{name:<14}"
            + "".join(f"{figures[column]:>18}" for column in SHOWN)
            + "".join(f"{one:>18.1%}" for one in more)
        )
    print(json.dumps(medians))


if __name__ == "__main__":
    isolate()
    main()
