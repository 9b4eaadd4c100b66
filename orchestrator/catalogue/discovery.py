"""Book search, and recommendations for a basket."""

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.catalogue.index.book_query import BookQuery
from orchestrator.catalogue.index.catalogue import Catalogue
from orchestrator.catalogue.part import number_of
from orchestrator.clients.suggestions import FoundBooks, RecommendedBooks, SuggestionsClient
from orchestrator.model.problems import ComponentUnavailable, QueryInvalid
from utils.domain import spelling
from utils.domain.order import ITEMS_MAX, TITLE_LENGTH_MAX
from utils.observe.logging import get_logger
from utils.rpc.errors import DeadlineExceeded, ResourceExhausted, Unavailable

log = get_logger()

QUERY_LENGTH_MAX: Final = 200
FOUND_DEFAULT: Final = 20
FOUND_MAX: Final = 50
RECOMMENDED_DEFAULT: Final = 5
RECOMMENDED_MAX: Final = 20
# Each concurrent query blocks a request thread. This limit leaves the other threads free for orders.
CONCURRENT_QUERIES_MAX: Final = 32
_NO_OTHERS: Final = FoundBooks((), "full-text")


class Discovery:
    """Serves searches and recommendations. The methods validate their raw query-string values. Thread-safe."""

    def __init__(self, suggestions: SuggestionsClient, finder: BookFinder) -> None:
        self._finder = finder
        self._suggestions = suggestions
        self._slots = threading.BoundedSemaphore(CONCURRENT_QUERIES_MAX)

    def search(self, queries: Sequence[str], limits: Sequence[str]) -> FoundBooks:
        """Returns the books that have the query's words, and then those that are similar in meaning.

        Raises QueryInvalid. Raises ComponentUnavailable if the suggestions service is down and no book has the words.
        """
        query = _query_of(queries)
        limit = number_of("limit", limits, FOUND_DEFAULT, 1, FOUND_MAX)
        catalogue = self._finder.cached()
        if catalogue is None:
            return self.by_meaning(query, limit)

        with self._slot():
            by_words = catalogue.search(BookQuery(text=query), range(limit))
            books = [entry.book().book for entry in by_words.books]

        similar = _NO_OTHERS
        if len(books) < limit:
            try:
                similar = self.by_meaning(query, limit)
            except ComponentUnavailable:
                if not books:
                    raise
        found_ids = {book.book_id for book in books}
        others = [book for book in similar.books if book.book_id not in found_ids]
        books += [book for book in others if not _is_hidden(catalogue, book.book_id)]
        return FoundBooks(tuple(books[:limit]), similar.ranking)

    def recommend(self, book_ids: Sequence[str], titles: Sequence[str], limits: Sequence[str]) -> RecommendedBooks:
        """Recommends books for the books in a basket. Raises QueryInvalid, ComponentUnavailable."""
        names = (*book_ids, *titles)
        if not 0 < len(names) <= ITEMS_MAX or not all(_is_line(name, TITLE_LENGTH_MAX) for name in names):
            raise QueryInvalid(
                f"id or title should be given 1 to {ITEMS_MAX} times, each of 1 to {TITLE_LENGTH_MAX} characters."
            )
        limit = number_of("limit", limits, RECOMMENDED_DEFAULT, 1, RECOMMENDED_MAX)
        keys = self._finder.keys(book_ids, titles)
        with self._slot():
            return self._suggestions.recommend(keys, limit)

    def by_meaning(self, query: str, limit: int) -> FoundBooks:
        """Asks only the suggestions service. The query must be valid. Raises ComponentUnavailable."""
        with self._slot():
            return self._suggestions.search(query, limit)

    @contextmanager
    def _slot(self) -> Iterator[None]:
        """Raises ComponentUnavailable if too many queries are running, or if the suggestions service fails."""
        if not self._slots.acquire(blocking=False):
            raise ComponentUnavailable("Search is busy right now. Please try again.")
        try:
            yield
        except (Unavailable, DeadlineExceeded, ResourceExhausted) as error:
            log.warning("a search or recommendation request failed", error=error.message)
            raise ComponentUnavailable("Search and recommendations are temporarily unavailable.") from error
        finally:
            self._slots.release()


def _query_of(values: Sequence[str]) -> str:
    query = values[0].strip() if len(values) == 1 else ""
    if not _is_line(query, QUERY_LENGTH_MAX):
        raise QueryInvalid(f"q should be one text of 1 to {QUERY_LENGTH_MAX} characters, without control characters.")
    return query


def _is_hidden(catalogue: Catalogue, book_id: str) -> bool:
    """An unknown book is not hidden, because the suggestions service may know of a new book before the cache does."""
    return any(not entry.is_shown for entry in catalogue.with_id(book_id))


def _is_line(text: str, length_max: int) -> bool:
    return bool(text) and not spelling.line_problem(text, length_max)
