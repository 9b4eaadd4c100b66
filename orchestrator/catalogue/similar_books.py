"""Asks the suggestions service for similar books, without letting it hold up a page.

| the service | the page |
|---|---|
| responds within WAIT_S | It has the similar books. |
| is slower | It is sent without them. The query goes on, and the page's script fetches the page again. |
| fails | It is sent without them, and the next page asks again. `Discovery` logs the failure. |
"""

import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from typing import Final, Literal

import msgspec
from cachetools import TTLCache

from orchestrator.catalogue.discovery import FOUND_MAX, Discovery
from orchestrator.model.problems import ComponentUnavailable
from utils.domain.order import Book
from utils.observe.logging import get_logger

log = get_logger()

WAIT_S: Final = 0.3
# A response is reused for this long, so that changing a filter or turning a page needs no further query.
KEPT_S: Final = 30.0
_KEPT_MAX: Final = 256
_RUNNING_MAX: Final = 8
# A page shows fewer, but some books may sell out while the response is kept.
_RECOMMENDED: Final = 8


class Similar(msgspec.Struct, frozen=True):
    state: Literal["ready", "pending", "unavailable"] = "ready"
    # The most similar book comes first.
    book_ids: tuple[str, ...] = ()
    # Why a book is recommended, by its id.
    reasons: dict[str, str] = {}


class SimilarBooks:
    """Thread-safe. Only one thread at a time waits for the service, so the others are free to render pages."""

    def __init__(self, discovery: Discovery) -> None:
        self._discovery = discovery
        self._lock = threading.Lock()
        self._waiting = threading.Lock()
        self._queries: TTLCache[tuple[str, str], Future[Similar]] = TTLCache(_KEPT_MAX, KEPT_S)

    def to_text(self, text: str) -> Similar:
        return self._ask(("text", text), lambda: _ready(self._discovery.by_meaning(text, FOUND_MAX).books, {}))

    def to_book(self, book_id: str) -> Similar:
        def query() -> Similar:
            recommended = self._discovery.recommend([book_id], [], [str(_RECOMMENDED)])
            return _ready(recommended.books, recommended.reasons_by_id)

        return self._ask(("book", book_id), query)

    def _ask(self, key: tuple[str, str], query: Callable[[], Similar]) -> Similar:
        if (future := self._started(key, query)) is None:
            return Similar("unavailable")
        if not future.done() and self._waiting.acquire(blocking=False):
            try:
                wait([future], WAIT_S)
            finally:
                self._waiting.release()
        if not future.done():
            return Similar("pending")
        if future.result().state == "unavailable":
            with self._lock:
                self._queries.pop(key, None)
        return future.result()

    def _started(self, key: tuple[str, str], query: Callable[[], Similar]) -> Future[Similar] | None:
        """Returns None if too many queries are running."""
        # The cache's timer stands still in this block, so no query expires between two lookups.
        with self._lock, self._queries.timer:
            if key not in self._queries:
                if sum(not future.done() for future in self._queries.values()) >= _RUNNING_MAX:
                    return None
                self._queries[key] = Future()
                threading.Thread(target=_run, args=(query, self._queries[key]), name="similar", daemon=True).start()
            return self._queries[key]


def _ready(books: Sequence[Book], reasons: dict[str, str]) -> Similar:
    return Similar("ready", tuple(book.book_id for book in books), reasons)


def _run(query: Callable[[], Similar], future: Future[Similar]) -> None:
    similar = Similar("unavailable")
    try:
        similar = query()
    except ComponentUnavailable:
        pass
    except Exception:
        log.exception("similar books cannot be found")
    finally:
        future.set_result(similar)
