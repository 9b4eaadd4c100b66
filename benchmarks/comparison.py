"""Compares the default bookstore with durable workflow engines, and with a plain shop as the limit.

python -m benchmarks.comparison [--seconds N] [--runs N]

Each run starts all shops anew, so the runs are independent. Within a run, the shops take short turns, and are paused
in between. The machine's speed changes within seconds, so one long turn each would mostly measure that change.
Each turn has 1, 8, 32 and 64 clients. The shops peak at different numbers, so their peaks are compared too.
The command runs only the rivals that RATIOS names; benchmarks/checkout.py runs all. The last line is a JSON object.
"""

import argparse
import json
import platform
import shutil
import statistics
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass
from functools import partial
from importlib.util import find_spec
from typing import Any, Final

from benchmarks.figures import CLIENT_COUNTS, IDLE_S, LABELS, PEAK, Figures, Meter, mean_of, rate_with
from benchmarks.shops import (
    Shop,
    running_flask_shop,
    running_ours,
    running_pinned_shop,
    running_plain_shop,
    running_replicated_shop,
    running_temporal_shop,
)
from benchmarks.turns import WARM_UP_S, WaitingShop
from tests.support.environment import isolate

OURS: Final = "ours"
TURN_S: Final = 2.0
# A rival only has to start its threads and open its connections.
_RIVAL_WARM_UP_S: Final = 2.0


@dataclass(frozen=True)
class Ratio:
    """Our figure divided by a rival's."""

    figure: str
    rival: str
    # The least median that meets the project's goal, if it has one. The whole interval must also be above 1.
    goal: float | None = None
    # Other ways to run the rival. In each run, the way with the best figure counts.
    tunings: tuple[str, ...] = ()


_DBOS_TUNINGS: Final = ("dbos-pinned", "dbos-batch")
# Unreplicated DBOS is the fastest rival. In replicated DBOS, a commit waits for a second node, as ours does.
RATIOS: Final = (
    *(Ratio(rate_with(clients), "dbos-steps", tunings=_DBOS_TUNINGS) for clients in CLIENT_COUNTS),
    Ratio(PEAK, "dbos-steps", goal=2, tunings=_DBOS_TUNINGS),
    Ratio("p50_ms", "dbos-steps", tunings=_DBOS_TUNINGS),
    *(Ratio(rate_with(clients), "dbos-replicated") for clients in CLIENT_COUNTS),
    Ratio(PEAK, "dbos-replicated"),
    Ratio("p50_ms", "dbos-replicated"),
)


@dataclass(frozen=True)
class Side:
    start: Callable[[], AbstractContextManager[Shop]]
    description: str
    package: str = ""
    program: str = ""
    warm_up_s: float = _RIVAL_WARM_UP_S

    def why_skipped(self) -> str:
        if self.package and find_spec(self.package) is None:
            return f"the package {self.package} is not installed; `make bench` installs it"
        if self.program and shutil.which(self.program) is None:
            return f"`{self.program}` is not on PATH"
        return ""


