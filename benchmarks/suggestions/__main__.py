"""Compares the ranking quality of vectors, full-text search and popularity on 76 queries and 40 baskets.

python -m benchmarks.suggestions

expected.json lists the expected books. A language model chose them from the catalogue, without seeing any ranking. The
shop was changed once in response to the results: it now includes a book's subjects in the text that it encodes. The
popularity baseline ranks books by their initial stock. The benchmark uses the shop's own code, PostgreSQL indexes and
numpy encoder. It exits with 1 unless vectors beat both baselines. The last line of output is a JSON summary.
"""

import asyncio
import json
import os
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import asynccontextmanager
from dataclasses import asdict
from functools import partial
from pathlib import Path
from statistics import quantiles
from typing import Any, Final

from benchmarks.processes import running_postgres
from benchmarks.suggestions.metrics import Quality, quality
from suggestions.book_rows import text_of
from suggestions.book_store import BookStore
from suggestions.book_writer import BookWriter
from suggestions.listings import Listings
from suggestions.query_encoder import QueryEncoder, find_model, open_encoder
from suggestions.recommender import Recommender
from suggestions.searcher import Searcher
from suggestions.vectors import VectorWorker
from utils.catalogue import load_catalogue
from utils.observe.logging import configure_logging

EXPECTED: Final = Path(__file__).with_name("expected.json")
CATALOGUE: Final = load_catalogue()
TITLES: Final = {book.book_id: book.title for book in CATALOGUE}
POPULAR: Final = [book.book_id for book in sorted(CATALOGUE, key=lambda book: -book.stock)]
# Each ranked list has this many books. An expected book that ranks lower adds nothing to the reciprocal rank.
LIMIT: Final = 20
TIMEOUT_S: Final = 10.0

Ranking = Callable[[Any], Awaitable[Sequence[str]]]


async def _ignore(_: bool) -> None: ...


@asynccontextmanager
async def shop() -> AsyncIterator[tuple[BookStore, QueryEncoder]]:
    """Starts PostgreSQL with all books and vectors, and loads the encoder."""
    # The encoder is fastest with one thread (suggestions/minilm.py).
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    encoder = QueryEncoder(partial(find_model, ""), partial(open_encoder, "numpy"))
    with tempfile.TemporaryDirectory(prefix="bookstore-") as directory, running_postgres(Path(directory)) as (url, _):
        await _store_catalogue(url)
        store = BookStore(url)
        try:
            await store.open()
            await encoder.load()
            yield store, encoder
        finally:
            await store.close()
            encoder.close()


async def _store_catalogue(database_url: str) -> None:
    writer, worker = BookWriter(database_url), VectorWorker(partial(find_model, ""))
    texts = {book.book_id: text_of(book) for book in CATALOGUE}
    try:
        await writer.open()
        vectors = await worker.encode(list(texts.values()))
        await writer.create_tables()
        await writer.write_books(CATALOGUE)
        await writer.save_vectors(texts, vectors)
    finally:
        await worker.close()
        await writer.close()


class Rankings:
    """The ranking methods to compare. Each takes a query or the titles in a basket, and returns book ids."""

    def __init__(self, store: BookStore, searcher: Searcher) -> None:
        self._store = store
        self._searcher = searcher
        self._recommender = Recommender(store, Listings(CATALOGUE), frozenset)

    async def search_by_vectors(self, query: str) -> Sequence[str]:
        async with asyncio.timeout(TIMEOUT_S):
            # Retry, because on a busy machine the search may fall back to full text at first.
            while (found := await self._searcher.search(query, LIMIT)).ranking != "semantic":
                pass
        return [book.book_id for book in found.books]

    async def search_by_words(self, query: str) -> Sequence[str]:
        return [book.book_id for book in await self._store.by_words(query, LIMIT, timeout_s=TIMEOUT_S)]

    async def search_by_popularity(self, _query: str) -> Sequence[str]:
        return POPULAR[:LIMIT]

    async def recommend_by_vectors(self, basket: Collection[str]) -> Sequence[str]:
        suggestions = await self._recommender.recommend(basket, LIMIT)
        if suggestions.source != "vectors":
            raise SystemExit("PostgreSQL timed out: the machine is too busy to measure anything")
        return [book.book_id for book in suggestions.books]

    async def recommend_by_words(self, basket: Collection[str]) -> Sequence[str]:
        """Runs a full-text search with the texts of the basket's books as the query."""
        text = " ".join(text_of(book) for book in CATALOGUE if book.title in basket)
        found = await self._store.by_words(text, LIMIT + len(basket), timeout_s=TIMEOUT_S)
        return [book.book_id for book in found if book.title not in basket][:LIMIT]

    async def recommend_by_popularity(self, basket: Collection[str]) -> Sequence[str]:
        return [book_id for book_id in POPULAR if TITLES[book_id] not in basket][:LIMIT]


async def measure(ranking: Ranking, cases: Sequence[tuple[Any, Collection[str]]]) -> tuple[Quality, list[float]]:
    """Returns the ranking quality and each case's latency in ms. Runs each case only once, to avoid cache hits."""
    lists, took_ms = [], []
    for case, expected in cases:
        started_at = time.perf_counter()
        lists.append((await ranking(case), expected))
        took_ms.append((time.perf_counter() - started_at) * 1_000)
    return quality(lists), took_ms


async def main() -> None:
    configure_logging("benchmark", "benchmark")
    expected = json.loads(EXPECTED.read_bytes())
    cases: dict[str, list[tuple[Any, Collection[str]]]] = {
        "queries": [(entry["query"], entry["expected"]) for entry in expected["queries"]],
        "baskets": [([TITLES[book] for book in entry["basket"]], entry["expected"]) for entry in expected["baskets"]],
    }
    summary: dict[str, Any] = {}
    async with shop() as (store, encoder):
        searcher = Searcher(store, encoder, frozenset, _ignore)
        await searcher.set_vectors(True)
        rankings = Rankings(store, searcher)
        ways: dict[str, dict[str, Ranking]] = {
            "vectors": {"queries": rankings.search_by_vectors, "baskets": rankings.recommend_by_vectors},
            "full text": {"queries": rankings.search_by_words, "baskets": rankings.recommend_by_words},
            "popularity": {"queries": rankings.search_by_popularity, "baskets": rankings.recommend_by_popularity},
        }
        # Warm up, because the first query is slower.
        await searcher.search("a warm welcome", LIMIT)
        print(f"{'':<9} {'':>3} {'ranking':<11} {'recall@5':>8} {'MRR':>6} {'p50 ms':>7} {'p95 ms':>7}")
        for kind, of_kind in cases.items():
            summary[kind] = {"number": len(of_kind)}
            for way, ranking in ways.items():
                found, took_ms = await measure(ranking[kind], of_kind)
                cuts = quantiles(took_ms, n=20)
                row = {**asdict(found), "p50_ms": cuts[9], "p95_ms": cuts[18]}
                summary[kind][way] = {name: round(value, 3) for name, value in row.items()}
                print(
                    f"{kind:<9} {len(of_kind):>3} {way:<11} {found.recall_at_5:>8.3f} {found.mrr:>6.3f} "
                    f"{cuts[9]:>7.1f} {cuts[18]:>7.1f}"
                )
    print(json.dumps(summary))
    for result in summary.values():
        for measured in ("recall_at_5", "mrr"):
            vectors, *others = (result[way][measured] for way in ways)
            if vectors <= max(others):
                raise SystemExit(1)


if __name__ == "__main__":
    asyncio.run(main())
