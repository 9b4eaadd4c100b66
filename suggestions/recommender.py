"""Suggests books for a basket and a customer by vector similarity, or by subject if PostgreSQL is unavailable.

If a generative model is configured, it reranks these candidates.
"""

import asyncio
import math
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, Literal

from suggestions.book_store import BookStore, StoreUnavailableError
from suggestions.cache import LruCache, ReadThroughCache
from suggestions.chooser import Chooser
from suggestions.ranking import NEAR_MAX, arranged, in_stock_first, on_same_subjects
from utils.catalogue import CatalogueBook
from utils.domain.order import Book
from utils.generative_ai.errors import GenerativeAiError
from utils.observe.logging import get_logger

log = get_logger()

ENTRIES_CACHED_MAX: Final = 4_096
# Cached nearest books expire, because another replica may have stored new vectors.
NEAR_AGE_S_MAX: Final = 60.0
# Cached purchase histories expire quickly, so that a customer's latest order soon affects suggestions.
BOUGHT_AGE_S_MAX: Final = 10.0
# The timeout for each of an order's two PostgreSQL queries.
QUERY_TIMEOUT_S: Final = 0.3
# After a failure, PostgreSQL is not queried for this long, so that other orders do not wait for a timeout.
RETRY_INTERVAL_S: Final = 1.0
# The number of books that the generative model chooses from.
CANDIDATES: Final = 20
# The model's choices are cached for a long time, because each call costs money.
CHOICE_AGE_S_MAX: Final = 3_600.0
# The fraction of an order's remaining time that the model may use.
AI_SHARE: Final = 0.5


@dataclass(frozen=True)
class Suggestions:
    """`source` is the method that selected the books."""

    books: tuple[Book, ...]
    source: Literal["ai", "vectors", "static"]


@dataclass(frozen=True)
class Taste:
    """The titles in a basket and the customer's past purchases. Suggestions are based on them and exclude them."""

    basket: frozenset[str]
    bought: frozenset[str] = frozenset()

    @property
    def titles(self) -> frozenset[str]:
        return self.basket | self.bought


class Recommender:
    """Caches query results. While PostgreSQL is unavailable, it serves them even after they have expired."""

    def __init__(
        self,
        store: BookStore,
        catalogue: Sequence[CatalogueBook],
        sold_out: Callable[[], Collection[str]],
        chooser: Chooser | None = None,
    ) -> None:
        self._store = store
        self._catalogue = catalogue
        self._sold_out = sold_out
        self._chooser = chooser
        self._near = ReadThroughCache(self._query_near, entries_max=ENTRIES_CACHED_MAX, age_s_max=NEAR_AGE_S_MAX)
        self._bought = ReadThroughCache(self._query_bought, entries_max=ENTRIES_CACHED_MAX, age_s_max=BOUGHT_AGE_S_MAX)
        self._paused_until = 0.0
        self.invalidate_caches()

    def invalidate_caches(self) -> None:
        """Call this when there are new vectors."""
        self._near.clear()
        # Use a new cache, so that model calls still in flight store their outdated choices in the discarded cache.
        self._choices: LruCache[tuple[Taste, int], tuple[Book, ...]] = LruCache(ENTRIES_CACHED_MAX)

    async def suggest(
        self, titles: Collection[str], limit: int, *, customer_hash: str = "", deadline: float = math.inf
    ) -> Suggestions:
        """Returns at most `limit` books for an order before `deadline`, in event loop time. Never fails.

        The result excludes the basket and the customer's known past purchases.
        """
        if limit == 0:
            return Suggestions((), "static")
        taste = Taste(frozenset(titles), await self._bought_by(customer_hash))
        if self._chooser is None:
            return await self._suggest_near(taste, limit)
        choices, key = self._choices, (taste, limit)
        chosen = choices.get(key)
        if chosen is None:
            near = await self._suggest_near(taste, max(limit, CANDIDATES))
            if not near.books:
                return near
            # Orders do not share model calls, so that stopping one order cannot cancel another order's call.
            loop = asyncio.get_running_loop()
            sold_out = self._sold_out()
            in_stock = [book for book in near.books if book.title not in sold_out]
            try:
                chosen = await self._chooser.choose(
                    sorted(taste.basket),
                    in_stock if len(in_stock) >= limit else near.books,
                    limit,
                    timeout_s=(deadline - loop.time()) * AI_SHARE,
                )
            except GenerativeAiError:
                return Suggestions(near.books[:limit], near.source)
            # Cache a choice among fallback candidates only briefly, so that it is replaced once PostgreSQL recovers.
            age_s_max = CHOICE_AGE_S_MAX if near.source == "vectors" else NEAR_AGE_S_MAX
            choices.put(key, chosen, loop.time() + age_s_max)
        return Suggestions(in_stock_first(chosen, self._sold_out()), "ai")

    async def recommend(self, titles: Collection[str], limit: int) -> Suggestions:
        """Returns books for a basket before checkout, without calling the generative model. Never fails."""
        return await self._suggest_near(Taste(frozenset(titles)), limit)

    async def _bought_by(self, customer_hash: str) -> frozenset[str]:
        """Returns the customer's past purchases, or an empty set if there is no hash or PostgreSQL is unavailable."""
        if not customer_hash:
            return frozenset()
        try:
            return await self._bought.get(customer_hash)
        except StoreUnavailableError:
            return frozenset()

    async def _suggest_near(self, taste: Taste, limit: int) -> Suggestions:
        try:
            books = await self._near.get(taste)
        except StoreUnavailableError:
            books = ()
        source: Literal["vectors", "static"] = "vectors" if books else "static"
        found = books or on_same_subjects(self._catalogue, taste.titles)
        new = [book for book in found if book.title not in taste.titles]
        return Suggestions(arranged(new, self._sold_out())[:limit], source)

    async def _query_near(self, taste: Taste) -> tuple[Book, ...]:
        with self._pause_after_failure():
            return await self._store.nearest_to_taste(taste.basket, taste.bought, NEAR_MAX, timeout_s=QUERY_TIMEOUT_S)

    async def _query_bought(self, customer_hash: str) -> frozenset[str]:
        with self._pause_after_failure():
            return await self._store.bought(customer_hash, timeout_s=QUERY_TIMEOUT_S)

    @contextmanager
    def _pause_after_failure(self) -> Iterator[None]:
        """A circuit breaker: raises StoreUnavailableError immediately for RETRY_INTERVAL_S after a failed query."""
        loop = asyncio.get_running_loop()
        if loop.time() < self._paused_until:
            raise StoreUnavailableError("queries are paused after a recent failure")
        try:
            yield
        except StoreUnavailableError as error:
            self._paused_until = loop.time() + RETRY_INTERVAL_S
            log.warning("PostgreSQL is unavailable: using cached and static suggestions", cause=str(error))
            raise