SIDES: Final = {
    OURS: Side(
        running_ours,
        "Three services verify each order and suggest books. The queue, the decisions and the stock are each on three"
        " nodes. Two-phase commit with a durable payment service. Logs each step, and keeps an event history.",
        warm_up_s=WARM_UP_S,
    ),
    "dbos": Side(
        partial(running_flask_shop, "benchmarks.rivals.dbos_shop:with_transactions"),
        "A workflow in the Flask process, with checkpoints in one PostgreSQL. Reserve and record are exactly-once"
        " transactions, as DBOS recommends. Resumes after a crash, but replicates nothing.",
        package="dbos",
    ),
    "dbos-steps": Side(
        partial(running_flask_shop, "benchmarks.rivals.dbos_shop:with_steps"),
        "The same, but reserve and record are ordinary at-least-once steps, made idempotent in SQL.",
        package="dbos",
    ),
    "dbos-pinned": Side(
        partial(running_pinned_shop, "benchmarks.rivals.dbos_shop:with_steps"),
        "Ordinary steps, with the Flask process pinned to one core, so that the GIL never moves between cores.",
        package="dbos",
        program="taskset",
    ),
    "dbos-batch": Side(
        partial(running_pinned_shop, "benchmarks.rivals.dbos_shop:with_steps", "chrt", "--batch", "0"),
        "Pinned, and with the scheduling policy of our services, SCHED_BATCH.",
        package="dbos",
        program="chrt",
    ),
    "dbos-replicated": Side(
        partial(running_replicated_shop, "benchmarks.rivals.dbos_shop:with_steps"),
        "Ordinary steps on a PostgreSQL with two standbys. Each commit waits until one of them has flushed it"
        " (synchronous_standby_names = 'ANY 1 (...)'). Both were in the quorum before and after each run. Nothing"
        " promotes a standby if the primary fails.",
        package="dbos",
    ),
    "temporal": Side(
        running_temporal_shop,
        "A workflow of three activities in one worker, with the shop's tables in PostgreSQL. The server is the untuned"
        " development server on one SQLite file, not a production cluster. Resumes after a crash, but replicates"
        " nothing.",
        package="temporalio",
        program="temporal",
    ),
    "plain": Side(running_plain_shop, "One PostgreSQL transaction. A crash after the payment loses the order."),
}
RIVALS: Final = tuple(name for name in SIDES if name != OURS)
_ALL_RIVALS: Final = (
    "All but ours run behind Flask, check the form and the card's digits in the request's thread, and simulate the"
    " payment in memory. They score no fraud, suggest no books and log nothing."
)


def compare(rivals: Sequence[str], runs: int, seconds: float) -> dict[str, Any]:
    """Prints the comparison and returns its figures. Raises RuntimeError if a shop failed or lost an order."""
    names = [OURS]
    for name in dict.fromkeys(rivals):
        if why := SIDES[name].why_skipped():
            print(f"Skipping {name}: {why}.")
        else:
            names.append(name)
    found: dict[str, list[Figures]] = {name: [] for name in names}
    for run in range(runs):
        for name, figures in _run(names, seconds, idle_s=0 if run else IDLE_S).items():
            found[name].append(figures)
            shown = "  ".join(f"{figure} {value:.1f}" for figure, value in figures.totals.items())
            print(f"run {run + 1}, {name:<15} {shown}", flush=True)
    medians = {name: _medians([one.totals for one in figures]) for name, figures in found.items()}
    services = {
        figure: _medians([one.by_service.get(figure, {}) for one in found[OURS]])
        for figure in found[OURS][0].by_service
    }
    print(f"\nMedians of {runs} runs, and the idle CPU of the first.")
    print("Every shop stored the orders that it approved, and reduced its stock by them.")
    _print_table(medians, services)
    for name in names:
        print(f"{name}: {SIDES[name].description}")
    print(_ALL_RIVALS)
    print(f"All sides ran on the same Python {platform.python_version()}.")
    return {"medians": medians, "ours_by_service": services, **verdicts(found)}


def _run(names: Sequence[str], seconds: float, *, idle_s: float) -> dict[str, Figures]:
    """Returns each side's means over its turns, in which each of the two heaviest loads lasts `seconds` in total."""
    turns = max(1, round(seconds / TURN_S))
    found: dict[str, list[Figures]] = {name: [] for name in names}
    with ExitStack() as stack:
        shops = {name: _start(stack, SIDES[name]) for name in names}
        for turn in range(turns):
            # Reversing every other round cancels a steady drift of the machine's speed.
            for name in reversed(names) if turn % 2 else names:
                with shops[name].turn() as meter:
                    found[name] += _turn(meter, seconds / turns)
        meters = {name: stack.enter_context(shop.turn()) for name, shop in shops.items()}
        for name, meter in meters.items():
            meter.check()
            if meter.errors:
                raise RuntimeError(f"{meter.errors} requests to {name} failed")
        # Idle shops hardly disturb each other, so they are measured concurrently.
        with ThreadPoolExecutor(len(meters)) as threads:
            idle = {name: threads.submit(meter.measure, 0, 0, idle_s) for name, meter in meters.items()}
    means = {name: mean_of([*found[name], idle[name].result()]) for name in names}
    for figures in means.values():
        figures.add_peak()
    return means


