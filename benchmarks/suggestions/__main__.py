"""Measures the quality of the storefront's search with each embedding model. hit_rates.py measures the suggestions.

python -m benchmarks.suggestions

The baselines are the word search alone, PostgreSQL's full-text search, and popularity, which ranks books by their
initial stock. The benchmark exits with 1 unless the default model beats every baseline on the English queries for a
meaning. The last line of output is a JSON summary.
"""

import asyncio
import json
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import asdict, dataclass, field
from statistics import fmean, quantiles
from typing import Any, Final

from benchmarks.suggestions.cases import MEANING, Cases, english, multilingual
from benchmarks.suggestions.metrics import paired_difference, precision, quality, recall_at_5, reciprocal_rank
from benchmarks.suggestions.rankings import Rankings, rankings_of
from suggestions.encoder import ENGLISH, MULTILINGUAL
from tests.support.environment import isolate
from utils.observe.logging import configure_logging

_MODELS: Final = {"default model": ENGLISH, "multilingual model": MULTILINGUAL}
_WORDS: Final = "words only"

Ranking = Callable[[str], Awaitable[Sequence[str]]]


@dataclass
class Results:
    """The ranked lists of one method for one kind of case. Each is paired with its expected books."""

    lists: list[tuple[Sequence[str], Collection[str]]] = field(default_factory=list)
    took_ms: list[float] = field(default_factory=list)

    def figures(self) -> dict[str, float]:
        cuts = quantiles(self.took_ms, n=20, method="inclusive")
        return {**asdict(quality(self.lists)), "p50_ms": cuts[9], "p95_ms": cuts[18]}


async def _run(cases: Cases, search: Ranking) -> dict[str, Results]:
    """Runs each case only once, to avoid cache hits."""
    by_kind: dict[str, Results] = defaultdict(Results)
    for case in cases.queries:
        started_at = time.perf_counter()
        found = await search(case.query)
        took_ms = (time.perf_counter() - started_at) * 1_000
        # "meaning, German" also counts as "meaning".
        for name in dict.fromkeys((case.kind.partition(",")[0], case.kind)):
            by_kind[name].lists.append((found, case.expected))
            by_kind[name].took_ms.append(took_ms)
    return by_kind


def _baselines(rankings: Rankings) -> dict[str, Ranking]:
    return {
        _WORDS: rankings.search_by_words,
        "full text": rankings.search_by_full_text,
        "popularity": rankings.search_by_popularity,
    }


async def measure(name: str, cases: Cases) -> dict[str, Any]:
    ways: dict[str, dict[str, Results]] = {}
    off_topic: dict[str, int] = {}
    for way, model in _MODELS.items():
        async with rankings_of(cases.books, model) as rankings:
            ways[way] = await _run(cases, rankings.search_as_storefront)
            off_topic[way] = sum([not await rankings.search_as_storefront(query) for query in cases.off_topic])
            if model is MULTILINGUAL:
                ways |= {baseline: await _run(cases, search) for baseline, search in _baselines(rankings).items()}
    print(f"\n{name}: {len(cases.books)} books")
    print(f"{'':<17} {'':>3} {'ranking':<19} {'recall@5':>8} {'MRR':>6} {'p50 ms':>7} {'p95 ms':>7}")
    summary = {kind: _report(kind, ways) for kind in ways["default model"]}
    for way, empty in off_topic.items():
        print(f"The {way} finds nothing for {empty} of {len(cases.off_topic)} off-topic queries.")
    return {**summary, "off_topic": {"number": len(cases.off_topic), **off_topic}}


def _report(kind: str, ways: dict[str, dict[str, Results]]) -> dict[str, Any]:
    of_kind = {way: by_kind[kind] for way, by_kind in ways.items() if kind in by_kind}
    default, other = (of_kind[way].lists for way in _MODELS)
    summary: dict[str, Any] = {"number": len(default), "rankings": {}}
    for way, results in of_kind.items():
        row = summary["rankings"][way] = {name: round(value, 3) for name, value in results.figures().items()}
        print(
            f"{kind:<17} {len(default):>3} {way:<19} {row['recall_at_5']:>8.3f} {row['mrr']:>6.3f} "
            f"{row['p50_ms']:>7.1f} {row['p95_ms']:>7.1f}"
        )
    if kind == MEANING:
        for label, metric in ("recall@5", recall_at_5), ("MRR", reciprocal_rank):
            mean, low, high = paired_difference([metric(*each) for each in other], [metric(*each) for each in default])
            summary[f"{label} difference"] = [round(value, 3) for value in (mean, low, high)]
            print(f"  multilingual minus default, {label}: {mean:+.3f} (95% interval {low:+.3f} to {high:+.3f})")
    elif not kind.startswith(MEANING):
        share = summary["precision"] = round(fmean(precision(*each) for each in of_kind[_WORDS].lists), 3)
        print(f"  precision before the divider: {share:.3f}")
    return summary


async def main() -> None:
    configure_logging("benchmark", "benchmark")
    summary = {name: await measure(name, cases) for name, cases in (("English", english()), ("other", multilingual()))}
    print(json.dumps(summary))
    rankings = summary["English"][MEANING]["rankings"]
    for metric in "recall_at_5", "mrr":
        if rankings["default model"][metric] <= max(rankings[way][metric] for way in rankings.keys() - _MODELS):
            raise SystemExit(1)


if __name__ == "__main__":
    isolate()
    asyncio.run(main())
