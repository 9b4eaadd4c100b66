"""Searches, filters, counts and sorts the catalogue's rows in memory."""

import math
import re
import threading
from array import array
from bisect import bisect_left, insort
from collections import deque
from collections.abc import Sequence
from typing import Final

import msgspec
import numpy as np
from cachetools import LRUCache
from numpy.typing import NDArray

from orchestrator.catalogue.index.book_query import BookQuery, FacetChoice, FacetCounts, Results, Sort
from orchestrator.catalogue.index.facets import Facet, key_of, values_of
from orchestrator.catalogue.index.postings import Mask, Postings, grown
from orchestrator.catalogue.index.word_index import WordIndex
from orchestrator.catalogue.index.words import folded
from utils.catalogue import CatalogueBook, placeholders
from utils.catalogue.volumes import volume_number_of, with_bare_numbers
from utils.catalogue.works import is_one_off

# The number of values of a facet that are offered, apart from the chosen ones.
CHOICES_MAX: Final = 30
# The number of recent lists that are kept until a book changes.
_KEPT_MAX: Final = 64
# A price limit is one of these numbers, times a power of ten.
_ROUND_PRICES: Final = (10, 15, 20, 30, 50, 100)
# Titles are sorted by their first bytes.
_TITLE_BYTES: Final = 64
_NUMBER: Final = re.compile(r"[ ,.:(-]*([0-9]+)")
# Higher volume numbers count as this one.
_VOLUME_MAX: Final = 255


class IndexedOffer(msgspec.Struct, frozen=True, gc=False):
    price_cents: int
    in_stock: bool


