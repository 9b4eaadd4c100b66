"""Measures how a large catalogue affects performance, compared with the sample shop.

python -m benchmarks.catalogue [--books N ...] [--rounds N]

Each large shop runs beside a sample shop. The two are measured in alternating rounds, so that changes in the machine's
speed affect both. The imported books and their vectors are synthetic. The last line is a JSON object.
"""

import argparse
import json
import statistics
import time
from collections.abc import Iterable, Sequence
from typing import Final

import httpx2

from benchmarks.catalogue.large_shop import fill
from benchmarks.costs import cpu_total_ms, settle
from benchmarks.drive import drive, running_bookstore
from bookstore.launcher.memory import memory_by_process
from bookstore.testing.running import RunningSystem
from tests.support.environment import isolate
from utils.cluster.topology import ORCHESTRATOR

SIZES: Final = (2_000, 20_000, 200_000)
IDLE_S: Final = 20.0
ROUND_S: Final = 4.0
CLIENTS: Final = 4
# The storefront asks for this many books at first.
FIRST_PAGE: Final = "/books?offset=0&limit=200"
# Each round adds a different word to these queries, so that no search is served from a cache.
QUERIES: Final = (
    "a voyage at sea", "war and family", "detective in london", "learning to program", "love story", "leo tolstoi",
    "a journey through the mountains", "history of science", "jane austen", "a boy and his dog",
)  # fmt: skip
_WORDS: Final = ("book", "novel", "story", "classic", "new", "old", "good", "short", "long", "best")
# The label and the goal of each metric. A goal of 2.0 means that the large shop's value may be at most twice the sample
# shop's value.
GOALS: Final = {
    "idle_cpu": ("idle CPU, % of a core", 1.3),
    "order_p99_ms": (f"order with {CLIENTS} clients, p99 ms", 2.0),
    "first_page_ms": ("first page, median ms", 2.0),
    "search_ms": ("search, median ms", 2.0),
}


class Samples:
    """The latencies of one shop, in milliseconds."""

    def __init__(self, system: RunningSystem) -> None:
        self._system = system
        self._port = system.state.process(ORCHESTRATOR).port
        self._orders: list[float] = []
        self._pages: list[float] = []
        self._searches: list[float] = []
        drive(self._port, CLIENTS, 1.0)

    def measure(self, number: int) -> None:
        phase = drive(self._port, CLIENTS, ROUND_S)
        if phase.errors:
            raise RuntimeError(f"{len(phase.errors)} orders got no final status")
        self._orders += phase.latencies_ms
        self._pages += self._get([FIRST_PAGE] * 20)
        self._searches += self._get(f"/books/search?q={query} {_WORDS[number % len(_WORDS)]}" for query in QUERIES)

    def figures(self) -> dict[str, float]:
        return {
            "order_p99_ms": statistics.quantiles(self._orders, n=100, method="inclusive")[98],
            "first_page_ms": statistics.median(self._pages),
            "search_ms": statistics.median(self._searches),
        }

    def _get(self, paths: Iterable[str]) -> list[float]:
        with httpx2.Client(base_url=self._system.orchestrator_url, trust_env=False, timeout=60) as client:
            return [client.get(path).raise_for_status().elapsed.total_seconds() * 1_000 for path in paths]


def compare(shops: Sequence[RunningSystem], rounds: int) -> list[dict[str, float]]:
    for shop in shops:
        settle(shop)
    samples = [Samples(shop) for shop in shops]
    for number in range(rounds):
        for each in samples:
            each.measure(number)
    before = [cpu_total_ms(shop) for shop in shops]
    time.sleep(IDLE_S)
    idle = [(cpu_total_ms(shop) - used_ms) / IDLE_S / 10 for shop, used_ms in zip(shops, before, strict=True)]
    return [{"idle_cpu": percent, **each.figures()} for each, percent in zip(samples, idle, strict=True)]


def measure(books: int, rounds: int) -> dict[str, object]:
    with running_bookstore() as large:
        filling = fill(large, books)
        print(
            f"{books:,} books: imported in {filling['import_s']:.0f} s, listed after {filling['listed_s']:.0f} s,"
            f" searchable after {filling['searchable_s']:.0f} s; {filling['elections']} elections",
            flush=True,
        )
        with running_bookstore() as sample:
            theirs, ours = compare([sample, large], rounds)
        # Measure memory after the sample shop has stopped, because PSS would divide shared pages between the two shops.
        memory_mb = {name: round(size / 1e6) for name, size in memory_by_process(large.state).items()}
    print(f"{'':<34}{'sample':>9}{'large':>9}{'ratio':>7}{'goal':>6}")
    for name, (label, goal) in GOALS.items():
        print(f"  {label:<32}{theirs[name]:>9.1f}{ours[name]:>9.1f}{ours[name] / theirs[name]:>7.2f}{goal:>6}")
    print(f"  memory (PSS) of all processes: {sum(memory_mb.values()):,} MB", flush=True)
    return {"sample": theirs, "large": ours, "memory_mb": memory_mb, **filling}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.catalogue", description=__doc__.splitlines()[0])
    parser.add_argument("--books", type=int, nargs="+", default=SIZES, metavar="N", help="the sizes of the catalogue")
    parser.add_argument("--rounds", type=int, default=6, help="the number of rounds for each shop")
    arguments = parser.parse_args()
    print(json.dumps({books: measure(books, arguments.rounds) for books in arguments.books}))


if __name__ == "__main__":
    isolate()
    main()