def _start(stack: ExitStack, side: Side) -> WaitingShop:
    return WaitingShop(stack, stack.enter_context(side.start()), side.warm_up_s)


def _turn(meter: Meter, seconds: float) -> list[Figures]:
    """Measures each of CLIENT_COUNTS. With few clients, an order takes less time, so the phase can be shorter."""
    _, few, _, most = CLIENT_COUNTS
    return [meter.measure(seconds, seconds / 4, 0), meter.rate(few, seconds / 2), meter.rate(most, seconds)]


def _medians(runs: Sequence[Mapping[str, float]]) -> dict[str, float]:
    return {key: round(statistics.median(run[key] for run in runs if key in run), 2) for key in runs[0]}


def _print_table(medians: Mapping[str, Mapping[str, float]], services: Mapping[str, Mapping[str, float]]) -> None:
    print(" " * 34 + "".join(f"{name:>17}" for name in medians))
    for figure, label in LABELS.items():
        if figure not in medians[OURS]:
            print(f"{label:<34}  this operating system does not count them")
            continue
        print(f"{label:<34}" + "".join(f"{side[figure]:>17.1f}" for side in medians.values()))
    print(f"\n{'ours, by service':<34}" + "".join(f"{figure:>18}" for figure in services))
    for service in sorted(services["cpu_ms"], key=lambda name: -services["cpu_ms"][name]):
        print(f"{service:<34}" + "".join(f"{amounts[service]:>18.2f}" for amounts in services.values()))
    print()


def verdicts(found: Mapping[str, Sequence[Figures]]) -> dict[str, Any]:
    """Prints each ratio whose rival has run. Returns them as `ratios`, by rival and figure."""
    ratios: dict[str, dict[str, dict[str, float]]] = {}
    for ratio in RATIOS:
        if ratio.rival in found:
            of_rival = ratios.setdefault(ratio.rival, {})
            of_rival[ratio.figure] = verdict(ratio, found[OURS], fastest(ratio, found))
    return {"ratios": ratios}


def fastest(ratio: Ratio, found: Mapping[str, Sequence[Figures]]) -> list[Figures]:
    """Returns the figures of the rival's fastest tuning in each run, judged by the ratio's own figure."""
    ways = [found[name] for name in (ratio.rival, *ratio.tunings) if name in found]
    best = min if ratio.figure == "p50_ms" else max
    return [best(run, key=lambda figures: figures.totals[ratio.figure]) for run in zip(*ways, strict=True)]


def verdict(ratio: Ratio, ours: Sequence[Figures], theirs: Sequence[Figures]) -> dict[str, float]:
    """Prints and returns the median and the range of the runs' ratios, and whether they meet the goal, if any.

    Dividing within each run cancels slow changes of the machine's speed. The range of the independent ratios is a
    confidence interval for their median, whatever their distribution: of 75 % with three runs, and 94 % with five.
    """
    ratios = [our.totals[ratio.figure] / their.totals[ratio.figure] for our, their in zip(ours, theirs, strict=True)]
    median, low, high = statistics.median(ratios), min(ratios), max(ratios)
    result = {ratio.figure: round(median, 3), "low": round(low, 3), "high": round(high, 3)}
    rival = f"{ratio.rival} at its best" if ratio.tunings else ratio.rival
    print(
        f"{LABELS[ratio.figure]}: ours / {rival} = {median:.2f} (median of {len(ratios)} runs, range {low:.2f} to"
        f" {high:.2f})."
    )
    if ratio.goal is not None:
        result["is_met"] = median >= ratio.goal and low > 1
        print(f"The goal of {ratio.goal:g}, with every run above 1, is {'met' if result['is_met'] else 'missed'}.")
    return result


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.comparison", description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=3.0, help="how long 32 clients order in each run, and 64")
    parser.add_argument("--runs", type=int, default=3, help="how often each side is measured")
    arguments = parser.parse_args()
    for ratio in RATIOS:
        if why := SIDES[ratio.rival].why_skipped():
            parser.error(why)
    rivals = [name for ratio in RATIOS for name in (ratio.rival, *ratio.tunings)]
    print(json.dumps(compare(rivals, max(1, arguments.runs), arguments.seconds)))


if __name__ == "__main__":
    isolate()
    main()
