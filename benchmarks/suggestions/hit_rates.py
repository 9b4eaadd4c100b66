"""Measures a shop's suggestions and search on a catalogue, and how often it suggests what a reader has also read.

python -m benchmarks.suggestions.hit_rates CATALOGUE [BASKETS] [--works FILE] [--sales N] [--seed N]

| file | columns |
|---|---|
| CATALOGUE | those of `books import`, with an SKU for each book if there are baskets |
| BASKETS | `reader`, and `SKUs` between spaces |
| --works | `SKU` and `work`, which the editions of a work share; by default, title and author decide |

A real shop imports the catalogue. volumes.py checks its series, and random lists are printed for you to read. With
baskets, the shop is asked for suggestions before its first sale, and again after it has sold those of other readers.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from statistics import fmean
from typing import Final

import httpx2
import psycopg

from benchmarks.drive import APPROVED, REQUEST_TIMEOUT_S
from benchmarks.suggestions.baselines import baselines
from benchmarks.suggestions.metrics import paired_difference
from benchmarks.suggestions.readers import SUGGESTIONS, Lists, Reader, read_columns, score, split
from benchmarks.suggestions.volumes import Named, first_volumes, next_volumes
from bookstore.launcher import postgres
from bookstore.launcher.system import POSTGRES
from bookstore.testing.running import RunningSystem
from suggestions.recommender import NEAR_AGE_S_MAX
from suggestions.sales import REFRESH_INTERVAL_S
from tests.support.environment import isolate
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.catalogue.works import names_of_work

SALES: Final = 2_000
_CLIENTS: Final = 4
_INDEXING_S_MAX: Final = 3_600
_TRIES_MAX: Final = 10
_RANDOM_LISTS: Final = 25
_FILLER: Final = "filler"
_OURS: Final = "this shop"


class Shop:
    """A running shop that has imported a catalogue, and has computed its vectors. An SKU or an id names a book."""

    def __init__(self, system: RunningSystem, client: httpx2.Client, catalogue: Path) -> None:
        self._system = system
        self._client = client
        export = system.data_directory / "books.json"
        self._command("books", "import", str(catalogue.resolve()), "--yes")
        self._command("books", "export", str(export))
        self.books = {book["SKU"] or book["Book id"]: book for book in json.loads(export.read_bytes())}
        self._sku_of = {book["Book id"]: sku for sku, book in self.books.items()}
        eventually(lambda: self._vectors() >= len(self.books), "every book has a vector", _INDEXING_S_MAX)

    def lists(self, books: Collection[str]) -> Lists:
        return {book: list(self.suggestions(book)) for book in books}

    def first_found(self, text: str) -> str:
        found = self._client.get("/books/search", params={"q": text, "limit": 1}).raise_for_status().json()["books"]
        return self._sku_of[found[0]["bookId"]] if found else ""

    def sell(self, baskets: Sequence[Sequence[str]]) -> int:
        """Returns the number of approved orders. The shop rejects a basket that has a sold-out book."""
        with ThreadPoolExecutor(_CLIENTS) as clients:
            approved = sum(clients.map(self._order, baskets))
        # Nothing tells a client when the shop has counted its sales, and when its cached lists have expired.
        time.sleep(REFRESH_INTERVAL_S + NEAR_AGE_S_MAX)
        return approved

    def suggestions(self, book: str) -> dict[str, str]:
        """Returns the suggested books, best first, each with its reason."""
        query = {"id": self.books[book]["Book id"], "limit": SUGGESTIONS}
        for _ in range(_TRIES_MAX):
            response = self._client.get("/books/recommendations", params=query)
            # On a busy machine, the shop may fall back to subjects.
            found = response.json()
            if response.is_success and (found["source"] == "vectors" or not found["books"]):
                return {self._sku_of[each["bookId"]]: each.get("reason", _FILLER) for each in found["books"]}
        raise SystemExit(f"The shop does not use its vectors for {book}: {response.text}")

    def _order(self, basket: Sequence[str]) -> bool:
        items = [{"bookId": self.books[book]["Book id"], "quantity": 1} for book in basket]
        response = self._client.post("/checkout", json=order_body(items=items))
        return bool(response.raise_for_status().json()["status"] == APPROVED)

    def _command(self, *arguments: str) -> None:
        command = [sys.executable, "-m", "bookstore", "--data-dir", str(self._system.data_directory), *arguments]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def _vectors(self) -> int:
        url = postgres.database_url(self._system.data_directory, self._system.state.process(POSTGRES).port)
        with psycopg.connect(url) as connection:
            [(vectors,)] = connection.execute("SELECT count(*) FROM book_embeddings").fetchall()
        return int(vectors)


def measure_series(shop: Shop) -> None:
    books = {sku: Named(book["Title"], book["Author"]) for sku, book in shop.books.items()}
    following = next_volumes(books)
    hits = sum(bool(found) and found[0] in following[book] for book, found in shop.lists(following).items())
    _report_share("Next volume first, for titles with a bare number", hits, len(following))
    titles = first_volumes(books)
    hits = sum(books.get(shop.first_found(title)) == books[book] for book, title in titles.items())
    _report_share("First volumes that a search for their title finds first", hits, len(titles))


def measure_lists(shop: Shop) -> None:
    lists = [shop.suggestions(book) for book in shop.books]
    _report_share("Empty lists", sum(not each for each in lists), len(lists))
    _report_share("Lists that have only fillers", sum({*each.values()} == {_FILLER} for each in lists), len(lists))
    [(_, most)] = Counter(book for each in lists for book in each).most_common(1) or [("", 0)]
    _report_share("Lists that have the most suggested book", most, len(lists))


def print_random_lists(shop: Shop, seed: int) -> None:
    """Only a reader can tell whether a reason is false."""

    def name(book: str) -> str:
        return f"{shop.books[book]['Title']} / {shop.books[book]['Author']}"

    books = Random(seed).sample(sorted(shop.books, key=name), min(_RANDOM_LISTS, len(shop.books)))
    print(f"\n{len(books)} random lists, with seed {seed}:")
    for book in books:
        suggested = (f"{reason}: {name(other)}" for other, reason in shop.suggestions(book).items())
        print(name(book), *suggested, sep="\n    ")
    print(flush=True)


def _report_share(label: str, hits: int, total: int) -> None:
    print(f"{label}: {hits} of {total} ({hits / total:.1%})" if total else f"{label}: the catalogue has none")


def measure(shop: Shop, baskets: Sequence[tuple[str, ...]], work_of: dict[str, str], sales: int) -> None:
    """Raises ValueError."""
    work_of = {sku: work_of.get(sku) or _work_of(sku, book) for sku, book in shop.books.items()}
    author_of = {sku: book["Author"] for sku, book in shop.books.items()}
    past_baskets, readers = split(baskets, work_of)
    tried = sorted({book for reader in readers for book in reader.tried})
    print(f"{len(shop.books):,} books and {len(readers):,} readers\n\nBefore the first sale:", flush=True)
    _report({_OURS: shop.lists(tried), **baselines(tried, author_of, work_of, [])}, readers, work_of)

    sold = past_baskets[:sales]
    approved = shop.sell(sold)
    print(f"\nAfter {len(sold):,} baskets, of which the shop approved {approved:,}:", flush=True)
    _report({_OURS: shop.lists(tried), **baselines(tried, author_of, work_of, sold)}, readers, work_of)


def _work_of(sku: str, book: dict[str, str]) -> str:
    names = names_of_work(book["Title"], book["Author"], "")
    return names[0] if names else sku


def _report(methods: dict[str, Lists], readers: Sequence[Reader], work_of: dict[str, str]) -> None:
    scores = {method: score(lists, readers, work_of) for method, lists in methods.items()}
    print(f"{'':<14}{'hit rate@3':>11}{'duplicates':>12}{'commonest work':>16}   this shop's lead, in points")
    for method, each in scores.items():
        row = f"{method:<14}{fmean(each.hits):>11.1%}{each.duplicates:>12.1%}{each.commonest:>16.1%}"
        if method != _OURS:
            lead, low, high = (100 * share for share in paired_difference(scores[_OURS].hits, each.hits))
            row += f"   {lead:+.1f} (95 % interval {low:+.1f} to {high:+.1f})"
        print(row, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.suggestions.hit_rates",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("catalogue", type=Path, metavar="CATALOGUE")
    parser.add_argument("baskets", type=Path, nargs="?", metavar="BASKETS")
    parser.add_argument("--works", type=Path, metavar="FILE")
    parser.add_argument("--sales", type=int, default=SALES, metavar="N", help="the number of baskets to sell")
    parser.add_argument("--seed", type=int, default=0, metavar="N", help="chooses the random lists")
    arguments = parser.parse_args()
    try:
        baskets = read_columns(arguments.baskets, "reader", "SKUs") if arguments.baskets else []
        works = read_columns(arguments.works, "SKU", "work") if arguments.works else []
        work_of = {row[0]: row[1] for row in works}
        with (
            tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory,
            RunningSystem(Path(directory), {"PAYMENT_CARD_SUCCESS_RATE": "1"}, is_empty=True) as system,
            httpx2.Client(base_url=system.orchestrator_url, trust_env=False, timeout=REQUEST_TIMEOUT_S) as client,
        ):
            shop = Shop(system, client, arguments.catalogue)
            measure_series(shop)
            measure_lists(shop)
            print_random_lists(shop, arguments.seed)
            if arguments.baskets:
                measure(shop, baskets, work_of, arguments.sales)
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        raise SystemExit(str(error)) from None


if __name__ == "__main__":
    isolate()
    main()
