"""Searches the catalogue's rows in memory, and ranks the matches."""

import threading
from array import array
from bisect import bisect_left, insort
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import msgspec
import numpy as np
from numpy.typing import NDArray

from orchestrator.model.postings import Mask, grown
from orchestrator.model.word_index import WordIndex
from orchestrator.model.words import folded
from utils.catalogue import CatalogueBook
from utils.domain import spelling

# This exceeds any score of words.
_EXACT_SCORE: Final = 100
# Titles are sorted by their first bytes.
_TITLE_BYTES: Final = 64
_NEW_NAMES: Final = frozenset(
    "new brandnew neu neuware verlagsneu neuf nuevo nuovo nieuw novo nowa nowy ny uus uusi".split()  # noqa: SIM905
)


class Offer(msgspec.Struct, frozen=True, gc=False):
    in_stock: bool


class BookIndex:
    """Thread-safe, for one writer. A write never waits for a query: the next holder of the lock applies it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._backlog: deque[tuple[int, CatalogueBook | Offer | None]] = deque()
        self._words = WordIndex()
        self._titles: dict[int, bytes] = {}
        self._by_title = array("i")
        self._is_listed, self._in_stock, self._is_one_off = (np.zeros(0, np.bool_) for _ in range(3))

    def put(self, row: int, change: CatalogueBook | Offer | None) -> None:
        """Stores the row's attributes or its offer. None takes the row off sale until its next offer."""
        self._backlog.append((row, change))
        if self._lock.acquire(blocking=False):
            try:
                self._catch_up()
            finally:
                self._lock.release()

    def search(self, text: str, limit: int, exact: list[int]) -> list[int]:
        """Returns the best rows. The `exact` rows match the text whatever their words, and come first."""
        with self._current() as shown:
            scores = self._scores(text, exact, shown)
            rows = np.array(self._by_title, np.int32)
            rows = rows[scores[rows] > 0]
            # Among equal scores, books in stock come first. The stable sort then keeps the order of the titles.
            ranks = -2 * scores[rows].astype(np.int16) - self._in_stock[rows]
            return rows[np.argsort(ranks, kind="stable")[:limit]].tolist()  # type: ignore[no-any-return]

    @contextmanager
    def _current(self) -> Iterator[Mask]:
        """Yields the rows that a search may return."""
        with self._lock:
            self._catch_up()
            yield self._is_listed & (self._in_stock | ~self._is_one_off)

    def _scores(self, text: str, exact: list[int], shown: Mask) -> NDArray[np.uint8]:
        exact = [row for row in exact if row < len(shown) and shown[row]]
        matches = self._words.match(text, shown)
        # What looked like a typo is a book's code, or its title in another spelling.
        scores = np.zeros_like(matches.scores) if exact and matches.has_typo else matches.scores
        scores[exact] = _EXACT_SCORE
        return scores

    def _catch_up(self) -> None:
        while self._backlog:
            row, change = self._backlog.popleft()
            if row >= len(self._is_listed):
                flags = self._is_listed, self._in_stock, self._is_one_off
                self._is_listed, self._in_stock, self._is_one_off = (grown(column, row + 1) for column in flags)
            if isinstance(change, CatalogueBook):
                self._put_book(row, change)
            else:
                self._is_listed[row] = change is not None
                if change is not None:
                    self._in_stock[row] = change.in_stock

    def _put_book(self, row: int, book: CatalogueBook) -> None:
        old_title = self._titles.get(row)
        self._words.put(row, book, replaces=old_title is not None)
        self._is_one_off[row] = is_one_off(book.condition)
        title = _sorting_key(book)
        if title != old_title:
            if old_title is not None:
                del self._by_title[bisect_left(self._by_title, old_title, key=self._titles.__getitem__)]
            self._titles[row] = title
            insort(self._by_title, row, key=self._titles.__getitem__)


def is_one_off(condition: str) -> bool:
    """Returns whether a book in this condition is a particular copy, which the shop cannot order again."""
    return bool(condition) and spelling.key(condition) not in _NEW_NAMES


def _sorting_key(book: CatalogueBook) -> bytes:
    """Ignores case, accents and leading quotes. The id makes the key unique, and the same on every orchestrator."""
    title = folded(book.title).lstrip("\"'“”„‘’«»¿¡([. ").encode(errors="replace")[:_TITLE_BYTES]
    return title + b"\0" + book.book_id.removeprefix("own-").encode()