class BookIndex:
    """Thread-safe, for one writer. A write never waits for a query: the next holder of the lock applies it."""

    def __init__(self, samples: Sequence[CatalogueBook]) -> None:
        """The sample books occupy the first rows."""
        self._lock = threading.Lock()
        self._backlog: deque[tuple[int, CatalogueBook | IndexedOffer | None]] = deque()
        self._kept: LRUCache[object, Results[int]] = LRUCache(_KEPT_MAX)
        self._words = WordIndex()
        self._facets = {facet: _FacetIndex(facet) for facet in Facet}
        self._sample_rows = np.array(_arranged(samples), np.int32)
        self._titles: dict[int, bytes] = {}
        self._by_title = array("i")
        self._years = np.zeros(0, np.int32)
        self._volumes = np.zeros(0, np.uint8)
        self._prices = np.zeros(0, np.int64)
        self._is_listed, self._in_stock, self._is_one_off = (np.zeros(0, np.bool_) for _ in range(3))

    def put(self, row: int, change: CatalogueBook | IndexedOffer | None) -> None:
        """Stores the row's attributes or its offer. None takes the row off sale until its next offer."""
        self._backlog.append((row, change))
        if self._lock.acquire(blocking=False):
            try:
                self._catch_up()
            finally:
                self._lock.release()

    def search(
        self, query: BookQuery, part: range, *, exact: list[int], candidates: list[int], with_counts: bool
    ) -> Results[int]:
        """Returns a `part` of the results. The `exact` rows match the text whatever their words."""
        key = query, part, tuple(exact), tuple(candidates)
        with self._lock:
            self._catch_up()
            if not with_counts:
                return self._scan(query, part, exact, candidates, with_counts=False)
            # Most visitors ask for the same few lists. A sale changes the index only if it takes a book's last copy.
            if key not in self._kept:
                self._kept[key] = self._scan(query, part, exact, candidates, with_counts=True)
            return self._kept[key]

    def _scan(
        self, query: BookQuery, part: range, exact: list[int], candidates: list[int], *, with_counts: bool
    ) -> Results[int]:
        shown = self._is_listed & (self._in_stock | ~self._is_one_off)
        scores, corrected = np.zeros(len(shown), np.uint8), ""
        if query.text:
            exact = [row for row in exact if row < len(shown) and shown[row]]
            scores, corrected = self._words.match(query.text, shown, exact)
        matches = scores > 0 if query.text else shown
        filters = self._filters(query)
        allowed = _passing(shown, filters)
        found = matches & allowed
        return Results(
            self._sorted(found, query, scores, part),
            int(np.count_nonzero(found)),
            corrected,
            self._counts(query, matches, filters) if with_counts else FacetCounts({}, 0, {}),
            [row for row in candidates if row < len(shown) and allowed[row] and not matches[row]],
        )

    def _filters(self, query: BookQuery) -> dict[str, Mask]:
        filters: dict[str, Mask] = {}
        for facet, index in self._facets.items():
            if values := _chosen(query, facet):
                filters[facet] = np.zeros_like(self._is_listed)
                filters[facet][index.rows_with(values)] = True
        if query.min_cents is not None:
            filters["price"] = self._prices >= query.min_cents
        if query.max_cents is not None:
            filters["price"] = (self._prices <= query.max_cents) & filters.get("price", True)
        if query.in_stock:
            filters["stock"] = self._in_stock
        return filters

    def _counts(self, query: BookQuery, matches: Mask, filters: dict[str, Mask]) -> FacetCounts:
        """A facet's own filter does not apply to its counts, because choosing a second value widens the results."""
        choices = {
            facet: index.choices(_passing(matches, filters, but=facet), _chosen(query, facet))
            for facet, index in self._facets.items()
        }
        in_stock = int(np.count_nonzero(_passing(matches, filters) & self._in_stock))
        return FacetCounts(choices, in_stock, _price_limits(self._prices[_passing(matches, filters, but="price")]))

    def _sorted(self, found: Mask, query: BookQuery, scores: NDArray[np.uint8], part: range) -> list[int]:
        sort = query.sort
        rows = np.array(self._by_title, np.int32)
        if sort is Sort.RELEVANCE:
            rows = np.concatenate((rows[rows >= len(self._sample_rows)], self._sample_rows))
        rows = rows[found[rows]]
        if sort is Sort.TITLE or part.start >= len(rows):
            return rows[part.start : part.stop].tolist()  # type: ignore[no-any-return]
        if sort is Sort.RELEVANCE:
            ranks = -2 * scores[rows].astype(np.int64) - self._in_stock[rows]
            # Equally good matches are in reading order.
            if query.text:
                ranks = ranks * (_VOLUME_MAX + 1) + self._volumes[rows]
        elif sort is Sort.NEWEST:
            # Year 0 means unknown.
            ranks = np.where(self._years[rows], -self._years[rows].astype(np.int64), np.iinfo(np.int32).max)
        else:
            ranks = self._prices[rows] * (1 if sort is Sort.CHEAPEST else -1)
        # Each row's position breaks ties, so that no book appears on two pages.
        keys = np.sort(ranks * len(rows) + np.arange(len(rows)))
        return rows[keys[part.start : part.stop] % len(rows)].tolist()  # type: ignore[no-any-return]

    def _catch_up(self) -> None:
        while self._backlog:
            self._kept.clear()
            row, change = self._backlog.popleft()
            if row >= len(self._prices):
                self._years, self._prices = grown(self._years, row + 1), grown(self._prices, row + 1)
                self._volumes = grown(self._volumes, row + 1)
                flags = self._is_listed, self._in_stock, self._is_one_off
                self._is_listed, self._in_stock, self._is_one_off = (grown(column, row + 1) for column in flags)
            if isinstance(change, CatalogueBook):
                self._put_book(row, change)
            else:
                self._is_listed[row] = change is not None
                if change is not None:
                    self._prices[row], self._in_stock[row] = change.price_cents, change.in_stock

    def _put_book(self, row: int, book: CatalogueBook) -> None:
        old_title = self._titles.get(row)
        replaces = old_title is not None
        self._words.put(row, book, replaces=replaces)
        for facet, values in values_of(book).items():
            self._facets[facet].put(row, values, replaces=replaces)
        self._years[row] = book.year if abs(book.year) <= np.iinfo(np.int16).max else 0
        self._is_one_off[row] = is_one_off(book.condition)
        self._volumes[row] = volume = min(math.ceil(volume_number_of(book.title)), _VOLUME_MAX)
        title = _sorting_key(book, volume)
        if title != old_title:
            if old_title is not None:
                del self._by_title[bisect_left(self._by_title, old_title, key=self._titles.__getitem__)]
            self._titles[row] = title
            insort(self._by_title, row, key=self._titles.__getitem__)


