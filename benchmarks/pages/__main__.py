"""Measures how fast the storefront's pages appear on a slow connection, in a large shop and in the sample shop.

python -m benchmarks.pages [--books N] [--rounds N]

The shops run side by side and take turns, so that changes in the machine's speed affect both. Every figure is a median.
The server's time is that of the HTML alone, without throttling. The last line is a JSON object.
"""

import argparse
import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import product
from statistics import median
from typing import Final

import httpx2
from playwright.sync_api import Browser

from benchmarks.catalogue.large_shop import fill
from benchmarks.costs import settle
from benchmarks.drive import running_bookstore
from benchmarks.pages.load import Load, load
from tests.support.chromium import CHROMIUM, launched_chromium
from tests.support.environment import isolate

PAGES: Final = {"home page": "/", "filtered list": "/?subject=love&stock=1&sort=price"}
SCREENS: Final = {"phone": (390, 844), "desktop": (1280, 800)}
_SERVER_REQUESTS: Final = 5
# The label, the number of decimals and the aim of each figure.
_FIGURES: Final = {
    "lcp_ms": ("largest contentful paint, ms", 0, "under 2,500, and a ratio of at most 1.5"),
    "cls": ("cumulative layout shift", 3, "at most 0.1"),
    "server_ms": ("server's time, ms", 1, ""),
    "requests": ("requests", 0, ""),
    "kilobytes": ("transferred, kB", 0, ""),
}


def measure(browser: Browser, shops: Mapping[str, str], path: str, screen: str, rounds: int) -> dict[str, object]:
    """`shops` has the URLs of the "sample" and the "large" shop."""
    loads: dict[str, list[Load]] = defaultdict(list)
    server_ms: dict[str, list[float]] = defaultdict(list)
    for number in range(rounds):
        for shop in sorted(shops, reverse=number % 2 == 0):
            server_ms[shop] += _server_ms(shops[shop] + path)
            loads[shop].append(load(browser, shops[shop] + path, *SCREENS[screen]))
    sample, large = (_medians(loads[shop], server_ms[shop]) for shop in ("sample", "large"))
    for name, (label, decimals, aim) in _FIGURES.items():
        ratio = f"{large[name] / sample[name]:.2f}" if name != "cls" else ""
        print(f"  {label:<30}{sample[name]:>9.{decimals}f}{large[name]:>9.{decimals}f}{ratio:>7}  {aim}".rstrip())
    every = loads["sample"] + loads["large"]
    print(f"  largest element: {', '.join(sorted({each.largest for each in every}))}")
    if shifted := sorted({element for each in every for element in each.shifted}):
        print(f"  shifted: {', '.join(shifted)}")
    return {"sample": sample, "large": large}


def _server_ms(url: str) -> list[float]:
    with httpx2.Client(trust_env=False, timeout=60) as client:
        return [client.get(url).raise_for_status().elapsed.total_seconds() * 1_000 for _ in range(_SERVER_REQUESTS)]


def _medians(loads: Sequence[Load], server_ms: Sequence[float]) -> dict[str, float]:
    return {
        name: round(median(server_ms if name == "server_ms" else [getattr(each, name) for each in loads]), 3)
        for name in _FIGURES
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pages", description=__doc__.splitlines()[0])
    parser.add_argument("--books", type=int, default=200_000, metavar="N", help="the size of the large shop")
    parser.add_argument("--rounds", type=int, default=5, help="how often each page is loaded on each screen")
    arguments = parser.parse_args()
    if not CHROMIUM:
        raise SystemExit("This benchmark needs Chromium or Chrome.")
    summary: dict[str, object] = {"books": arguments.books}
    with running_bookstore() as large:
        fill(large, arguments.books)
        with running_bookstore() as sample:
            settle(large)
            settle(sample)
            shops = {"sample": sample.page_url, "large": large.page_url}
            with launched_chromium() as browser:
                for (page, path), screen in product(PAGES.items(), SCREENS):
                    name = f"{page}, {screen}"
                    print(f"{name:<32}{'sample':>9}{arguments.books:>9,}{'ratio':>7}  aim", flush=True)
                    summary[name] = measure(browser, shops, path, screen, arguments.rounds)
    print(json.dumps(summary))


if __name__ == "__main__":
    isolate()
    main()
