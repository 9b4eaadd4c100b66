"""Compares the demonstration shops of one or more commits and of this checkout, each with the one before it.

python -m benchmarks.against COMMIT ... [--only-commits] [--rounds N] [--shops N] [--seconds N] [--alone-seconds N]
                                        [--idle-seconds N]

All bookstores start first, with this checkout's packages. Each round measures all of them in a random sequence, so that
changes in the machine's speed affect them equally. A bookstore is paused while it waits for its turn. After the
rounds, all bookstores idle side by side, because a pause would postpone their periodic work.

Prints the medians over the rounds, and each version's ratio to the previous one with its 95 % confidence interval.
Ctrl-C prints the rounds that are complete. Run the benchmark on an otherwise idle machine.
"""

import argparse
import contextlib
import itertools
import math
import random
import statistics
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from benchmarks.figures import CLIENT_COUNTS, IDLE_S, LABELS, Meter
from benchmarks.processes import Usage, growth
from benchmarks.shops import running_ours
from benchmarks.turns import WaitingShop
from tests.support.environment import isolate
from tests.support.released import archive_of, unpack

ROOT: Final = Path(__file__).parents[1]
CHECKOUT: Final = "this checkout"
_FEW_CLIENTS: Final = (4, 8)
_LABELS: Final = LABELS | {f"p50_ms_{clients}": f"median latency in ms, {clients} clients" for clients in _FEW_CLIENTS}
# The 97.5th percentile of Student's t for 1 to 4 degrees of freedom.
_T: Final = (12.71, 4.30, 3.18, 2.78)

# One round's figures for each version, averaged over the version's shops.
Round = list[dict[str, float]]


def _start(stack: contextlib.ExitStack, code: Path) -> WaitingShop:
    # A bookstore runs the code of the directory in which it is started.
    with contextlib.chdir(code):
        shop = stack.enter_context(running_ours())
    return WaitingShop(stack, shop)


def _start_all(stack: contextlib.ExitStack, folders: Sequence[Path], count: int) -> list[list[WaitingShop]]:
    """Starts `count` bookstores of each version, in the sequence A B B A.

    A bookstore that starts earlier can stay a few percent faster, and this sequence favours no version.
    """
    shops: list[list[WaitingShop]] = [[] for _ in folders]
    versions = list(zip(shops, folders, strict=True))
    for _ in range(count):
        for own, code in versions:
            own.append(_start(stack, code))
        versions.reverse()
    return shops


@contextlib.contextmanager
def code_of(version: str) -> Iterator[Path]:
    if version == CHECKOUT:
        yield ROOT
        return
    with tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory:
        yield unpack(archive_of(version), Path(directory))


def _round(shops: Sequence[Sequence[WaitingShop]], load_s: float, latency_s: float) -> Round:
    found = {}
    for shop in random.sample([*itertools.chain(*shops)], sum(map(len, shops))):
        with shop.turn() as meter:
            found[shop] = meter.measure(load_s, latency_s, 0).totals
            if load_s:
                found[shop] |= meter.rate(max(CLIENT_COUNTS), load_s).totals
            for clients in _FEW_CLIENTS if latency_s else ():
                found[shop][f"p50_ms_{clients}"] = statistics.median(meter.order(clients, latency_s).latencies_ms)
    return [{name: statistics.mean(found[shop][name] for shop in own) for name in found[own[0]]} for own in shops]


def _idle_rounds(shops: Sequence[Sequence[WaitingShop]], seconds: float) -> list[Round]:
    with contextlib.ExitStack() as stack:
        meters = [[stack.enter_context(shop.turn()) for shop in own] for own in shops]
        # The first round lets the overdue work end.
        _, *rounds = (_idle_round(meters) for _ in range(1 + math.ceil(seconds / IDLE_S)))
    return rounds


def _idle_round(meters: Sequence[Sequence[Meter]]) -> Round:
    before = {meter: Usage.of(meter.shop.services) for meter in itertools.chain(*meters)}
    time.sleep(IDLE_S)

    def percent(meter: Meter) -> float:
        after = Usage.of(meter.shop.services)
        used_ms = sum(growth(before[meter].cpu_ms, after.cpu_ms).values())
        return used_ms / 10 / (after.at_s - before[meter].at_s)

    return [{"idle_cpu_percent": statistics.mean(map(percent, own))} for own in meters]


def ratio_with_interval(pairs: Sequence[tuple[float, float]]) -> tuple[float, float, float]:
    """Returns the geometric mean of new / old over at least two (old, new) pairs, and its 95 % interval."""
    logs = [math.log(new / old) for old, new in pairs]
    freedom = len(logs) - 1
    # From five degrees of freedom on, this approximation is within 1 %.
    t = _T[freedom - 1] if freedom <= len(_T) else 1.96 + 2.4 / (freedom - 1)
    mean, margin = statistics.mean(logs), t * statistics.stdev(logs) / math.sqrt(len(logs))
    return math.exp(mean), math.exp(mean - margin), math.exp(mean + margin)


def _print(versions: Sequence[str], rounds: Sequence[Sequence[Mapping[str, float]]]) -> None:
    for name, label in _LABELS.items():
        if name not in rounds[0][0]:
            continue
        print(f"\n{label:<34}{'median':>8}{'ratio':>8}  95 % interval")
        for index, version in enumerate(versions):
            line = f"  {version[:30]:<32}{statistics.median(one[index][name] for one in rounds):>8.1f}"
            if index and len(rounds) > 1:
                ratio, low, high = ratio_with_interval([(one[index - 1][name], one[index][name]) for one in rounds])
                line += f"{ratio:>8.3f}  {low:.3f} to {high:.3f}"
            print(line, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.against", description=__doc__.splitlines()[0])
    parser.add_argument("commits", nargs="+", metavar="COMMIT")
    parser.add_argument("--only-commits", action="store_true", help="leave out this checkout, which comes last")
    parser.add_argument("--rounds", type=int, default=20)
    # Two bookstores of one version differ a little, for example in where their leaders are.
    parser.add_argument("--shops", type=int, default=2, help="the number of bookstores of each version")
    parser.add_argument("--seconds", type=float, default=3.0, help="the duration of each load phase; 0 skips it")
    parser.add_argument("--alone-seconds", type=float, default=1.0, help="the same with 1, 4 and 8 clients")
    parser.add_argument("--idle-seconds", type=float, default=120.0, help="how long the shops idle; 0 skips it")
    arguments = parser.parse_args()
    versions = arguments.commits if arguments.only_commits else [*arguments.commits, CHECKOUT]
    rounds: list[Round] = []
    with contextlib.ExitStack() as stack:
        folders = [stack.enter_context(code_of(version)) for version in versions]
        shops = _start_all(stack, folders, max(1, arguments.shops))
        try:
            for number in range(1, max(2, arguments.rounds) + 1):
                rounds.append(_round(shops, arguments.seconds, arguments.alone_seconds))
                shown = " | ".join(" ".join(f"{value:.1f}" for value in one.values()) for one in rounds[-1])
                print(f"round {number}: {shown}", flush=True)
        finally:
            if rounds:
                _print(versions, rounds)
        if arguments.idle_seconds:
            _print(versions, _idle_rounds(shops, arguments.idle_seconds))
        for version, own in zip(versions, shops, strict=True):
            for shop in own:
                with shop.turn() as meter:
                    meter.check()
                if meter.errors:
                    print(f"{meter.errors} requests to a bookstore of {version} failed.")
    print("\nEvery bookstore stored the orders that it approved, and reduced its stock by them.")


if __name__ == "__main__":
    isolate()
    main()