class _FacetIndex:
    def __init__(self, facet: Facet) -> None:
        self._facet = facet
        self._terms: dict[str, int] = {}
        # The latest spelling of each term, so that a correction shows.
        self._values: list[str] = []
        self._postings = Postings()

    def put(self, row: int, values: Sequence[str], *, replaces: bool) -> None:
        terms = []
        for value in values:
            term = self._terms.setdefault(key_of(self._facet, value), len(self._values))
            self._values[term : term + 1] = (value,)
            if term not in terms:
                terms.append(term)
        self._postings.put(row, terms, replaces=replaces)

    def rows_with(self, values: Sequence[str]) -> NDArray[np.int32]:
        return self._postings.rows_with([term for term in map(self._term, values) if term is not None])

    def choices(self, rows: Mask, chosen: Sequence[str]) -> list[FacetChoice]:
        counts = self._postings.counts(rows, len(self._values))
        choices = []
        for value in chosen:
            if (term := self._term(value)) is None:
                choices.append(FacetChoice(value, 0, is_chosen=True))
            else:
                choices.append(FacetChoice(self._values[term], int(counts[term]), is_chosen=True))
                counts[term] = 0
        terms = np.flatnonzero(counts)
        common = terms[np.argsort(-counts[terms], kind="stable")[:CHOICES_MAX]]
        others = [FacetChoice(self._values[term], int(counts[term]), is_chosen=False) for term in common]
        return choices + sorted(others, key=lambda choice: (-choice.count, folded(choice.value)))

    def _term(self, value: str) -> int | None:
        return self._terms.get(key_of(self._facet, value))


def _chosen(query: BookQuery, facet: Facet) -> list[str]:
    return [value for other, value in query.chosen if other is facet]


def _passing(rows: Mask, filters: dict[str, Mask], but: str = "") -> Mask:
    for name, mask in filters.items():
        if name != but:
            rows = rows & mask
    return rows


def _price_limits(prices: NDArray[np.int64]) -> dict[int, int]:
    """Rounds the quartiles up, so that the limits suit any currency. A limit that excludes no book is left out."""
    limits = {}
    prices = np.sort(prices)
    for quarter in (1, 2, 3) if len(prices) else ():
        quartile = int(prices[(len(prices) - 1) * quarter // 4])
        scale = 10 ** max(0, len(str(quartile)) - 2)
        limit = next(step * scale for step in _ROUND_PRICES if step * scale >= quartile)
        if limit < prices[-1]:
            limits[limit] = int(np.searchsorted(prices, limit, side="right"))
    return limits


def _sorting_key(book: CatalogueBook, volume: int) -> bytes:
    """Ignores case, accents and leading quotes. The id makes the key unique, and the same on every orchestrator."""
    title = folded(book.title).lstrip("\"'“”„‘’«»¿¡([. ")
    if volume or _NUMBER.search(title):
        # Each number follows its length, so that 2 comes before 10.
        title = _NUMBER.sub(lambda found: f" {len(found[1]):02}{found[1]}", with_bare_numbers(title))
    # The volume's number may be beyond the bytes that are kept.
    return (
        title.encode(errors="replace")[:_TITLE_BYTES] + bytes((0, volume)) + book.book_id.removeprefix("own-").encode()
    )


def _arranged(samples: Sequence[CatalogueBook]) -> list[int]:
    """Orders the sample books so that neighbours differ in subject, and the placeholders come last."""
    made_up = [row for row, sample in enumerate(samples) if sample.book in placeholders()]
    waiting = [row for row in range(len(samples)) if row not in made_up]
    rows: list[int] = []
    while waiting:
        last = samples[rows[-1]].subjects[:1] if rows else ()
        rows.append(next((row for row in waiting if samples[row].subjects[:1] != last), waiting[0]))
        waiting.remove(rows[-1])
    return rows + made_up
